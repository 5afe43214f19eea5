#pragma once
// A message without a key (a group or deduplication id) may go to any part of a queue. This class *steers*
// all of a peer's small sends of such messages to the same part for a while, so that they share commits
// (S84). The parts take turns, and a turn lasts for `turn_bytes` of sends. If this peer leads the shard of a
// part, sending to that part saves a round trip. Such a part therefore keeps the turn until its shard is busy
// or stores much data.

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>

#include "node/routing/parts/parts.hpp"

namespace peerq::routing {

/// **Ownership** the router owns this object. **Thread** any.
class StickyParts {
 public:
  static constexpr std::size_t turn_bytes = std::size_t{64} << 10;

  explicit StickyParts(Router& router) noexcept : router_(router) {}

  /// Counts the send's bytes against the current turn. Returns the parts that this send and the next ones
  /// should skip, or 0 if they may go to any part.
  engine::PartSet others(const engine::QueueConfig& queue, std::size_t generation,
                         const node::SendRequest& send);

 private:
  struct Turn {
    /// The part that has the turn. It is empty if sends are not steered during this turn.
    std::optional<std::size_t> part;
    std::size_t bytes_left = 0;
    /// The part that the round-robin rotation chose last. The rotation does not advance when a part gets the
    /// turn because this peer leads its shard.
    std::size_t rotation = 0;
  };

  void begin_turn(Turn& turn, const engine::QueueConfig& queue, engine::PartSet usable);

  Router& router_;
  std::mutex mutex_;
  std::map<QueueId, Turn> turns_;
};

}  // namespace peerq::routing
