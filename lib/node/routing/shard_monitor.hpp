#pragma once
// Finds out which spread shards this peer cannot use, so that calls avoid them or fail promptly (S85).
//
// An outage begins with a symptom: forwarded calls find no leader, or most of the shard's voters are on peers
// to which this one has no connection. The monitor then keeps asking the shard's leader for its status, and
// the outage ends with the answer. A shard without a symptom is never asked.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "routing/router.hpp"

namespace peerq::routing {

/// In rising order of severity.
enum class ShardState : std::uint8_t {
  available,
  /// It may be electing a leader. Calls that have a choice prefer other shards.
  suspect,
  /// It has been silent for longer than an election takes. Calls that can do without it do not wait for it.
  unavailable,
  /// It is silent and has no reachable majority, although the root works. Calls that need it fail at once.
  down,
};

/// It is a part of its router. **Thread** any.
class ShardMonitor {
 public:
  /// Whether this peer has a connection to another one.
  using IsConnected = std::function<bool(PeerId)>;

  explicit ShardMonitor(Router& router) noexcept : router_(router) {}

  /// They share the ownership of the router.
  std::shared_ptr<ShardMonitor> shared_from_this() { return {router_.shared_from_this(), this}; }
  std::weak_ptr<ShardMonitor> weak_from_this() { return shared_from_this(); }

  /// For a peer of a cluster; call it before the root recovers. Without it, every shard is `available`.
  void enable(IsConnected is_connected) { is_connected_ = std::move(is_connected); }
  /// Call it after each change of the shard map.
  void poll();
  void close() noexcept { is_closed_ = true; }

  /// As of the last check. It calls no other component, so the caller may hold a lock.
  ShardState state_of(ShardId shard) const;
  /// Whether the shard is `down`, and no peer has returned and no recovery begun since the last check.
  bool is_down(ShardId shard) const;
  /// One bit for each part of the queue whose shard is not `available`.
  std::uint64_t suspect_parts(const engine::QueueConfig& queue) const;
  /// The error for a call that has left out the shard.
  Error error_for(ShardId shard) const;

 private:
  struct Outage {
    SteadyTime since;
    ShardState state = ShardState::available;
    bool is_probing = false;
    bool is_logged = false;
  };

  bool reaches_root() const;
  bool lacks_majority(const engine::ShardPlace& place) const;
  std::vector<PeerId> peers_to_skip(const engine::ShardPlace& place) const;
  void check_all();
  void check(const engine::ShardPlace& place, bool is_root_reachable);
  void probe(ShardId shard);
  void probed(ShardId shard, bool has_leader);

  Router& router_;
  IsConnected is_connected_;
  std::atomic<bool> is_scheduled_{false};
  std::atomic<bool> is_closed_{false};
  /// Spares the lock while `outages_` is empty.
  std::atomic<bool> has_outages_{false};

  mutable std::mutex mutex_;
  std::map<ShardId, Outage> outages_;
};

}  // namespace peerq::routing
