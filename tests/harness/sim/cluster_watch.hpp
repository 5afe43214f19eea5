#pragma once
// Looks at the peers of a simulated cluster past their API. After every event: who leads, and what is decided
// on (I13). Many times a second: whether equal entries make equal states (I12), also of one that was
// recovered (I11), and where each message is (I8). It also notes what the life has met.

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

  /// Looks from now on, as long as the scheduler runs.
  void begin();
  void look();

  /// Starts a peer's process, and compares what it goes on with to what was on its disk (I11).
  void start(std::size_t peer);
  /// A peer's process is about to die.
  void note_death(std::size_t peer);
  /// A peer that was away is about to hear the others again.
  void note_return(std::size_t peer);

  /// When the life is over: what can only be said then.
  void check_places();
  void note_leases();

  ClusterConsensus& consensus() noexcept { return consensus_; }
  const ClusterLog& log() const noexcept { return log_; }

 private:
  /// The log of a peer ended with what was never decided on.
  struct StaleTail {
    LogIndex last;
    /// That it had got by then.
    std::uint64_t states = 0;
  };
  /// In time of the history.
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
  /// By shard and what was applied; and who had it first.
  std::map<std::pair<ShardId, LogIndex>, std::pair<StateDigest, std::size_t>> digests_;
  std::map<std::size_t, StaleTail> tails_;
  std::optional<std::int64_t> without_leader_since_us_;
  std::vector<Interval> without_leader_;
  /// Of messages that were dead-lettered, when their places were looked at last.
  std::uint64_t dead_letters_ = 0;
  LogIndex places_at_;
  std::uint32_t dumps_ = 0;
  history::History places_;
};

}  // namespace peerq::test
