#pragma once
// Giving an existing queue shards of its own, or more of them, while it is in use (S86).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string>
#include <string_view>

namespace peerq {

struct SpreadOptions {
  /// The number of shards that are to take the queue's messages; 0 = as many as `ShardOptions` allows.
  std::uint32_t shards = 0;
  /// Changes the queue's `deduplication_scope` to `group`. A FIFO queue needs that for more than one shard.
  /// It works only while the queue is on one shard.
  bool deduplicate_by_group = false;
};

/// The stages, in order. The queue works in all of them, and the first three take a few seconds. `draining`
/// ends when no group waits for an old part, and each old part is within its new limits or, if it takes no
/// more messages, has none ready or in flight. The values are stored on disk.
enum class SpreadStage : std::uint8_t {
  creating = 0,    ///< The new parts are being created.
  announcing = 1,  ///< The peers learn of them.
  sealing = 2,     ///< The old parts begin to forward the sends that belong to the new ones.
  forwarding = 3,  ///< Sends pass through the old parts until their deduplication ids have expired.
  draining = 4,    ///< Sends go straight to the new parts, and consumers have yet to empty the old ones.
  complete = 5
};

constexpr std::string_view name_of(SpreadStage stage) noexcept {
  switch (stage) {
    case SpreadStage::creating: return "creating";
    case SpreadStage::announcing: return "announcing";
    case SpreadStage::sealing: return "sealing";
    case SpreadStage::forwarding: return "forwarding";
    case SpreadStage::draining: return "draining";
    case SpreadStage::complete: break;
  }
  return "complete";
}

/// How far the last `QueueService::spread_queue` of a queue has got.
struct SpreadStatus {
  std::string queue = {};
  SpreadStage stage = SpreadStage::complete;
  /// The number of shards that take its messages in the end.
  std::uint32_t shards = 0;
  /// The messages that have yet to leave the old parts. This and the next figure are counted from the stage
  /// `forwarding` on, and are a few seconds old at most.
  std::uint64_t messages_left = 0;
  /// The groups whose new messages wait, because an old part has earlier ones or has paused the group.
  std::uint64_t groups_left = 0;

  friend bool operator==(const SpreadStatus&, const SpreadStatus&) = default;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
