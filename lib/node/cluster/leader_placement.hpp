#pragma once
// Decides which peer should lead, and transfers leadership to that peer. One peer leads both replicated
// shards of the main store, because queues can be neither created nor found while the catalog and the data
// shard have different leaders.
//
// Leadership is never transferred to a peer that would decline to campaign, such as one with a stopped shard.
// Such a transfer would fail, and each attempt would pause sends for an election timeout.

#include <chrono>
#include <cstdint>
#include <vector>

#include "node/cluster/cluster_members.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// The main store has one instance. Each replica of a spread shard has its own instance, which uses neither
/// `leave_if_stopped` nor `align`, and gets no transfer requests from users. **Thread** the strand of the
/// `ShardRunner`, which in the main store is the catalog's strand.
class LeaderPlacement {
 public:
  /// The peers that may be chosen as the next leader. `better_off` and `better_connected` are subsets of
  /// `desired`.
  enum class Candidates : std::uint8_t {
    better_off,  ///< Desired voters whose disk does not have the problem that this peer's disk has.
    /// Desired voters that have disk space, and are connected to every member that this peer is connected to
    /// and to at least one more.
    better_connected,
    desired,  ///< Voters that are not drained, not joining, and not about to lose their vote.
    any
  };

  LeaderPlacement(ShardRunner& catalog, const ClusterMembers& members) noexcept
      : context_(catalog.services.context), catalog_(catalog), view_(catalog.view), members_(members) {}

  /// Returns the best next leader, or 0 if there is no candidate. It prefers a peer that is up to date and
  /// has the longest log.
  PeerId find_target(Candidates candidates) const;
  /// Transfers the leadership of every shard that this peer leads. Transfers nothing if the target is behind
  /// in any of those shards.
  void transfer_to(PeerId target);

  // The leader calls the following methods with each heartbeat.

  /// Call this when one of this peer's two replicated shards has stopped. It transfers the leadership of the
  /// shard that still runs.
  void leave_if_stopped();
  /// If different peers lead the catalog and the data shard, transfers one shard so that a single peer leads
  /// both.
  void align();
  /// Transfers leadership if this peer is drained, or if its disk is full, nearly full, stalled or slow. The
  /// leader of the main store also transfers leadership if it cannot reach a member that another peer
  /// reaches.
  void leave_if_unfit();
  /// Whether the disk of the report's sender is so much worse than this peer's disk that the sender should
  /// not become the leader.
  bool is_worse_off(const port::StatusReport& other) const;

  /// Starts a transfer that a user has asked for. **Errors** the request can end with invalid_argument or
  /// timeout.
  void request_transfer(const RequestPointer& request, PeerId target);
  /// Tries the oldest requested transfer again. Returns false if no transfer is requested.
  bool retry_transfer();
  /// Finishes the requests whose transfer has succeeded, was cancelled or has timed out.
  void poll_transfers();
  void end_transfers();

 private:
  struct Transfer {
    RequestPointer request;
    PeerId target;
  };

  bool may_lead(ShardId shard, PeerId peer) const;
  bool can_take_over(ShardId shard, PeerId peer) const;
  bool is_better_off(PeerId peer, const port::StatusReport& other) const;
  bool is_better_connected(PeerId peer, const port::StatusReport& other) const;
  bool is_faster(PeerId peer, const port::StatusReport& other, Milliseconds own_write) const;
  bool has_fewer_links(PeerId peer, const port::StatusReport& other) const;
  bool is_connected(PeerId member) const;
  bool misses(PeerId member) const;
  bool should_leave_before_full() const;
  void leave_if_cut_off();
  Error check_target(PeerId target) const;

  Context& context_;
  ShardRunner& catalog_;
  const NodeView& view_;
  const ClusterMembers& members_;
  std::vector<Transfer> transfers_;
  /// The earliest times at which `align` and `leave_if_unfit` may attempt their next transfers.
  SteadyTime align_at_;
  SteadyTime leave_at_;
  /// True if this peer's disk was low or nearly full at the last attempt of `leave_if_unfit`.
  bool lacked_room_ = false;
  /// The time since which another peer has been better connected than this leader; `never` if no peer is.
  SteadyTime cut_off_since_ = SteadyTime::never();
};

/// How long a peer may be unreachable before a change that waits for it is reported or refused.
inline constexpr auto member_patience = std::chrono::seconds(5);

}  // namespace peerq::node
