#pragma once
// Single faults in an otherwise healthy cluster, from which it has to recover within a bound.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_members.hpp"
#include "harness/sim/cluster_pipeliner.hpp"
#include "harness/sim/cluster_watch.hpp"

namespace peerq::test {

/// Each drill needs all members running and connected, and leaves them so.
class ClusterDrills {
 public:
  /// The queue that holds what a follower has missed.
  static constexpr const char* backlog = "backlog";

  ClusterDrills(ClusterWorld& world, ClusterWatch& watch, const ClusterMembers& members,
                std::deque<ClusterPipeliner>& pipeliners)
      : world_(world), watch_(watch), members_(members), pipeliners_(pipeliners) {}

  /// A follower misses some MiB and returns on a slow link. It must catch up within twice the time and bytes
  /// that the link needs for them. Does nothing the second time, because it is expensive.
  void catch_up_slowly();
  /// The leader is frozen, or cut from the other peers but not from its clients. Those must go on within 3 s
  /// after another peer has begun to serve.
  void fail_over(bool freezes);

 private:
  std::optional<std::size_t> settled_leader();
  bool fill_backlog(std::size_t leader, std::uint64_t bytes);
  bool await_pipeliners(Milliseconds within);

  ClusterWorld& world_;
  ClusterWatch& watch_;
  const ClusterMembers& members_;
  std::deque<ClusterPipeliner>& pipeliners_;
  bool has_caught_up_ = false;
};

}  // namespace peerq::test
