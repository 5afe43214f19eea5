#pragma once
// Finds out which peers are reachable, and why a peer does not keep up. The results appear in log messages
// and in the cluster status.
//
// The leader sends its view of the cluster with its heartbeats, so any peer can answer a status request at
// once. The view goes to every follower, and has one row for each peer. A row takes about 130 bytes plus the
// peer's address.
//
// The alternative, in which the command-line tool asks every peer, would not work. A user who opens a peer's
// local directory has no login on the other peers, and a dead peer would make the tool wait.

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>

#include "node/cluster/cluster_members.hpp"
#include "node/cluster/link_monitor.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Any shard may call `own_problem`, but only the data shard may call the other methods. **Thread** the
/// shard's strand.
class PeerHealth {
 public:
  PeerHealth(ShardRunner& shard, const ClusterMembers& members) noexcept
      : links(shard.services.context, shard.replica),
        services_(shard.services),
        view_(shard.view),
        data_(shard.replica),
        members_(members) {}

  /// Measures this peer's disk and connections, and logs the changes of its own health.
  void poll();
  port::PeerProblem own_problem() const;

  /// Fills in `view` for the followers if a new view is due, and logs changes of their problems. Only the
  /// leader calls this.
  void view_for_followers(port::ClusterView& view);
  /// Adds this follower's row to `view`, if the follower has disk usage or missing connections to report.
  void view_for_leader(port::ClusterView& view) const;
  /// Keeps the leader's view of the cluster, if the report carries one. Only a follower calls this.
  void take_view(const port::StatusReport& report);
  /// Returns what this peer knows of the cluster, including what the leader has reported.
  port::ClusterView view() const;

  LinkMonitor links;

 private:
  /// The state of a peer as it was last logged.
  struct Logged {
    port::PeerProblem problem = port::PeerProblem::none;
    SteadyTime quiet_until;
    bool is_disk_slow = false;
    bool is_disk_low = false;
  };
  /// A follower's applied index, and the last time at which the follower applied an entry or had none to
  /// apply.
  struct Progress {
    LogIndex applied;
    SteadyTime at;
  };

  void measure_own_disk();
  void list_members(port::ClusterView& view) const;
  port::PeerView describe(const port::Server& server) const;
  void complete_without_leader(port::ClusterView& view) const;
  port::Reachability reachability_of(PeerId peer, bool expects_messages) const;
  port::PeerProblem reported_by(PeerId peer) const;
  port::PeerProblem problem_of(PeerId peer) const;
  void track_progress(const port::PeerView& peer);
  void log_change(PeerId peer, port::PeerProblem problem);
  void log_disk(PeerId peer, bool is_slow, bool is_low);
  void log_leader();
  void check_redundancy();
  void log(LogLevel level, PeerId peer, std::string_view text) const;

  const ShardServices& services_;
  NodeView& view_;
  const Replica& data_;
  const ClusterMembers& members_;
  std::map<PeerId, Logged> logged_;
  std::map<PeerId, Progress> progress_;
  /// The term in which `progress_` was collected.
  Term term_;
  SteadyTime measure_disk_at_;
  SteadyTime check_at_;
  /// The usage of this peer's disk at the last check. Only the data shard of the main store measures it.
  std::optional<port::DiskUsage> own_disk_;
  /// The time since which the main store has had no leader, and whether the lack of a leader has been logged.
  SteadyTime leaderless_since_ = SteadyTime::never();
  bool is_leaderless_logged_ = false;
  /// The checks that this peer has made as the leader since the cluster last tolerated a failure.
  std::uint32_t checks_without_spare_ = 0;
  /// The leader's last view, and the time at which it was made or received. The leader may be this peer.
  port::ClusterView leaders_view_;
  SteadyTime leaders_view_at_;
  /// The number of consecutive views from the leader that have marked this peer as unreachable.
  std::uint64_t views_unreachable_ = 0;
};

/// Returns the peer's row in `view`, or null if there is none.
const port::PeerView* row_of(const port::ClusterView& view, PeerId peer);

}  // namespace peerq::node
