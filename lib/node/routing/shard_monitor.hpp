#pragma once
// Finds out which spread shards this peer cannot use, so that calls avoid them or fail promptly (S85).
//
// An outage begins with a symptom: forwarded calls find no leader, or this peer has no connection to a
// majority of the shard's voters. The monitor then *probes* the shard, which means that it keeps asking the
// leader for the shard's status. The outage ends when a leader answers that it can reach a majority. A short
// outage, for which no warning has been logged yet, also ends as soon as its symptom disappears. A shard
// without an outage is never probed.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "node/routing/router.hpp"

namespace peerq::routing {

/// The state of a spread shard as this peer sees it, in rising order of severity.
enum class ShardState : std::uint8_t {
  available,
  /// The shard may be electing a leader. Calls that have a choice prefer other shards.
  suspect,
  /// The outage has lasted longer than an election takes. Calls that can do without the shard do not wait for
  /// it.
  unavailable,
  /// This peer cannot reach a majority of the shard's voters. This peer does reach the leader of the main
  /// store (the root), so it is not itself cut off. Calls that need the shard fail at once.
  down,
};

/// **Ownership** the router owns the monitor. **Thread** any.
class ShardMonitor {
 public:
  /// Returns whether this peer has a connection to the given peer.
  using IsConnected = std::function<bool(PeerId)>;

  explicit ShardMonitor(Router& router) noexcept : router_(router) {}

  /// Both functions return a pointer to this monitor that shares the ownership of the router.
  std::shared_ptr<ShardMonitor> shared_from_this() { return {router_.shared_from_this(), this}; }
  std::weak_ptr<ShardMonitor> weak_from_this() { return shared_from_this(); }

  /// Enables the monitor on a peer of a cluster. Call this before the root recovers. If the monitor is not
  /// enabled, every shard is `available`.
  void enable(IsConnected is_connected) { is_connected_ = std::move(is_connected); }
  /// Starts the periodic checks if the cluster has spread shards. Call this after each change of the shard
  /// map.
  void poll();
  void close() noexcept { is_closed_ = true; }

  /// Returns the shard's state as of the last check. This calls no other component, so the caller may hold a
  /// lock.
  ShardState state_of(ShardId shard) const;
  /// Returns whether the shard was `down` at the last check and still lacks a majority. The majority is
  /// tested again because, since that check, a peer may have reconnected or a recovery of the shard may have
  /// changed its voters.
  bool is_down(ShardId shard) const;
  /// Returns a mask with one bit set for each part of the queue whose shard is not `available`.
  std::uint64_t suspect_parts(const engine::QueueConfig& queue) const;
  /// Returns the error for a call that has skipped the shard because of its outage.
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
  /// Whether `outages_` has entries. Readers test this flag to avoid the lock while there is no outage.
  std::atomic<bool> has_outages_{false};

  mutable std::mutex mutex_;
  std::map<ShardId, Outage> outages_;
};

}  // namespace peerq::routing
