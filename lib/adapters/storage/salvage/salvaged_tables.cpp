#include "adapters/storage/salvage/salvaged_tables.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "adapters/storage/state/erased_rows.hpp"
#include "adapters/storage/state/payload_parts.hpp"
#include "peerq/engine/commands/spread_ids.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/rows/deduplication_rows.hpp"

namespace peerq::storage {

namespace {

constexpr QueueId past_all_queues{~std::uint64_t{0}};

// The smallest key after `key`.
void step_past(engine::QueueKey& key) { ++key.queue.value; }
void step_past(engine::MessageKey& key) { key.sequence = key.sequence.next(); }
void step_past(engine::MovingRow::Key& key) { ++key.transfer; }
void step_past(engine::GroupKey& key) { ++key.group; }
void step_past(engine::ScheduleKey& key) { key.name.push_back('\0'); }

SalvagedMessage message_by_clock(SalvagedMessage message, Milliseconds lag) {
  const auto add_lag = [lag](WallTime& time) {
    if (time != WallTime()) time = std::max(time + lag, WallTime{1});
  };
  add_lag(message.due);
  add_lag(message.expires);
  add_lag(message.retention_base);
  add_lag(message.past.first_sent);
  add_lag(message.past.note.dead_lettered_at);
  for (engine::PastFailure& failure : message.past.note.history) add_lag(failure.at);
  return message;
}

/// Returns nothing if the row is damaged.
template <class Row>
std::optional<Row> find_readable(auto& tables, const typename Row::Key& key) try {
  return tables.template find<Row>(key);
} catch (const engine::TablesFailure& failure) {
  rethrow_if_newer(failure);
  return std::nullopt;
}

}  // namespace

/// Only a damaged sorted run ends a table early.
template <class Row, class Visit>
void SalvagedTables::each(typename Row::Key from, const typename Row::Key& end, Visit visit) const {
  try {
    while (status_) {
      const auto found = tables_.template first<Row>(from, end);
      if (!found) return;
      visit(found->key, found->row);
      from = found->key;
      step_past(from);
    }
  } catch (const engine::TablesFailure& failure) {
    rethrow_if_newer(failure);
    sink_.add_loss({}, {}, "the rest of a table cannot be read: " + failure.error.detail);
  }
}

void SalvagedTables::save_queues() {
  each<engine::ConfigRow>({}, {past_all_queues}, [this](const auto& key, const auto& row) {
    const auto reclaim = tables_.find<engine::ReclaimRow>(key);
    if (!reclaim || !reclaim->removed) add_queue(row.config);
  });
  find_queues_with_messages();
  read_clock_state();
}

void SalvagedTables::read_clock_state() {
  newest_ = tables_.find<engine::ShardRow>({}).value_or(engine::ShardRow()).stamps;
  const auto epoch = tables_.find<engine::EpochRow>({});
  if (!epoch) return;
  stored_lag_ = epoch->clock.lag;
  periods_ = epoch->clock.periods;
  if (!periods_.empty()) newest_.wall = std::max(newest_.wall, periods_.back().end);
}

/// A clock that is now far behind the shard's time has been corrected. As in a node that opens the directory,
/// that takes back the unconfirmed lag (S64). If the clock is far behind even then, timers keep the time that
/// they have left (S4).
void SalvagedTables::compare_with_clock(ShardId id) {
  lag_ = Milliseconds(stored_lag_.total_ms);
  const Milliseconds left = sink_.now() - (newest_.wall + sink_.downtime(id, newest_));
  if (lag_ - left <= limits::clock_suspect_jump) return;
  const Milliseconds confirmed(stored_lag_.confirmed_ms);
  lag_ = confirmed - left > limits::clock_suspect_jump ? left : std::max(left, confirmed);
}

/// A restore confirms every step, so a message keeps only the lag under which it arrived.
Milliseconds SalvagedTables::lag_after_restore(WallTime arrived) const {
  for (const engine::LagPeriod& period : periods_) {
    if (arrived < period.end) return std::min(lag_, Milliseconds(period.lag_ms));
  }
  return lag_;
}

void SalvagedTables::find_queues_with_messages() {
  try {
    engine::MessageKey from{};
    while (const auto found = tables_.first<engine::MessageRow>(from, {past_all_queues, {}})) {
      queues_.push_back(found->key.queue);
      from.queue = QueueId(found->key.queue.value + 1);
    }
  } catch (const engine::TablesFailure& failure) {
    rethrow_if_newer(failure);
    sink_.add_loss({}, {}, "the rest of the messages cannot be read: " + failure.error.detail);
  }
}

Result<void> SalvagedTables::save_part(std::uint32_t part) {
  for (const QueueId queue : queues_) {
    if (engine::part_of(queue) != part) continue;
    each<engine::MessageRow>({queue, {}}, {QueueId(queue.value + 1), {}},
                             [this](const auto& key, const auto& row) { save_row(key, row); });
  }
  for (SalvagedMessage& message : unapplied_[part]) {
    if (status_) status_ = sink_.add_message(message_by_clock(std::move(message), lag_));
  }
  return status_;
}

Result<void> SalvagedTables::save_rest() {
  if (!sink_.needs_contents()) return status_;
  each<engine::MovingRow>({}, {past_all_queues, {}, 0}, [this](const auto& key, const auto& row) {
    if (lacks_rows_) referenced_.push_back(row.id);
    ++found_[key.queue];
    save_stored({.queue = key.target,
                 .id = row.id,
                 .group = row.group,
                 .priority = row.priority,
                 .past = {.first_sent = row.first_sent, .dead_lettered = !row.redriven, .note = row.note}});
  });
  if (lacks_rows_) save_payloads_without_row();
  each<engine::QueueRow>({}, {past_all_queues}, [this](const auto& key, const auto& row) {
    if (row.live() <= found_[key.queue]) return;
    sink_.add_loss(key.queue, {},
                   fmt::format("{} more of its messages were not found", row.live() - found_[key.queue]));
  });
  save_schedules();
  return status_;
}

void SalvagedTables::add_queue(const engine::QueueConfig& config) {
  options_[config.id] = config.options;
  if (config.topic.is_topic) subscribers_[config.id] = config.topic.subscribers;
  sink_.add_queue(config);
}

void SalvagedTables::save_held_groups() {
  if (!sink_.needs_contents()) return;
  each<engine::GroupRow>({}, {past_all_queues, 0}, [this](const auto& key, const auto& row) {
    if ((!row.paused && !row.parked) || !options_.contains(key.queue)) return;
    engine::GroupRow group = row;
    // A purge unparks every group, but leaves its row as it is.
    const auto queue = tables_.find<engine::QueueRow>({key.queue});
    if (queue && queue->purges != group.purges) group.parked = false;
    sink_.add_held_group(key.queue, std::move(group));
  });
}

void SalvagedTables::save_schedules() {
  each<engine::ScheduleRow>({}, {past_all_queues, {}}, [this](const auto& key, const auto& row) {
    const auto body = tables_.find<engine::ScheduleBodyRow>(key);
    if (!body) return sink_.add_loss(key.queue, {}, fmt::format("the body of schedule {} is lost", key.name));
    sink_.add_schedule(key, row, *body);
  });
}

void SalvagedTables::save_row(const engine::MessageKey& key, const engine::MessageRow& row) {
  const MessageId id = row.id(key);
  if (lacks_rows_) referenced_.push_back(id);
  const auto lane = tables_.find<engine::LaneRow>({key.queue, key.sequence.lane()});
  if (lane && key.sequence.number() < lane->horizon) return;  // purged, or of a deleted queue
  ++found_[key.queue];
  SalvagedMessage message{.queue = key.queue,
                          .id = id,
                          .priority = engine::detail::priority_of(key, row),
                          .due = row.state == engine::MessageState::delayed ? row.due : WallTime(),
                          .expires = row.dead_lettered ? WallTime() : row.expires,
                          .time_to_live = Milliseconds(row.time_to_live_ms),
                          .retention_base = row.retention_base()};
  if (!sink_.needs_contents()) {
    status_ = sink_.add_message(message_by_clock(std::move(message), lag_after_restore(row.arrived)));
    return;
  }
  message.group = group_name(key.queue, row.group, id);
  message.past = past_of(key, row);
  message.held_id = held_id(key, row);
  save_stored(std::move(message));
}

engine::MessagePast SalvagedTables::past_of(const engine::MessageKey& key, const engine::MessageRow& row) {
  const auto note = row.has_note ? tables_.find<engine::NoteRow>(key) : std::optional(engine::NoteRow());
  if (!note) sink_.add_loss(key.queue, row.id(key), "its source and failure history are lost");
  return {.first_sent = row.first_sent,
          .receive_count = row.receive_count,
          .parked = row.state == engine::MessageState::parked,
          .dead_lettered = row.dead_lettered,
          .note = note.value_or(engine::NoteRow())};
}

std::string SalvagedTables::held_id(const engine::MessageKey& key, const engine::MessageRow& row) {
  const auto options = options_.find(key.queue);
  if (!row.has_deduplication || options == options_.end() || !engine::holds_ids(options->second)) return {};
  const auto held = find_readable<engine::MessageDeduplicationRow>(tables_, key);
  if (held) return engine::id_as_sent(options->second, held->id);
  sink_.add_loss(key.queue, row.id(key), "its deduplication id is lost");
  return {};
}

/// A group whose name is lost stays together under another.
std::string SalvagedTables::group_name(QueueId queue, std::uint64_t group, MessageId message) {
  if (group == 0) return {};
  if (const auto row = find_readable<engine::GroupRow>(tables_, {queue, group})) return row->name;
  std::string name = fmt::format("salvaged-{}", group);
  sink_.add_loss(queue, message, "the name of its group is lost; it was saved in group " + name);
  return name;
}

void SalvagedTables::save_stored(SalvagedMessage message) {
  const engine::Payload payload = tables_.payload(*message.id);
  auto bytes = payload.cold != nullptr ? payload.cold->fetch() : Result<SharedBytes>(payload.bytes);
  if (!bytes) return sink_.add_loss(message.queue, message.id, "its body is corrupt or missing");
  message.payload = std::move(*bytes);
  status_ = sink_.add_message(message_by_clock(std::move(message), lag_));
}

/// The id of a payload names the queue to which its message was first sent.
void SalvagedTables::save_payloads_without_row() {
  constexpr auto table = engine::TableId::payloads;
  std::ranges::sort(referenced_);
  for (std::string from(1, '\0'); status_;) {
    const auto found = snapshot_.next(shard_, table, as_bytes(from), false);
    if (!found) return;
    const std::string key(as_text(*found).substr(0, payload_key_size));
    from = std::max(std::string(as_text(*found)) + '\0', key + '\xff');  // past the parts of a chain
    MessageId id;
    engine::KeyReader reader(as_bytes(key));
    reader.field(id.incarnation);
    reader.field(id.sequence);
    if (!reader.finished() || std::ranges::binary_search(referenced_, id)) continue;
    const ErasedSpan erased = read_erased_span(snapshot_, shard_, ErasedSpan::key_of(table, as_bytes(key)));
    if (erased.has(static_cast<std::uint8_t>(key.back()))) continue;
    auto payload = snapshot_.payload(shard_, id);
    if (!payload) continue;  // then its key proves nothing either
    ++found_[id.incarnation];
    sink_.add_loss(id.incarnation, id,
                   "its group, priority and times are lost; its body was saved after the other messages");
    status_ = sink_.add_message({.queue = id.incarnation, .id = id, .payload = std::move(*payload)});
  }
}

void SalvagedTables::add_unapplied(const engine::EntryView& entry) {
  const WallTime now = entry.header.stamps.wall;
  if (now >= newest_.wall) newest_ = entry.header.stamps;
  for (const engine::Command& command : entry.commands) {
    if (const auto* configure = std::get_if<engine::Configure>(&command.body)) {
      if (!configure->removed) add_queue(configure->config);
    } else if (const auto* send = std::get_if<engine::Send>(&command.body)) {
      add_sent(send->queue, send->items, now);
    } else if (const auto* transact = std::get_if<engine::Transact>(&command.body)) {
      for (const engine::Transact::Part& part : transact->parts) add_sent(part.queue, part.sends, now);
    } else if (const auto* arrive = std::get_if<engine::Arrive>(&command.body)) {
      add_arrived(*arrive);
    } else if (const auto* step = std::get_if<engine::SetClockLag>(&command.body)) {
      stored_lag_ = step->lag;
    } else if (const auto* schedule = std::get_if<engine::PutSchedule>(&command.body)) {
      sink_.add_loss(schedule->queue, {},
                     fmt::format("the last change of schedule {} is lost", schedule->name));
    }
  }
}

void SalvagedTables::add_arrived(const engine::Arrive& arrive) {
  engine::MessagePast past{.first_sent = arrive.first_sent, .dead_lettered = !arrive.redriven, .note = {}};
  if (!engine::decode_row(arrive.note, past.note)) past.note = engine::NoteRow();
  unapplied_[engine::part_of(arrive.queue)].push_back({.queue = arrive.queue,
                                                       .payload = SharedBytes::copy(arrive.payload),
                                                       .group = std::string(as_text(arrive.group_id)),
                                                       .priority = arrive.priority,
                                                       .past = std::move(past)});
}

void SalvagedTables::add_sent(QueueId queue, std::span<const engine::SendItem> items, WallTime now) {
  const auto topic = subscribers_.find(queue);
  for (const engine::SendItem& item : items) {
    if (topic == subscribers_.end()) {
      add_copy(queue, item, now);
      continue;
    }
    for (const engine::Subscriber& subscriber : topic->second) {
      if (subscriber.filter.matches(as_text(item.subject))) add_copy(subscriber.queue, item, now);
    }
  }
}

/// The message gets no deduplication id. A lost entry may have leased the holder, so both must be kept.
void SalvagedTables::add_copy(QueueId queue, const engine::SendItem& item, WallTime now) {
  const QueueOptions& options = options_[queue];
  const WallTime due = item.due.ms > 0 ? std::max(item.due, now)
                                       : now + (item.due.ms < 0 ? Milliseconds(-item.due.ms) : options.delay);
  Milliseconds time_to_live = item.time_to_live_ms != 0 ? Milliseconds(item.time_to_live_ms)
                                                        : options.time_to_live.value_or(Milliseconds(-1));
  if (const Milliseconds longest(item.time_to_live_max_ms); longest.count() > 0)
    time_to_live = std::min(longest, options.time_to_live.value_or(longest));
  engine::MessagePast past;
  if (item.past.empty() || !engine::decode_row(item.past, past)) past = {.first_sent = now, .note = {}};
  unapplied_[engine::part_of(queue)].push_back(
      {.queue = queue,
       .payload = SharedBytes::copy(item.payload),
       .group = std::string(as_text(item.group_id)),
       .priority = item.priority,
       .due = due > now ? due : WallTime(),
       .expires = time_to_live.count() > 0 ? due + time_to_live : WallTime(),
       .time_to_live = time_to_live,
       .retention_base = due,
       .past = std::move(past)});
}

}  // namespace peerq::storage
