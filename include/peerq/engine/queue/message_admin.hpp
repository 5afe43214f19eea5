#pragma once
// Kick (S67), early retry (S124) and cancel (S66, S98, S109).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The commands that change messages without a receipt.
template <Tables T>
class MessageAdmin {
 public:
  explicit MessageAdmin(ShardState<T>& state) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        deduplication_(state.deduplication),
        messages_(state.messages),
        holders_(state.holders),
        mover_(state.mover),
        lifecycle_(state.lifecycle) {}

  /// Makes parked messages ready.
  void kick(const Kick& command, Reply& reply) {
    if (command.ids.size() > limits::batch_max)
      return fail_batch_too_large(reply, limits::batch_max, "messages in a kick");
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (command.ids.empty()) return kick_front(*queue, command.max_messages, reply);
    reply.items.reserve(command.ids.size());
    for (const MessageId id : command.ids) reply.items.push_back(kick_one(*queue, id, reply));
  }

  void retry_now(const RetryNow& command, Reply& reply) {
    if (command.ids.size() > limits::batch_max)
      return fail_batch_too_large(reply, limits::batch_max, "messages in an early retry");
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    reply.items.reserve(command.ids.size());
    for (const MessageId id : command.ids) reply.items.push_back(retry_one(*queue, id, reply));
  }

  void cancel(const Cancel& command, Reply& reply) { cancel_all(command.queue, command.ids, false, reply); }
  void cancel(const CancelRunning& command, Reply& reply) {
    cancel_all(command.queue, command.ids, true, reply);
  }
  void cancel(const CancelByKey& command, Reply& reply) {
    if (Error error = command.check(); error != errc::ok) return fail(reply, std::move(error));
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (!holds_ids(queue->config.options)) {
      return fail(reply, errc::invalid_argument,
                  "the queue ignores unique keys, because its deduplication_mode is window");
    }
    const SendItem wanted{.payload = {}, .group_id = command.group_id, .unique_key = command.unique_key};
    auto holder = holders_.find(*queue, wanted, entry_.wall());
    if (!holder) return;
    messages_.cancel(*queue, holder->key, holder->row);
    reply.add_affected();
  }

 private:
  /// Returns the message as of the entry's timestamps, or nothing if it is not in the queue.
  std::optional<Found<MessageRow>> current_message(QueueContext& queue, MessageId id) {
    const auto sequence = messages_.locate(queue, id);
    if (!sequence) return std::nullopt;
    const MessageKey key{queue.id, *sequence};
    const auto row = lifecycle_.current(queue, key);
    if (!row) return std::nullopt;
    return Found<MessageRow>{key, *row};
  }

  /// A sender's delay ends before the first lease, so any later one is a retry delay. An imported message has
  /// only a receive count. In a FIFO queue the message is ready, and holds its group.
  bool waits_for_retry(const MessageRow& row) const noexcept {
    const bool waits = row.state == MessageState::delayed || row.state == MessageState::ready;
    return waits && row.due > entry_.wall() && (row.attempt != 0 || row.receive_count != 0);
  }

  /// Deletes messages by id; those in flight only if it `ends_leases`.
  void cancel_all(QueueId queue_id, std::span<const MessageId> ids, bool ends_leases, Reply& reply) {
    if (ids.empty()) return fail(reply, errc::invalid_argument, "a cancel needs at least one message");
    if (ids.size() > limits::batch_max)
      return fail_batch_too_large(reply, limits::batch_max, "messages in a cancel");
    QueueContext* queue = queues_.use(queue_id, reply);
    if (queue == nullptr) return;
    reply.items.reserve(ids.size());
    for (const MessageId id : ids) reply.items.push_back(cancel_one(*queue, id, ends_leases));
  }

  /// Succeeds without a change if the message is ready or delayed.
  ItemReply kick_one(QueueContext& queue, MessageId id, Reply& whole) {
    ItemReply reply{.id = id};
    auto message = current_message(queue, id);
    if (!message) {
      reply.code = errc::message_not_found;
    } else if (message->row.state == MessageState::in_flight) {
      reply.code = errc::lease_held;
    } else if (message->row.state == MessageState::parked) {
      unpark(queue, message->key, message->row);
      whole.add_affected();
    }
    return reply;
  }

  /// Succeeds without a change if the message has no retry delay.
  ItemReply retry_one(QueueContext& queue, MessageId id, Reply& whole) {
    auto message = current_message(queue, id);
    if (!message) return {.code = errc::message_not_found, .id = id};
    if (!waits_for_retry(message->row)) return {.id = id};
    // In a FIFO queue, taking the message out also ends its hold on the group (S46).
    messages_.take_out(queue, message->key, message->row);
    message->row.due = entry_.wall();
    messages_.enter_ready(queue, message->key, message->row);
    whole.add_affected();
    return {.id = id};
  }

  /// Kicks from the front of the queue: higher lanes first, then by sequence.
  void kick_front(QueueContext& queue, std::uint32_t max_messages, Reply& reply) {
    std::size_t reads = std::min<std::size_t>(max_messages, limits::batch_max);
    for (std::uint8_t number = limits::lane_count; number-- > 0;) {
      LaneContext& lane = queue.lanes[number];
      const MessageKey from{queue.id, Sequence::make(number, lane.row.horizon)};
      const MessageKey end{queue.id, Sequence::make(number + 1, 0)};
      while (queue.has_lane(number) && reads > 0) {
        const auto found = lane.parked.first(tables_, from, end);
        if (!found) break;
        --reads;
        MessageRow row = require_message(tables_, found->key);
        if (row.state != MessageState::parked)
          throw_corrupt("a parked message is in another state", found->key);
        if (!lifecycle_.catch_up(queue, found->key, row)) continue;
        unpark(queue, found->key, row);
        reply.add_affected();
      }
    }
  }

  /// Also ends a retry delay during which the message was rejected.
  void unpark(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    messages_.take_out(queue, key, row);
    row.receive_count = 0;
    row.expired_leases = 0;
    row.due = std::min(row.due, entry_.wall());
    messages_.enter_ready(queue, key, row);
    mover_.pass_on(queue, key);
  }

  ItemReply cancel_one(QueueContext& queue, MessageId id, bool ends_leases) {
    ItemReply reply{.id = id};
    auto message = current_message(queue, id);
    if (!message) {
      reply.already_gone = true;
    } else if (message->row.state == MessageState::in_flight && !ends_leases) {
      reply.code = errc::lease_held;
    } else {
      if (message->row.has_deduplication) deduplication_.forget_id_of(queue, message->key);
      messages_.cancel(queue, message->key, message->row);
    }
    return reply;
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Deduplication<T>& deduplication_;
  Messages<T>& messages_;
  Holders<T>& holders_;
  Mover<T>& mover_;
  Lifecycle<T>& lifecycle_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
