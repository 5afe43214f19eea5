#pragma once
// The faults of a simulated cluster with spread shards. Each seed selects about half of their kinds.

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "harness/sim/spread/shard_holders.hpp"

namespace peerq::test {

class ShardFaults {
 public:
  ShardFaults(ClusterWorld& world, ShardWatch& watch, ShardHolders& holders);
  ShardFaults(const ShardFaults&) = delete;
  ShardFaults& operator=(const ShardFaults&) = delete;

  /// Injects a fault or repairs some.
  void disturb();
  /// Within a few milliseconds, takes the peer out of service or lets its root fall behind.
  void strike_at(std::size_t peer);
  /// Ends all faults, and starts the peers that are down.
  void heal();

  /// The peers that run, have disk space and reach each other. Empty if another peer reaches only some of
  /// them, because it could then lead a majority without serving the rest.
  std::vector<std::size_t> spared_peers() const;
  std::uint64_t crashes() const noexcept { return crashes_; }

 private:
  enum class Kind : std::uint8_t {
    kill,
    power_cut,
    power_cut_of_all,
    close,
    pause,
    cut_off,
    partition,
    bad_links,
    slow_disks,
    full_disks,
    stale_root,    ///< The peer's root loses its Raft messages, while its replicas work on.
    silent_shard,  ///< One shard loses all its Raft messages.
    damaged_replica,
    lost_replica,
    lost_peer,
    new_peer,
    removed_peer,
    drained_peer,
    count
  };

  void strike(Kind kind, std::size_t peer);
  void crash(std::size_t peer, bool loses_power);
  void close(std::size_t peer);
  void pause(std::size_t peer);
  void cut(std::size_t one, std::size_t other);
  void heal_links();
  void partition();
  void silence_shard();
  void damage_replica(std::size_t peer);
  void lose_replica(std::size_t peer);
  void repair_disks(std::size_t peer);
  bool is_lost(std::size_t from, std::size_t to, const port::PeerEnvelope& word) const;
  SteadyTime draw_end();
  std::size_t draw_peer();

  ClusterWorld& world_;
  ShardWatch& watch_;
  ShardHolders& holders_;
  std::vector<Kind> kinds_;
  /// Until when the root of a peer, and a whole shard, lose their messages.
  std::map<std::size_t, SteadyTime> stale_until_;
  std::map<ShardId, SteadyTime> silent_until_;
  /// The cut links, in both directions.
  std::set<std::pair<std::size_t, std::size_t>> cuts_;
  std::set<std::size_t> full_peers_;
  std::uint64_t crashes_ = 0;
};

}  // namespace peerq::test
