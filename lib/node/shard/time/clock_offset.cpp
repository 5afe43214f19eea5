#include "node/shard/time/clock_offset.hpp"

#include <algorithm>
#include <chrono>
#include <variant>

#include "peerq/engine/rows/layout.hpp"
#include "peerq/engine/rows/message_past.hpp"

namespace peerq::node {
namespace {

/// If wall time is ahead of the clock by less than this, times are not converted. Such a small lead either
/// comes from the network delay of the other peers' clock reports, or disappears in a moment.
constexpr auto converted_lead_min = std::chrono::seconds(1);

/// Subtracts `lead` from `time`. The value 0 means "no time", so 0 stays 0 and no other time becomes 0.
void shift_back(WallTime& time, Milliseconds lead) {
  if (time.ms != 0) time = std::max(time + -lead, WallTime{1});
}

void shift_back(engine::NoteRow& note, Milliseconds lead) {
  shift_back(note.dead_lettered_at, lead);
  for (engine::PastFailure& failure : note.history) shift_back(failure.at, lead);
}

void shift_back(engine::MessageInfo& message, Milliseconds lead) {
  for (WallTime* time : {&message.first_sent, &message.arrived, &message.due, &message.expires})
    shift_back(*time, lead);
  shift_back(message.note, lead);
}

void shift_back(engine::MessagePast& past, Milliseconds lead) {
  shift_back(past.first_sent, lead);
  shift_back(past.note, lead);
}

// Each result of a query that has wall times needs an overload.

void shift_back(engine::QueueStats& stats, Milliseconds lead) {
  if (stats.oldest) shift_back(*stats.oldest, lead);
}

void shift_back(engine::MessagePage& page, Milliseconds lead) {
  for (engine::MessageInfo& message : page.messages) shift_back(message, lead);
}

void shift_back(ExplainedMessage& message, Milliseconds lead) {
  for (engine::Hold& hold : message.explanation.holds) shift_back(hold.until, lead);
}

void shift_back(engine::GroupPage& page, Milliseconds lead) {
  for (engine::GroupInfo& group : page.groups) shift_back(group.held_until, lead);
}

void shift_back(LastRedrive& redrive, Milliseconds lead) {
  if (redrive.row) shift_back(redrive.row->started, lead);
}

void shift_back(engine::ScheduleRow& schedule, Milliseconds lead) {
  shift_back(schedule.anchor, lead);
  shift_back(schedule.last, lead);
  for (WallTime& run : schedule.runs) shift_back(run, lead);
}

void shift_back(std::vector<engine::ScheduleInfo>& schedules, Milliseconds lead) {
  for (engine::ScheduleInfo& schedule : schedules) shift_back(schedule.row, lead);
}

void shift_back(std::optional<engine::ScheduleInfo>& schedule, Milliseconds lead) {
  if (schedule) shift_back(schedule->row, lead);
}

}  // namespace

/// While wall time runs at half speed to let the clock catch up, the interval until `time` counts only half.
/// The division by 2 rounds down, so one millisecond is added to keep a timer from firing early.
WallTime ClockOffset::wall_at(WallTime time) const noexcept {
  time = time + -lag;
  if (is_lasting) return time + lead;
  if (time <= clock || lead < converted_lead_min) return time;
  return std::max(time, clock + lead + (time - clock) / 2 + Milliseconds(1));
}

Milliseconds ClockOffset::wall_during(Milliseconds delay) const noexcept {
  return lead < converted_lead_min ? delay : wall_at(clock + lag + delay) - (clock + lead);
}

template <class Row>
Bytes TimerConverter::without_lag(Bytes row, Milliseconds lag) {
  Row decoded;
  if (row.empty() || lag.count() == 0 || !engine::decode_row(row, decoded)) return row;
  shift_back(decoded, lag);
  engine::encode_row(decoded, rows_.emplace_back());
  return as_bytes(rows_.back());
}

void TimerConverter::replace_copies(std::span<engine::Command> commands, const ClockOffset& offset) {
  sends_.clear();
  nacks_.clear();
  parts_.clear();
  rows_.clear();
  has_copies_ = offset.lead >= converted_lead_min || offset.lag.count() != 0;
  if (!has_copies_) return;
  for (engine::Command& command : commands) {
    if (auto* send = std::get_if<engine::Send>(&command.body)) {
      send->items = converted(send->items, offset);
    } else if (auto* arrive = std::get_if<engine::Arrive>(&command.body)) {
      arrive->first_sent = arrive->first_sent + -offset.lag;
      arrive->note = without_lag<engine::NoteRow>(arrive->note, offset.lag);
    } else if (auto* transact = std::get_if<engine::Transact>(&command.body)) {
      auto& parts = parts_.emplace_back(transact->parts.begin(), transact->parts.end());
      for (engine::Transact::Part& part : parts) part.sends = converted(part.sends, offset);
      transact->parts = parts;
    } else if (auto* settle = std::get_if<engine::Settle>(&command.body);
               settle != nullptr &&
               (settle->verb == engine::Verb::nack || settle->verb == engine::Verb::release)) {
      auto& items = nacks_.emplace_back(settle->items.begin(), settle->items.end());
      for (engine::SettleItem& item : items) {
        if (item.value_ms > 0 && item.value_ms <= limits::delay_max.count())
          item.value_ms = offset.wall_during(Milliseconds(item.value_ms)).count();
      }
      settle->items = items;
    }
  }
}

/// A due time or delay beyond `limits::delay_max` is not converted, so that the engine refuses it.
std::span<const engine::SendItem> TimerConverter::converted(std::span<const engine::SendItem> items,
                                                            const ClockOffset& offset) {
  auto& copies = sends_.emplace_back(items.begin(), items.end());
  const WallTime latest = offset.clock + offset.lag + offset.lead + limits::delay_max;
  for (engine::SendItem& item : copies) {
    item.past = without_lag<engine::MessagePast>(item.past, offset.lag);
    if (item.due.ms > 0 && item.due <= latest) {
      item.due = std::max(offset.wall_at(item.due), WallTime{1});
    } else if (item.due.ms < 0 && item.due.ms >= -limits::delay_max.count()) {
      item.due.ms = -offset.wall_during(Milliseconds(-item.due.ms)).count();
    }
  }
  return copies;
}

void show_by_clock(QueryRequest& query, Milliseconds lead) {
  if (lead.count() == 0) return;
  visit_query(query, [lead](auto& typed) {
    if constexpr (requires { shift_back(typed.result, lead); }) shift_back(typed.result, lead);
  });
}

void show_by_clock(engine::NoteRow& note, Milliseconds lead) { shift_back(note, lead); }

void show_by_clock(std::span<engine::Grant> grants, Milliseconds lead) {
  if (lead.count() == 0) return;
  for (engine::Grant& grant : grants) {
    shift_back(grant.first_sent, lead);
    engine::NoteRow note;
    if (grant.note.empty() || !engine::decode_row(as_bytes(grant.note), note)) continue;
    shift_back(note, lead);
    grant.note.clear();
    engine::encode_row(note, grant.note);
  }
}

}  // namespace peerq::node
