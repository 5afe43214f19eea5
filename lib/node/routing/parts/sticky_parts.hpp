#pragma once
// Keeps a peer's small sends without a key on one part of a queue for a while, so that they share commits
// (S84). The parts take turns by bytes. A part whose shard this peer leads saves a round trip, and keeps the
// turn for as long as that shard is neither busy nor large.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>

#include "routing/parts/parts.hpp"

namespace peerq::routing {

/// It is a part of its router. **Thread** any.
class StickyParts {
 public:
  static constexpr std::size_t turn_bytes = std::size_t{64} << 10;

  explicit StickyParts(Router& router) noexcept : router_(router) {}

  /// A client repeats a steered send at another peer, which must then choose the same part. `all_peers_steer`
  /// tells whether every peer would. Call it before the first request.
  void enable_in_cluster(std::function<bool()> all_peers_steer) {
    all_peers_steer_ = std::move(all_peers_steer);
  }

  /// Counts the send, and returns the parts that it and the next ones should pass over; 0 if any will do.
  engine::PartSet others(const engine::QueueConfig& queue, std::size_t generation,
                         const node::SendRequest& send);

 private:
  struct Turn {
    /// None if sends are not steered in this turn.
    std::optional<std::size_t> part;
    std::size_t bytes_left = 0;
    /// The part that had the last turn of the rotation.
    std::size_t rotation = 0;
  };

  void begin_turn(Turn& turn, const engine::QueueConfig& queue, engine::PartSet usable);

  Router& router_;
  std::function<bool()> all_peers_steer_;
  std::mutex mutex_;
  std::map<QueueId, Turn> turns_;
};

}  // namespace peerq::routing
