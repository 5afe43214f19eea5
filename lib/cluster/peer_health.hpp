#pragma once
// Finds out which peers are reachable and why one does not keep up, for the log and the cluster status.

#include <map>
#include <optional>
#include <string>

#include "node/core.hpp"

namespace peerq::node {

/// Exists only in a cluster. **Thread** the core.
class Core::Health {
 public:
  explicit Health(Core& core) noexcept : core_(core) {}

  /// At the end of each step: logs a change of this peer's own problem.
  void poll();
  port::PeerProblem own_problem() const;
  /// A snapshot could not be stored for lack of space.
  void snapshot_found_no_space() { no_space_at_ = core_.now_; }

  /// On the leader: adds reachability and problems to the view for its followers, and logs changes.
  void assess_followers(port::ClusterView& view);
  /// On a follower: keeps the view that the leader's report may carry.
  void take_view(Shard& shard, const port::Standing& report);
  /// If the leader's report shows that entries were lost here, stops the shard for a rebuild.
  bool detect_old_copy(Shard& shard, const port::Standing& report);
  /// A stopped shard takes no part in Raft, but still tells the leader why.
  void answer_while_stopped(Shard& shard, PeerId from, const port::Standing& report);

  /// Adds reachability, problems and what the leader has reported to this peer's own view.
  void complete(port::ClusterView& view) const;

 private:
  /// The problem that was last logged for a peer.
  struct Logged {
    port::PeerProblem problem = port::PeerProblem::none;
    SteadyTime quiet_until;
  };
  /// When a follower last applied something, or had nothing to apply.
  struct Progress {
    LogIndex applied;
    SteadyTime at;
  };

  port::Reachability reachability_of(PeerId peer, bool expects_messages) const;
  port::PeerProblem reported_by(PeerId peer) const;
  port::PeerProblem problem_of(PeerId peer) const;
  void track_progress(const port::PeerView& peer);
  void complete_alone(port::ClusterView& view) const;
  void rebuild_beyond(Shard& shard, LogIndex index, const std::string& evidence);
  void log_change(PeerId peer, port::PeerProblem problem);

  Core& core_;
  std::map<PeerId, Logged> logged_;
  std::map<PeerId, Progress> progress_;
  /// The term in which `progress_` was collected.
  Term term_;
  std::optional<SteadyTime> no_space_at_;
  SteadyTime measure_disk_at_;
  /// How many views in a row have called this peer unreachable.
  std::uint64_t views_unreachable_ = 0;
};

}  // namespace peerq::node
