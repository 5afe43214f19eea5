#include "api/dead_letters/scan.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <iterator>
#include <utility>

#include "api/calls.hpp"
#include "peerq/engine/commands/spread_ids.hpp"

namespace peerq::detail {
namespace {

std::uint64_t scan_position_after(const ScanCursor& cursor, Sequence sequence) {
  return sequence.number() + (cursor.is_oldest_first() ? 1 : 0);
}

/// Asks for one message.
engine::PageRequest lane_request(engine::LaneScan scan, std::uint8_t part, Sequence start) {
  engine::PageRequest request;
  request.scan = scan;
  request.part = part;
  request.after = start;
  request.max_messages = 1;
  return request;
}

}  // namespace

// The calls of a step cannot share the number of one session request.
LetterScan::LetterScan(const Queue& queue, const DeadLetterOptions& options)
    : queue_(plain(Access::handle(queue))), options_(options), matcher_(options.filter) {}

Error LetterScan::start(ScanCursor::Use use) {
  if (Error error = check_filter(options_.filter); error != errc::ok) return error;
  if (options_.stop.stop_requested()) return errc::cancelled;
  if (options_.cursor.empty()) {
    if (Error error = take_snapshot(); error != errc::ok) return error;
  } else if (auto parsed = ScanCursor::parse(options_.cursor)) {
    cursor_ = std::move(*parsed);
  } else {
    return {errc::invalid_argument, "the cursor is not one that a search has returned; search again"};
  }
  if (cursor_.queue != queue_->id) {
    return {
        errc::invalid_argument,
        fmt::format("the cursor belongs to another queue, or to an earlier one named \"{}\"; search again",
                    queue_->name)};
  }
  if (cursor_.use == ScanCursor::Use::snapshot) cursor_ = cursor_.restarted(use);
  if (cursor_.use != use)
    return {errc::invalid_argument, "the cursor continues another operation; start from its snapshot"};
  if (cursor_.is_parked != options_.filter.parked) {
    return {errc::invalid_argument,
            "dead letters and parked messages have separate snapshots; search again with this filter"};
  }
  if (Error error = locate_ids(); error != errc::ok) return error;
  seek(cursor_.positions(), cursor_.examined);
  return {};
}

void LetterScan::seek(const ScanCursor::Positions& positions, std::uint64_t examined) {
  cursor_.set_positions(positions);
  cursor_.examined = examined;
  windows_.assign(positions.size(), Window());
  passed_ = 0;
  until_ = now() + limits::scan_step_time;
}

DeadLetterProgress LetterScan::finish() const {
  // A message that is parked after this step must get a later time than `Lane::last_parked`.
  if (cursor_.is_parked) pause_for(Milliseconds(1));
  return progress_at(cursor_);
}

void LetterScan::pause_for(std::chrono::nanoseconds duration) const {
  std::atomic<std::uint32_t> unchanged{0};
  queue_->node->core().executor().wait(unchanged, 0, now() + duration);
}

Error LetterScan::take_snapshot() {
  cursor_.queue = queue_->id;
  cursor_.is_parked = options_.filter.parked;
  for (std::uint8_t part = 0; part < std::uint8_t{limits::partitions_max}; ++part) {
    engine::PageRequest request = lane_request(engine::LaneScan::ends, part, {});
    request.with_payload = false;
    const auto page = read(request);
    if (!page) return page.error();
    for (const engine::MessageInfo& last : page->messages)
      cursor_.lanes.push_back({.part = part, .end = last.sequence.next()});
    if (!page->next) break;
  }
  const auto counters = Access::queue(queue_).statistics();
  if (!counters) return counters.error();
  cursor_.total = counters->parked;
  if (!cursor_.is_parked) cursor_.total += counters->ready + counters->delayed + counters->in_flight;
  return {};
}

/// Each id costs a call in every step, so a long list is left to a scan.
Error LetterScan::locate_ids() {
  if (!options_.filter.ids || options_.filter.ids->size() > limits::page_default) return {};
  std::set<Sequence> found;
  for (const MessageId& id : *options_.filter.ids) {
    if (options_.stop.stop_requested()) return errc::cancelled;
    const auto answer = query(*queue_, node::GetMessage{id});
    if (answer.error() == errc::message_not_found) continue;
    if (answer.error() == errc::corrupt) return {};  // a scan finds the message without reading its body
    if (!answer) return answer.error();
    found.insert(answer->messages.front().sequence);
  }
  candidates_ = std::move(found);
  return {};
}

bool LetterScan::is_step_over() const {
  if (options_.stop.stop_requested()) return true;
  if (candidates_) return false;  // they are few, and the next step would have to locate them again
  return passed_ >= limits::scan_step_rows || (passed_ != 0 && now() >= until_);
}

Result<std::optional<ScannedLetter>> LetterScan::next() {
  for (;;) {
    for (std::size_t i = 0; i < windows_.size(); ++i) {
      const ScanCursor::Lane& lane = cursor_.lanes[i];
      while (windows_[i].letters.empty() && lane.position != cursor_.final_position(lane)) {
        if (is_step_over()) return std::optional<ScannedLetter>();
        if (Error error = fill(i); error != errc::ok) return error;
      }
    }
    const auto index = next_window();
    if (!index) return std::optional<ScannedLetter>();
    ScannedLetter letter = pass(*index);
    if (letter.matches) return std::optional(std::move(letter));
  }
}

std::optional<std::size_t> LetterScan::next_window() const {
  std::optional<std::size_t> best;
  WallTime best_time;
  for (std::size_t i = 0; i < windows_.size(); ++i) {
    if (windows_[i].letters.empty()) continue;
    const WallTime joined = windows_[i].letters.front().joined;
    const bool is_older = joined < best_time;
    if (best && is_older != cursor_.is_oldest_first()) continue;
    best = i;
    best_time = joined;
  }
  return best;
}

ScannedLetter LetterScan::pass(std::size_t index) {
  Window& window = windows_[index];
  ScannedLetter letter = std::move(window.letters.front());
  window.letters.pop_front();
  ScanCursor::Lane& lane = cursor_.lanes[index];
  if (cursor_.is_parked && letter.died > lane.last_parked) {
    const bool is_bulk_action = cursor_.is_oldest_first();
    if (is_bulk_action) {
      letter.matches = false;
    } else {
      lane.last_parked = letter.died;
    }
  }
  lane.position = window.letters.empty() ? window.end : scan_position_after(cursor_, letter.sequence);
  letter.examined_before = cursor_.examined;
  ++cursor_.examined;
  ++passed_;
  return letter;
}

/// Reads the next window of a lane. If that is empty, it advances the lane instead.
Error LetterScan::fill(std::size_t index) {
  ScanCursor::Lane& lane = cursor_.lanes[index];
  Window& window = windows_[index];
  window.end = cursor_.final_position(lane);
  if (auto request = request_for(lane)) {
    const auto page = read(*request);
    if (!page) return page.error();
    if (page->next && *page->next < lane.end) window.end = scan_position_after(cursor_, *page->next);
    for (const engine::MessageInfo& info : page->messages) {
      if (info.sequence >= lane.end) break;
      auto message = summary_of(queue_->node->core().codec(), info, page->applied, request->with_payload);
      if (!message) return message.error();
      window.letters.push_back(letter_of(index, info, std::move(*message)));
    }
  }
  if (window.letters.empty()) {
    lane.position = window.end;
    ++passed_;
  }
  return {};
}

ScannedLetter LetterScan::letter_of(std::size_t index, const engine::MessageInfo& info,
                                    MessageSummary message) const {
  const engine::NoteRow& note = info.note;
  const WallTime joined =
      message.is_dead_letter && note.dead_lettered_at.ms != 0 ? note.dead_lettered_at : info.arrived;
  // A parked message has failed in this queue, wherever it was dead-lettered before.
  if (cursor_.is_parked) message.failure.source = queue_->name;
  const bool matches = matcher_.matches(message);
  return {.part = cursor_.lanes[index].part,
          .lane = index,
          .sequence = info.sequence,
          .id = info.id,
          .joined = joined,
          .died = cursor_.is_parked && !note.history.empty() ? note.history.back().at : joined,
          .cause = message.failure.cause,
          .reason = std::move(message.failure.last_error),
          .source = std::move(message.failure.source),
          .source_id = engine::queue_of(note.source),
          .matches = matches,
          .is_source_deleted = !cursor_.is_parked && note.source == engine::missing_source};
}

/// Returns none if the rest of the lane has no candidate.
std::optional<engine::PageRequest> LetterScan::request_for(const ScanCursor::Lane& lane) const {
  const bool is_forward = cursor_.is_oldest_first();
  engine::PageRequest request =
      lane_request(is_forward ? engine::LaneScan::forward : engine::LaneScan::backward, lane.part,
                   Sequence::make(lane.end.lane(), lane.position));
  request.with_payload = matcher_.needs_body();
  if (cursor_.is_parked) request.state = engine::MessageState::parked;
  if (!candidates_) {
    request.max_messages = window_rows_;
    return request;
  }
  const auto above = candidates_->lower_bound(request.after);
  if (above == (is_forward ? candidates_->end() : candidates_->begin())) return std::nullopt;
  request.after = is_forward ? *above : std::prev(above)->next();
  if (request.after.lane() != lane.end.lane()) return std::nullopt;
  return request;
}

/// A message can be a dead letter because its body is corrupt, and must not hide the others. The rest of the
/// step then reads single messages, and `request` is changed to read the corrupt one without its body.
Result<engine::MessagePage> LetterScan::read(engine::PageRequest& request) {
  for (;;) {
    auto answer = query(*queue_, node::ReadPage{request});
    if (answer.error() != errc::corrupt || !request.with_payload) return answer;
    request.with_payload = request.max_messages > 1;
    request.max_messages = 1;
    window_rows_ = 1;
  }
}

Result<std::optional<MessageSummary>> LetterScan::with_body(const ScannedLetter& letter) {
  engine::PageRequest request = lane_request(engine::LaneScan::forward, letter.part, letter.sequence);
  const auto page = read(request);
  if (!page) return page.error();
  if (page->messages.empty() || page->messages.front().sequence != letter.sequence)
    return std::optional<MessageSummary>();
  auto message =
      summary_of(queue_->node->core().codec(), page->messages.front(), page->applied, request.with_payload);
  if (!message) return std::move(message).error();
  return std::optional(std::move(*message));
}

DeadLetterProgress progress_at(const ScanCursor& cursor) {
  const bool is_finished = cursor.deferred.empty() && cursor.is_at_end(cursor.positions());
  return {.snapshot = cursor.restarted(ScanCursor::Use::snapshot).text(),
          .next = is_finished ? std::string() : cursor.text(),
          .examined = cursor.examined,
          .total = is_finished ? cursor.examined : std::max(cursor.total, cursor.examined)};
}

}  // namespace peerq::detail
