#pragma once
// Which partition of its queue a message is of (S80).

#include <cstdint>
#include <optional>

#include "peerq/base/bytes.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/queue/retry.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The same for ever and on every platform: a later version finds messages by it. FNV-1a, its bits mixed.
constexpr std::uint64_t partition_hash(Bytes key) noexcept {
  std::uint64_t hash = 0xcbf29ce484222325ULL;
  for (const std::byte byte : key) {
    hash ^= std::to_integer<std::uint64_t>(byte);
    hash *= 0x100000001b3ULL;
  }
  return mix(hash);
}

/// By group id, else by deduplication id; a message that has neither is of any.
constexpr std::optional<std::uint32_t> partition_of(const SendItem& item, std::uint32_t partitions) noexcept {
  const Bytes key = item.group_id.empty() ? item.deduplication_id : item.group_id;
  if (key.empty()) return std::nullopt;
  return static_cast<std::uint32_t>(partition_hash(key) % partitions);
}

}  // namespace v1
}  // namespace peerq::engine
