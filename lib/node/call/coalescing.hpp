#pragma once
// When a batch gives each of its messages the result that a send of its own would have had (S120). A client
// applies these rules to the options that its handle knows, and the server applies them to the current ones.

#include <cstddef>
#include <cstdint>

#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

enum class Coalescing : std::uint8_t {
  never,
  /// For a queue with several parts. The messages have no keys, and are so few that they all go to one part.
  /// Otherwise each would wait for the parts of the others.
  undivided,
  freely,
};

/// Each part has only a share of these limits, so the sends must be divided evenly at all times (S84).
inline bool has_divided_limits(const QueueOptions& options) noexcept {
  return options.max_messages || options.max_bytes || options.max_in_flight != 0 ||
         options.rate.per_second_thousandths != 0;
}

/// A queue that can be full treats a batch as a unit in three cases: a blocked batch waits until all of it
/// fits (S15), a FIFO group fails together (S14), and an undivided batch must fit one part's share (S84).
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

/// Whether a message may be coalesced with others in a queue that has this rule and this size limit.
inline bool may_coalesce(const engine::SendItem& item, Coalescing rule,
                         std::uint64_t max_message_size) noexcept {
  if (rule == Coalescing::never || item.counted_bytes > max_message_size || item.sqs_rules) return false;
  return rule == Coalescing::freely || !has_any_key(item);
}

}  // namespace peerq::node
