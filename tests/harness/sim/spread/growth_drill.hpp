#pragma once
// Spreads the queues of a simulated cluster while they are in use, and later gives them more shards (S86).
// Most stages last only milliseconds, so it aims faults and bursts of sends at the moments when they begin.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "harness/sim/spread/local_pipeliner.hpp"
#include "harness/sim/spread/shard_faults.hpp"

namespace peerq::test {

/// Violations go to the world. Its calls block.
class GrowthDrill {
 public:
  /// `number` is the process number of its sends.
  GrowthDrill(ClusterWorld& world, ShardWatch& watch, const ShardHolders& holders, ShardFaults& faults,
              std::deque<ClusterPipeliner>& pipeliners, std::uint32_t number);

  /// Perhaps asks for more shards, and then lets `pause` pass, or up to 2 s more if a seal is near.
  void run_for(Milliseconds pause);
  bool is_idle() const noexcept { return bursts_.is_idle(); }
  /// After the faults and the work have ended: empties the queue until it has reached the stage `complete`.
  void await_complete(const std::string& name);
  /// Checks the bursts against the queue, as the leader `peer` has it.
  void check(std::size_t peer);

 private:
  struct WatchedQueue {
    std::string name;
    /// As last seen.
    std::size_t generation = 0;
    SpreadStage stage = SpreadStage::complete;
    /// When a stage before `sealing` was last seen.
    std::int64_t unsealed_us = 0;
  };
  /// A time within which the old parts of a queue were sealed.
  struct Seal {
    std::string queue;
    std::int64_t from_us = 0;
    std::int64_t to_us = 0;
  };

  std::size_t draw_peer();
  void ask_for_shards(const std::string& name);
  bool is_seal_near() const;
  void poll();
  void note_new_generation(const engine::QueueConfig& queue);
  void send_across(SpreadStage stage);
  void strike(const engine::QueueConfig& queue);
  bool was_lease_held_across(const Seal& seal) const;

  ClusterWorld& world_;
  ShardWatch& watch_;
  const ShardHolders& holders_;
  ShardFaults& faults_;
  std::deque<ClusterPipeliner>& pipeliners_;
  LocalPipeliner bursts_;
  std::vector<WatchedQueue> queues_;
  std::vector<Seal> seals_;
};

}  // namespace peerq::test
