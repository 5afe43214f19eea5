#pragma once
// A cluster of three peers: this process, and two that it starts.

#include <array>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "benchmarks/support/child.hpp"
#include "benchmarks/support/log_counters.hpp"
#include "benchmarks/support/scratch.hpp"
#include "peerq/node.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::bench {

/// Peers have numbers, 0 is this process. **Errors** the members throw CannotMeasure, BadResult.
class ClusterMembers {
 public:
  explicit ClusterMembers(const std::filesystem::path& parent);

  Node& node() noexcept { return *node_; }
  const Queue& queue() const noexcept { return *queue_; }
  /// Of this process's log.
  LogCounters& log() noexcept { return *log_; }

  /// Returns when this peer leads, and has all that the others have.
  void let_lead(std::size_t peer);
  /// As `kill -9` does. Not this one.
  void kill(std::size_t peer) { others_.at(peer - 1).reset(); }
  void start(std::size_t peer);
  /// Kills the other two, and closes this one.
  void stop_all();
  void start_all();
  /// Makes another peer the leader, kills it while this process makes single sends, and starts it again.
  /// Returns the longest time without an acknowledgement.
  double gap_after_kill_ms(std::size_t victim);

 private:
  ScratchFolder folder_;
  test::LocalPeers peers_;
  std::shared_ptr<LogCounters> log_ = std::make_shared<LogCounters>();
  std::array<std::unique_ptr<ProgramBeside>, 2> others_;
  std::optional<Node> node_;
  std::optional<Queue> queue_;
};

/// The other processes: FOLDER PEER. Does not return.
int run_cluster_member(const std::vector<std::string>& arguments);

}  // namespace peerq::bench
