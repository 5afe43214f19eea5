#pragma once
// Inspects the peers of a simulated cluster, bypassing their API. After every event it checks leadership and
// commits (I13). Many times a second it checks that equal entries produce equal states (I12), also after
// recovery (I11), and where each message is (I8). It also counts the situations that the run reaches.

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_consensus.hpp"
#include "harness/sim/cluster_log.hpp"

namespace peerq::test {

class ClusterWatch {
 public:
  ClusterWatch(ClusterWorld& world, std::size_t voters)
      : world_(world), consensus_(world, voters), log_(world) {}
  ClusterWatch(const ClusterWatch&) = delete;
  ClusterWatch& operator=(const ClusterWatch&) = delete;

  /// Watches from now on, as long as the scheduler runs.
  void begin();
  void look();

  /// Starts a peer's process and compares its recovered log with what was on its disk (I11).
  void start(std::size_t peer);
  /// A peer's process is about to die.
  void note_death(std::size_t peer);
  /// A peer that was down or partitioned is about to reconnect.
  void note_return(std::size_t peer);

  /// Call these at the end of the run.
  void check_places();
  void note_leases();

  ClusterConsensus& consensus() noexcept { return consensus_; }
  const ClusterLog& log() const noexcept { return log_; }

 private:
  /// A peer's log ended with entries that were never committed.
  struct StaleTail {
    LogIndex last;
    /// The number of snapshots that the peer had received by then.
    std::uint64_t states = 0;
  };
  /// In the time base of the history.
  struct Interval {
    std::int64_t from_us = 0;
    std::int64_t to_us = 0;
  };

  void look_again();
  void compare(std::size_t peer, port::Store& store);
  void note_leader();
  void follow_tails();
  void note_places();
  std::uint64_t states_of(std::size_t peer) const;
  bool has_open_entries(std::size_t peer) const;

  ClusterWorld& world_;
  ClusterConsensus consensus_;
  ClusterLog log_;
  std::set<std::size_t> started_;
  /// By shard and applied index: the digest, and the first peer that had it.
  std::map<std::pair<ShardId, LogIndex>, std::pair<StateDigest, std::size_t>> digests_;
  std::map<std::size_t, StaleTail> tails_;
  std::optional<std::int64_t> without_leader_since_us_;
  std::vector<Interval> without_leader_;
  /// The dead-letter count when message locations were last recorded.
  std::uint64_t dead_letters_ = 0;
  LogIndex places_at_;
  std::uint32_t dumps_ = 0;
  history::History places_;
};

}  // namespace peerq::test
