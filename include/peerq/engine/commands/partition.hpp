#pragma once
// Assigns a message to a partition of its queue (S80).
//
// The partition is computed at admission. It promises the same in every queue, although only a spread queue
// stores its partitions apart.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>

#include "peerq/base/bytes.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/queue/retry.hpp"

namespace peerq::engine {
inline namespace v1 {

/// FNV-1a followed by `mix`. It must never change or differ between platforms, because later versions find
/// stored messages by it.
constexpr std::uint64_t partition_hash(Bytes key) noexcept {
  std::uint64_t hash = 0xcbf29ce484222325ULL;
  for (const std::byte byte : key) {
    hash ^= std::to_integer<std::uint64_t>(byte);
    hash *= 0x100000001b3ULL;
  }
  return mix(hash);
}

/// The group id, or else the id that the queue compares. It is empty if the message has neither. A topic
/// always uses a unique key, because a subscriber may.
inline Bytes key_of(const QueueConfig& queue, const SendItem& item) noexcept {
  if (!item.group_id.empty()) return item.group_id;
  if (queue.topic.is_topic && !item.unique_key.empty()) return item.unique_key;
  return compared_id(queue.options, item);
}

/// Returns nothing if the message has no key and may go to any partition.
inline std::optional<std::uint32_t> partition_of(const QueueConfig& queue, const SendItem& item) noexcept {
  const Bytes key = key_of(queue, item);
  if (key.empty()) return std::nullopt;
  return static_cast<std::uint32_t>(partition_hash(key) % queue.options.partitions);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
