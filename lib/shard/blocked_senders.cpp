// Senders that wait for room in a queue with `Overflow::block` (S15): one line per queue, first come, first
// served, nobody overtakes. They live here and not in the log (S81).
//
// A send is proposed when it fits beside those ahead of it, which are proposed and not applied yet. A
// duplicate needs no room (S17): it is not counted, and does not stand in line. The engine has the last word;
// what it has no room for goes back to its place.

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "node/core.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {

namespace {

bool is_blocking(const engine::QueueConfig* config) {
  return config != nullptr && config->options.overflow == Overflow::block;
}

/// A request of a session has one outcome, so all of it waits; else what fits may go ahead of the rest.
bool goes_whole(const SendRequest& send) { return send.atomic || send.origin.session.value != 0; }

/// What of it has to go at once.
engine::Depth at_once(const SendRequest& send) {
  const auto& needs = send.needs;
  return goes_whole(send) ? engine::Depth{needs.messages, needs.bytes}
                          : engine::Depth{1, needs.bytes_of_first};
}

std::size_t payload_bytes_of(const std::vector<engine::SendItem>& items) {
  std::size_t bytes = 0;
  for (const auto& item : items) bytes += item.payload.size();
  return bytes;
}

Error above(const char* limit, std::uint64_t value, std::uint64_t wanted) {
  return {errc::queue_full, "the send can never fit: it needs room for " + std::to_string(wanted) +
                                " at once, but the queue's " + limit + " is " + std::to_string(value)};
}

bool is_full(const engine::ItemReply& item) { return item.code == errc::queue_full; }

}  // namespace

std::size_t Core::entry_bytes_of(const SendRequest& send) {
  return send.payload_bytes + command_bytes + 32 * send.items.size();
}

/// Proposes a send, or puts it in line.
void Core::admit_to_line(Shard& shard, std::shared_ptr<SendRequest> send) {
  send->place = ++shard.last_place;  // also here: the queue may let its senders wait when the answer comes
  if (!is_blocking(shard.queues->config(send->queue))) {
    const std::size_t bytes = entry_bytes_of(*send);
    return push_pending(shard, std::move(send), bytes);
  }
  count_needs(shard, *send);
  if (send->needs.messages == 0) {
    send->in_order = false;  // it stores nothing, so it may pass earlier sends that wait for room
    const std::size_t bytes = entry_bytes_of(*send);
    return push_pending(shard, std::move(send), bytes);
  }
  if (Error error = check_limits(shard, *send); error.code != errc::ok) {
    keep_duplicates(shard, *send);
    return finish(send, std::move(error));
  }
  SendLine& line = shard.lines[send->queue];
  if (line.waiting.empty() && fits(shard, line, *send)) return go_ahead(shard, line, std::move(send));
  if (shard.blocked >= limits::waiters_max) {
    return finish(send, engine::limit_reached(limits::waiters_max, "blocked sends"));
  }
  wait_for_room(shard, std::move(send));
}

/// An id that comes twice in a send counts once.
void Core::count_needs(Shard& shard, SendRequest& send) {
  send.needs = {};
  const WallTime now = shard.stamper->peek().wall;
  const QueueOptions& options = shard.queues->config(send.queue)->options;
  const bool deduplicates = options.deduplication_window.count() > 0;
  const bool by_group = options.deduplication_scope == DeduplicationScope::group;
  std::set<std::pair<std::string_view, std::string_view>> ids;
  for (const auto& item : send.items) {
    if (item.counted_bytes > options.max_message_size) continue;  // refused alone
    if (deduplicates && !item.deduplication_id.empty()) {
      const Bytes group = by_group ? item.group_id : Bytes();
      const bool is_new = ids.emplace(as_text(group), as_text(item.deduplication_id)).second;
      if (!is_new || shard.queues->sent_as(send.queue, item, now)) continue;
    }
    if (send.needs.messages++ == 0) send.needs.bytes_of_first = item.counted_bytes;
    send.needs.bytes += item.counted_bytes;
  }
}

/// Whether it ever fits: what is more than the queue holds would wait in vain, and everybody behind it. A
/// queue for no message at all is closed for a while, and holds its senders.
Error Core::check_limits(const Shard& shard, const SendRequest& send) {
  const QueueOptions& options = shard.queues->config(send.queue)->options;
  const engine::Depth least = at_once(send);
  const std::uint64_t messages = options.max_messages.value_or(0);
  if (messages > 0 && least.messages > messages) return above("max_messages", messages, least.messages);
  if (options.max_bytes && least.bytes > *options.max_bytes)
    return above("max_bytes", *options.max_bytes, least.bytes);
  return {};
}

/// As much of it as has to go at once.
bool Core::fits(Shard& shard, const SendLine& line, const SendRequest& send) {
  const QueueOptions& options = shard.queues->config(send.queue)->options;
  if (options.overflow != Overflow::block || send.needs.messages == 0) return true;
  const engine::Depth least = at_once(send);
  const engine::Depth depth = shard.queues->depth(send.queue);
  return (!options.max_messages ||
          depth.messages + line.messages + least.messages <= *options.max_messages) &&
         (!options.max_bytes || depth.bytes + line.bytes + least.bytes <= *options.max_bytes);
}

/// The first in line. Since it was counted, its messages may have been sent by somebody ahead, or windows may
/// have ended.
bool Core::may_go(Shard& shard, const SendLine& line, SendRequest& send) {
  if (!fits(shard, line, send)) {
    if (line.messages != 0 || std::exchange(send.counted_alone, true)) return false;
  }
  count_needs(shard, send);
  return fits(shard, line, send);
}

/// The time that a requester has waited for room is gone: its message lives until its deadline (S77).
void Core::shorten_wait(SendRequest& send) const {
  const auto left = std::chrono::duration_cast<Milliseconds>(send.deadline - now_).count();
  for (auto& item : send.items) {
    if (item.outcome_until.ms >= 0) continue;
    const std::int64_t wait = std::clamp<std::int64_t>(left, 1, -item.outcome_until.ms);
    item.outcome_until = WallTime{-wait};
    if (item.time_to_live_ms > 0) item.time_to_live_ms = std::min(item.time_to_live_ms, wait);
  }
}

void Core::go_ahead(Shard& shard, SendLine& line, std::shared_ptr<SendRequest> send) {
  shorten_wait(*send);
  send->ahead_messages = send->needs.messages;
  send->ahead_bytes = send->needs.bytes;
  line.messages += send->ahead_messages;
  line.bytes += send->ahead_bytes;
  // In line it was found by `shard.waits`; from now on by a look at all that is pending.
  next_deadline_ = std::min(next_deadline_, send->deadline);
  const std::size_t bytes = entry_bytes_of(*send);
  push_pending(shard, std::move(send), bytes);
}

/// In line, before whoever came after it.
void Core::wait_for_room(Shard& shard, std::shared_ptr<SendRequest> send) {
  send->stage = Stage::waiting;
  ++shard.blocked;
  shard.blocked_bytes += send->payload_bytes;
  shard.waits.emplace(std::pair(send->deadline, send->place), send.get());
  if (send->wait_observer != nullptr) tell_wait(*send);
  SendLine& line = shard.lines[send->queue];
  line.waiting.emplace(send->place, std::move(send));
}

/// As an end is told: outside of the token.
void Core::tell_wait(SendRequest& send) {
  auto note = std::make_shared<CallAtRequest>();
  note->inline_done = true;
  note->on_done = [observer = std::exchange(send.wait_observer, nullptr),
                   number = send.call_number](Request&) { observer->waits(number, false); };
  finish(note);
}

std::shared_ptr<SendRequest> Core::leave_line(Shard& shard, SendLine& line, std::uint64_t place) {
  auto send = line.waiting.extract(place).mapped();
  --shard.blocked;
  shard.blocked_bytes -= send->payload_bytes;
  shard.waits.erase({send->deadline, place});
  return send;
}

/// It is not under way any more, whatever became of it.
void Core::left_entry(Shard& shard, SendRequest& send) {
  const auto found = shard.lines.find(send.queue);
  if (found == shard.lines.end() || send.ahead_messages == 0) return;
  SendLine& line = found->second;
  line.messages -= std::exchange(send.ahead_messages, 0);
  line.bytes -= std::exchange(send.ahead_bytes, 0);
  shard.rooms.insert(send.queue);
}

/// What may go now, of the queues in which something has changed.
void Core::advance_lines(Shard& shard) {
  while (!shard.rooms.empty() && !shard.is_stopped()) {
    const QueueId queue = *shard.rooms.begin();
    shard.rooms.erase(shard.rooms.begin());
    const auto found = shard.lines.find(queue);
    if (found == shard.lines.end()) continue;
    SendLine& line = found->second;
    while (!line.waiting.empty() && shard.queues->config(queue) != nullptr) {
      SendRequest& first = *line.waiting.begin()->second;
      const bool goes = may_go(shard, line, first);
      // The disk had room when it came; it may have been taken since (S54).
      Error error = goes ? check_room(shard, payload_bytes_of(first.items)) : check_limits(shard, first);
      if (error.code != errc::ok) {
        end_blocked(shard, first, std::move(error));
      } else if (goes) {
        go_ahead(shard, line, leave_line(shard, line, first.place));
      } else {
        break;
      }
    }
    if (line.waiting.empty() && line.messages == 0) shard.lines.erase(found);
  }
}

/// Whether a send that was applied waits on for room. What was sent of a batch stays sent.
bool Core::waits_on(Shard& shard, const std::shared_ptr<SendRequest>& send) {
  engine::Reply& reply = send->reply;
  const bool refused = reply.code == errc::queue_full;
  const bool any = std::any_of(reply.items.begin(), reply.items.end(), is_full);
  const bool all = std::all_of(reply.items.begin(), reply.items.end(), is_full);
  if (refused || any) shard.send_fence.withdraw(*send);
  if (send->stage == Stage::finished || send->answered || !(refused || any)) return false;
  if (!is_blocking(shard.queues->config(send->queue)) || closing_.load(std::memory_order_relaxed))
    return false;
  if (send->deadline <= now_ || send->cancelled || (!all && goes_whole(*send))) return false;
  if (!refused && !all) send->parts.keep(send->items, reply.items, is_full);
  if (!shard.serves) {
    turn_away(send);  // it waits on where its queue is served now (S81)
    return true;
  }
  count_needs(shard, *send);
  send->counted_alone = false;
  shard.rooms.insert(send->queue);
  wait_for_room(shard, send);
  return true;
}

/// Its wait is over: what is a duplicate succeeds all the same (S17).
void Core::keep_duplicates(Shard& shard, SendRequest& send) {
  if (goes_whole(send)) return;
  send.reply.items.assign(send.items.size(), {.code = errc::queue_full});
  const WallTime now = shard.stamper->peek().wall;
  bool any = false;
  for (std::size_t i = 0; i < send.items.size(); ++i) {
    const auto first = shard.queues->sent_as(send.queue, send.items[i], now);
    if (!first) continue;
    send.reply.items[i] = {.code = errc::ok, .id = *first, .deduplicated = true};
    any = true;
  }
  if (any) send.parts.keep(send.items, send.reply.items, is_full);
}

/// A sender waits no longer: its time is over, it gave up, or it would wait in vain.
void Core::end_blocked(Shard& shard, const SendRequest& waiting, Error error) {
  const auto send = leave_line(shard, shard.lines.at(waiting.queue), waiting.place);
  shard.rooms.insert(send->queue);
  if (error.code == errc::queue_full) keep_duplicates(shard, *send);
  finish(send, std::move(error));
}

void Core::end_line(Shard& shard, QueueId queue, const Error& error) {
  const auto found = shard.lines.find(queue);
  if (found == shard.lines.end()) return;
  SendLine& line = found->second;
  shard.rooms.insert(queue);
  while (!line.waiting.empty()) finish(leave_line(shard, line, line.waiting.begin()->first), error);
}

void Core::end_lines(Shard& shard, const Error& error) {
  std::vector<QueueId> queues;
  for (const auto& [queue, line] : shard.lines) queues.push_back(queue);
  for (const QueueId queue : queues) end_line(shard, queue, error);
}

/// A transaction waits for nothing, and overtakes nobody.
bool Core::has_line(const Shard& shard, QueueId queue) {
  const auto found = shard.lines.find(queue);
  return found != shard.lines.end() && !found->second.waiting.empty();
}

bool Core::has_new(Shard& shard, QueueId queue, const Outgoing& sends) {
  const WallTime now = shard.stamper->peek().wall;
  const auto is_new = [&](const engine::SendItem& item) { return !shard.queues->sent_as(queue, item, now); };
  return std::any_of(sends.items.begin(), sends.items.end(), is_new);
}

}  // namespace peerq::node
