#pragma once
// The counterpart of `ClusterPipeliner` for callers in a peer's own process, whose sends have no session.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "harness/sim/cluster_pipeliner.hpp"

namespace peerq::test {

/// Sends bursts to `ClusterPipeliner::target` without waiting for answers. Each burst has a group of its own,
/// and must be stored in call order (S61).
class LocalPipeliner {
 public:
  LocalPipeliner(ClusterWorld& world, std::uint32_t number) : world_(world), number_(number) {}

  /// Begins a burst if the peer is running. Its first sends are far less than a commit apart, and it ends
  /// after about an election, or with the peer's process.
  void begin_burst(std::size_t peer);
  bool is_idle() const noexcept { return open_ == 0; }
  /// Compares the answers with the queue, as the leader `peer` has it.
  void check(std::size_t peer);

 private:
  struct Burst {
    std::uint64_t number = 0;
    std::size_t peer = 0;
    std::weak_ptr<detail::NodeState> process;
    Milliseconds timeout{0};
    bool has_deduplication_ids = false;
    std::vector<history::Outcome> outcomes = {};
  };

  void send_next(Burst& burst, Microseconds gap);

  ClusterWorld& world_;
  const std::uint32_t number_;
  std::deque<Burst> bursts_;
  /// The bursts that are still sending, and the sends without an answer.
  std::size_t open_ = 0;
};

}  // namespace peerq::test
