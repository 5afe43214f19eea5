#pragma once
// Finds out which peers are reachable and why one does not keep up, for the log and the cluster status.
//
// The leader's view travels with its heartbeats, so any peer answers at once. That costs about 130 bytes and
// an address per pair of peers. The tool could not dial every peer instead: a local owner has no login
// elsewhere, and a dead peer would make it wait.

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>

#include "cluster/cluster_members.hpp"
#include "cluster/link_monitor.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// Except for `own_problem`, it is only for the data shard. **Thread** the shard's strand.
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

  /// On the leader: fills in the view for its followers if one is due, and logs changes of their problems.
  void view_for_followers(port::ClusterView& view);
  /// On a follower: adds its own row, with its disk and its missing connections, if it has either.
  void view_for_leader(port::ClusterView& view) const;
  /// On a follower: keeps the view that the leader's report may carry.
  void take_view(const port::StatusReport& report);
  /// What this peer knows of the cluster, including what the leader has reported.
  port::ClusterView view() const;

  LinkMonitor links;

 private:
  /// What was last logged for a peer.
  struct Logged {
    port::PeerProblem problem = port::PeerProblem::none;
    SteadyTime quiet_until;
    bool is_disk_slow = false;
    bool is_disk_low = false;
  };
  /// When a follower last applied something, or had nothing to apply.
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
  /// As of the last check. Only the root's data shard has it.
  std::optional<port::DiskUsage> own_disk_;
  /// Since when the root has had no leader, and whether that has been logged.
  SteadyTime leaderless_since_ = SteadyTime::never();
  bool is_leaderless_logged_ = false;
  /// The leader's last view, which may be this peer's own, and when it was made or received.
  port::ClusterView leaders_view_;
  SteadyTime leaders_view_at_;
  /// How many views in a row have called this peer unreachable.
  std::uint64_t views_unreachable_ = 0;
};

/// The peer's row, or null.
const port::PeerView* row_of(const port::ClusterView& view, PeerId peer);

}  // namespace peerq::node
