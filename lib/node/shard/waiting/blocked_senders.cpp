#include "node/shard/waiting/blocked_senders.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>

#include "call/reorder_buffer.hpp"
#include "node/shard/full_queues.hpp"
#include "peerq/engine/rows/deduplication_rows.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

/// Returns whether all messages of the send must fit at once. This holds for an atomic send. It also holds
/// for a send in a session, because a session stores only one result for each request. Any other send may be
/// stored a few messages at a time, as capacity becomes free.
bool goes_whole(const SendRequest& send) { return send.atomic || send.origin.session.value != 0; }

/// Returns the capacity that must be free before the send can be proposed.
engine::Depth least_needed(const SendRequest& send) {
  return goes_whole(send) ? send.needs : engine::Depth{1, send.first_bytes};
}

/// A pair of a group id and a deduplication id. The group id is empty unless the deduplication scope is
/// `group`.
using ScopedId = std::pair<std::string_view, std::string_view>;

ScopedId scoped_id(const QueueOptions& options, const engine::SendItem& item) {
  const bool by_group = options.deduplication_scope == DeduplicationScope::group;
  return {as_text(by_group ? item.group_id : Bytes()), as_text(engine::compared_id(options, item))};
}

Error never_fits(const char* limit, std::uint64_t value, std::uint64_t wanted) {
  return {errc::queue_full, "the send can never fit: it needs room for " + std::to_string(wanted) +
                                " at once, but the queue's " + limit + " is " + std::to_string(value)};
}

/// Shortens the lifetime of messages whose sender waits for their outcome, that is, for a consumer's answer.
/// Such a message must expire at the sender's deadline (S77), so the time that the send was blocked is
/// deducted.
void shorten_outcome_wait(SendRequest& send, SteadyTime now) {
  const auto left = std::chrono::duration_cast<Milliseconds>(send.deadline - now).count();
  for (auto& item : send.items) {
    if (item.outcome_until.ms >= 0) continue;
    const std::int64_t wait = std::clamp<std::int64_t>(left, 1, -item.outcome_until.ms);
    item.outcome_until = WallTime{-wait};
    if (item.time_to_live_ms > 0) item.time_to_live_ms = std::min(item.time_to_live_ms, wait);
  }
}

/// Returns the request's key in `by_deadline_`.
std::pair<SteadyTime, std::uint64_t> blocked_until(const Request& request) {
  const auto* transact = request.as<TransactRequest>();
  return {transact != nullptr ? transact->wait.review_at : request.deadline, request.wait_position};
}

}  // namespace

void BlockedSenders::admit(const RequestPointer& request, const QueueOptions& options) {
  // Every send gets a position in the wait order, even if its queue does not block. The queue may change to
  // `Overflow::block` before the engine replies, and the send may then have to wait.
  request->wait_position = ++last_position_;
  if (options.overflow != Overflow::block) return propose(request);
  admit_blocking(pointer_as<SendRequest>(request));
}

void BlockedSenders::admit_blocking(const Send& send) {
  count_needs(*send);
  if (send->needs.messages == 0) {
    send->in_order = false;  // the send stores nothing, so it may overtake waiting sends
    return propose(send);
  }
  if (Error error = check_limits(*send); error != errc::ok) {
    keep_duplicates(*send);
    return context_.results.finish(send, std::move(error));
  }
  WaitQueue& queue = queues_[send->queue];
  if (queue.waiting.empty() && fits(queue, *send)) return reserve_and_propose(queue, send);
  if (by_deadline_.size() >= limits::waiters_max)
    return context_.results.finish(send, engine::limit_reached(limits::waiters_max, "blocked sends"));
  wait(send);
}

bool BlockedSenders::blocks(QueueId queue) const {
  const engine::QueueConfig* config = replica_.queues->config(queue);
  return config != nullptr && config->options.overflow == Overflow::block;
}

/// Computes the capacity that the send needs. A deduplication id that occurs twice in the send counts once.
void BlockedSenders::count_needs(SendRequest& send) const {
  send.needs = {};
  send.first_bytes = 0;
  const WallTime now = replica_.stamper->peek().wall;
  const QueueOptions& options = replica_.queues->config(send.queue)->options;
  const bool deduplicates = options.deduplication_window.count() > 0 || engine::holds_ids(options);
  std::map<ScopedId, std::uint32_t> sizes;
  for (const auto& item : send.items) {
    if (item.counted_bytes > options.max_message_size) continue;  // the engine refuses it
    if (deduplicates && !engine::compared_id(options, item).empty()) {
      const auto [size, is_new] = sizes.try_emplace(scoped_id(options, item), item.counted_bytes);
      // Under `keep_last`, a message replaces the earlier message with the same id. An atomic batch needs
      // capacity only for the last of them. Any other batch stores each in turn, so the largest counts.
      if (options.deduplication_mode == DeduplicationMode::keep_last &&
          (send.atomic || item.counted_bytes > size->second)) {
        send.needs.bytes += item.counted_bytes;
        send.needs.bytes -= std::exchange(size->second, item.counted_bytes);
      }
      if (!is_new || replica_.queues->sent_as(send.queue, item, now)) continue;
    }
    if (send.needs.messages++ == 0) send.first_bytes = item.counted_bytes;
    send.needs.bytes += item.counted_bytes;
  }
}

/// Returns an error if the send can never fit. If such a send waited, it would block all sends behind it. A
/// `max_messages` of 0 is no reason to refuse a send, because that value closes the queue only temporarily.
Error BlockedSenders::check_limits(const SendRequest& send) const {
  const QueueOptions& options = replica_.queues->config(send.queue)->options;
  const engine::Depth least = least_needed(send);
  const std::uint64_t messages = options.max_messages.value_or(0);
  if (messages > 0 && least.messages > messages)
    return never_fits("`max_messages`", messages, least.messages);
  if (options.max_bytes && least.bytes > *options.max_bytes)
    return never_fits("`max_bytes`", *options.max_bytes, least.bytes);
  return {};
}

bool BlockedSenders::fits(const WaitQueue& queue, const SendRequest& send) const {
  const QueueOptions& options = replica_.queues->config(send.queue)->options;
  if (options.overflow != Overflow::block || send.needs.messages == 0) return true;
  const engine::Depth least = least_needed(send);
  const engine::Depth depth = replica_.queues->depth(send.queue);
  const std::uint64_t messages = depth.messages + queue.reserved.messages + least.messages;
  const std::uint64_t bytes = depth.bytes + queue.reserved.bytes + least.bytes;
  if (messages <= options.max_messages.value_or(messages) && bytes <= options.max_bytes.value_or(bytes))
    return true;
  return options.deduplication_mode == DeduplicationMode::keep_last && queue.reserved.messages == 0 &&
         fits_by_replacing(send);
}

/// Returns whether the send fits once the stored messages that it replaces (under `keep_last`) are removed.
bool BlockedSenders::fits_by_replacing(const SendRequest& send) const {
  // Copy the options, because a reference would dangle if a read below finds corruption: the shard then drops
  // its queue configurations.
  const QueueOptions options = replica_.queues->config(send.queue)->options;
  const WallTime now = replica_.stamper->peek().wall;
  const engine::Depth depth = replica_.queues->depth(send.queue);
  // `freed` holds the bytes that each replacement frees. In a batch that is not atomic, each message must fit
  // on its own, without the bytes that another message of the batch frees. A message of such a batch
  // therefore counts as freeing at most its own size.
  std::map<ScopedId, std::uint32_t> freed;
  for (const auto& item : send.items) {
    if (item.counted_bytes > options.max_message_size) continue;
    if (const auto replaced = replica_.queues->replaced(send.queue, item, now)) {
      std::uint32_t& bytes = freed[scoped_id(options, item)];
      const std::uint32_t size = replaced->counted_bytes;
      bytes = std::max(bytes, send.atomic ? size : std::min(size, item.counted_bytes));
    }
    if (!goes_whole(send)) break;
  }
  if (freed.empty()) return false;
  engine::Depth added = least_needed(send);
  added.messages -= std::min<std::uint64_t>(added.messages, freed.size());
  std::uint64_t bytes = depth.bytes + added.bytes;
  for (const auto& one : freed) bytes -= one.second;
  const bool bytes_fit = bytes <= options.max_bytes.value_or(bytes);
  if (added.messages == 0) return bytes_fit || bytes <= depth.bytes;
  return bytes_fit && (!options.max_messages || depth.messages + added.messages <= *options.max_messages);
}

/// Returns whether the first waiting send can be proposed now. Recomputes the send's needs, because its
/// messages may have become duplicates while it waited, or may have ceased to be duplicates.
bool BlockedSenders::may_go(const WaitQueue& queue, SendRequest& send) const {
  if (!fits(queue, send) && (queue.reserved.messages != 0 || std::exchange(send.counted_alone, true)))
    return false;
  count_needs(send);
  return fits(queue, send);
}

void BlockedSenders::propose(const RequestPointer& request) {
  const auto& send = request->get<SendRequest>();
  intake_.push(request, send.payload_bytes + command_bytes + 32 * send.items.size());
}

void BlockedSenders::reserve_and_propose(WaitQueue& queue, const Send& send) {
  shorten_outcome_wait(*send, context_.now);
  send->reserved = send->needs;
  queue.reserved.messages += send->needs.messages;
  queue.reserved.bytes += send->needs.bytes;
  context_.note_deadline(send->deadline);
  propose(send);
}

void BlockedSenders::wait(const Send& send) {
  begin_wait(send);
  queues_[send->queue].waiting.emplace(send->wait_position, send);
}

void BlockedSenders::begin_wait(const RequestPointer& request) {
  request->move_to(Stage::waiting);
  bytes_ += sent_bytes_of(*request);
  by_deadline_.emplace(blocked_until(*request), request);
  if (request->wait_observer == nullptr) return;
  // Like a completion handler, the observer must not run on the strand.
  const auto note = std::make_shared<Notification>();
  note->inline_done = true;
  note->on_done = [observer = std::exchange(request->wait_observer, nullptr),
                   number = request->call_number](Request&) { observer->waits(number, false); };
  context_.results.finish(note);
}

RequestPointer BlockedSenders::take(Request& request) {
  auto listed = by_deadline_.extract(blocked_until(request));
  PEERQ_ASSERT(!listed.empty());
  bytes_ -= sent_bytes_of(request);
  if (auto* transact = request.as<TransactRequest>()) {
    drop_claims(*transact);
  } else {
    queues_.at(request.queue).waiting.erase(request.wait_position);
  }
  return std::move(listed.mapped());
}

void BlockedSenders::release_send(SendRequest& send) {
  const auto found = send.reserved.messages == 0 ? queues_.end() : queues_.find(send.queue);
  if (found == queues_.end()) return;
  const engine::Depth reserved = std::exchange(send.reserved, {});
  found->second.reserved.messages -= reserved.messages;
  found->second.reserved.bytes -= reserved.bytes;
  wake(send.queue);
}

void BlockedSenders::propose_woken() {
  while (!woken_.empty() && !replica_.is_stopped()) {
    const QueueId id = woken_.extract(woken_.begin()).value();
    const auto found = queues_.find(id);
    if (found == queues_.end()) continue;
    WaitQueue& queue = found->second;
    while (!queue.waiting.empty() && replica_.queues->config(id) != nullptr) {
      const RequestPointer request = queue.waiting.begin()->second;
      if (request->kind == Kind::transact) {
        advance_transaction(request);
        if (queue.waiting.contains(request->wait_position)) break;
        continue;
      }
      auto& first = request->get<SendRequest>();
      const bool goes = may_go(queue, first);
      if (replica_.queues->config(id) == nullptr) break;  // a read in `may_go` has found corruption
      // The disk may have filled up since the send was admitted (S54).
      if (Error error = goes ? replica_.check_room(first.stored_size()) : check_limits(first);
          error != errc::ok) {
        end(first, std::move(error));
      } else if (goes) {
        reserve_and_propose(queue, pointer_as<SendRequest>(take(first)));
      } else {
        break;
      }
    }
    if (queue.waiting.empty() && queue.reserved.messages == 0 && queue.reserved.bytes == 0)
      queues_.erase(found);
  }
}

/// If the engine has stored some messages of the batch, they stay stored, and only the rest waits.
bool BlockedSenders::wait_again(const Send& send) {
  const engine::Reply& reply = send->reply;
  const bool all_refused = std::all_of(reply.items.begin(), reply.items.end(), found_queue_full);
  if (send->answered || !blocks(send->queue) || context_.life.is_closing()) return false;
  if (closed_.contains(send->queue)) return false;
  if (send->deadline <= context_.now || send->cancelled || (!all_refused && goes_whole(*send))) return false;
  if (reply.code != errc::queue_full && !all_refused)
    send->parts.keep(send->items, reply.items, found_queue_full);
  if (!replica_.serves) {
    context_.results.hand_back(Results::Next::forward, send);  // the send waits at the next leader (S81)
    return true;
  }
  count_needs(*send);
  send->counted_alone = false;
  wake(send->queue);
  wait(send);
  return true;
}

/// Marks the send's duplicate messages as successful, because duplicates need no capacity (S17). Call it when
/// the send is about to end with `queue_full`.
void BlockedSenders::keep_duplicates(SendRequest& send) const {
  // Under `keep_first` and `keep_last` (`holds_ids`), a message is a duplicate only while the stored message
  // with the same id is still waiting in the queue. This peer cannot be sure of that, because a newer leader
  // may have delivered the stored message. In such a queue, no message is marked.
  const engine::QueueConfig* const config = replica_.queues->config(send.queue);
  if (goes_whole(send) || (config != nullptr && engine::holds_ids(config->options))) return;
  send.reply.items.assign(send.items.size(), {.code = errc::queue_full});
  const WallTime now = replica_.stamper->peek().wall;
  bool has_any = false;
  for (std::size_t i = 0; i < send.items.size(); ++i) {
    const auto first = replica_.queues->sent_as(send.queue, send.items[i], now);
    if (first) send.reply.items[i] = {.code = errc::ok, .id = *first, .deduplicated = true};
    has_any = has_any || first;
  }
  if (has_any) send.parts.keep(send.items, send.reply.items, found_queue_full);
}

void BlockedSenders::end(Request& request, Error error) {
  const RequestPointer taken = take(request);
  if (auto* send = request.as<SendRequest>()) {
    wake(send->queue);
    if (error == errc::queue_full) keep_duplicates(*send);
  }
  context_.results.finish(taken, std::move(error));
}

void BlockedSenders::end_wait(Request& request) {
  if (auto* transact = request.as<TransactRequest>()) return end_transaction_wait(*transact);
  request.cause = port::ErrorCause::waited_for_capacity;
  end(request, errc::queue_full);
  mention_parked(*replica_.queues, request);
}

void BlockedSenders::expire() {
  while (!by_deadline_.empty() && next_deadline() <= context_.now) {
    const RequestPointer request = by_deadline_.begin()->second;
    if (request->deadline <= context_.now) {
      end_wait(*request);
    } else {
      advance_transaction(request);
    }
  }
}

void BlockedSenders::queue_deleted(QueueId queue) {
  if (queues_.contains(queue)) wake(queue);
  while (has_waiting(queue)) {
    const RequestPointer first = queues_.at(queue).waiting.begin()->second;
    if (auto* transact = first->as<TransactRequest>()) {
      const auto part = std::ranges::find(transact->parts, queue, &TransactRequest::Part::queue);
      transact->deleted_part = static_cast<std::size_t>(part - transact->parts.begin());
    }
    end(*first, errc::queue_deleted);
  }
}

void BlockedSenders::close(QueueId queue) {
  closed_.insert(queue);
  while (has_waiting(queue)) end_wait(*queues_.at(queue).waiting.begin()->second);
  // Also end the transactions that use this queue but wait for another queue.
  std::vector<RequestPointer> users;
  for (const auto& [key, request] : by_deadline_) {
    const auto* transact = request->as<TransactRequest>();
    if (transact != nullptr && std::ranges::contains(transact->parts, queue, &TransactRequest::Part::queue))
      users.push_back(request);
  }
  for (const RequestPointer& request : users) end_wait(*request);
}

std::vector<RequestPointer> BlockedSenders::take_all() {
  std::vector<RequestPointer> all;
  for (auto& [id, queue] : queues_) {
    while (!queue.waiting.empty()) all.push_back(take(*queue.waiting.begin()->second));
  }
  return all;
}

void BlockedSenders::reset() {
  queues_.clear();
  woken_.clear();
}

bool BlockedSenders::has_waiting(QueueId queue) const {
  const auto found = queues_.find(queue);
  return found != queues_.end() && !found->second.waiting.empty();
}

}  // namespace peerq::node
