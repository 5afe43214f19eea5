#pragma once
// Decides when separate sends may be coalesced into one batch. Coalescing is allowed only if each message
// gets the same result as it would have got from its own send (S120). A client applies these rules to its
// cached copy of the queue's options, and the server applies them again to the current options.

#include <cstddef>
#include <cstdint>

#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

enum class Coalescing : std::uint8_t {
  never,
  /// The rule for a queue with several parts. Sends may be coalesced only if the whole batch goes to one
  /// part, because otherwise each send would have to wait for all the parts that the batch uses. The batch
  /// must therefore be small, and its messages must have no key that selects a part (`has_any_key`).
  undivided,
  freely,
};

/// Returns whether the queue has a limit that is divided among its parts. Each part enforces only its share
/// of such a limit, so the sends must be distributed evenly over the parts at all times (S84).
inline bool has_divided_limits(const QueueOptions& options) noexcept {
  return options.max_messages || options.max_bytes || options.max_in_flight != 0 ||
         options.rate.per_second_thousandths != 0;
}

/// Returns the rule for coalescing sends to this queue.
///
/// If a queue can be full, coalescing would change the results of the sends in three cases:
/// - The queue blocks senders. A batch then waits until all its messages fit, even if some already do (S15).
/// - The queue is a FIFO queue. Messages of the same group then fail together if they share a batch (S14).
/// - The queue has several parts. The whole batch must then fit into one part's share of the limits (S84).
inline Coalescing coalescing_of(const engine::QueueConfig& queue) noexcept {
  const QueueOptions& options = queue.options;
  const bool is_limited = options.max_messages || options.max_bytes;
  const bool may_be_full = is_limited || queue.topic.is_topic;
  if (is_limited && options.overflow == Overflow::block) return Coalescing::never;
  if (may_be_full && options.type == QueueType::fifo) return Coalescing::never;
  const bool has_parts =
      queue.spreading.is_used() || (options.placement == QueuePlacement::spread && options.partitions > 1);
  if (!has_parts) return Coalescing::freely;
  if (queue.topic.is_topic || has_divided_limits(options)) return Coalescing::never;
  return options.content_based_deduplication ? Coalescing::never : Coalescing::undivided;
}

inline bool has_any_key(const engine::SendItem& item) noexcept {
  return !item.group_id.empty() || !item.deduplication_id.empty() || !item.unique_key.empty();
}

/// Returns whether a message may be coalesced with others, given its queue's rule and size limit.
inline bool may_coalesce(const engine::SendItem& item, Coalescing rule,
                         std::uint64_t max_message_size) noexcept {
  if (rule == Coalescing::never || item.counted_bytes > max_message_size || item.sqs_rules) return false;
  return rule == Coalescing::freely || !has_any_key(item);
}

}  // namespace peerq::node
