#pragma once
// Decides which peer should lead, and transfers leadership to it. One peer leads all replicated shards,
// because queues can be neither created nor found while two peers lead.
//
// Leadership is never transferred to a peer that would decline, because each attempt would pause sends for an
// election timeout.

#include <chrono>
#include <cstdint>
#include <vector>

#include "cluster/cluster_members.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// A spread shard has its own, and does not use `leave_if_stopped`, `align` or requested transfers.
/// **Thread** the strand of the runner, which in a root is the catalog's.
class LeaderPlacement {
 public:
  /// The peers that may be chosen as the next leader.
  enum class Candidates : std::uint8_t {
    better_off,        ///< Desired voters that do not have the trouble that this peer has with its disk.
    better_connected,  ///< Desired voters with space that reach all members that this peer does, and more.
    desired,           ///< Voters that are not drained, joining or leaving.
    any
  };

  LeaderPlacement(ShardRunner& catalog, const ClusterMembers& members) noexcept
      : context_(catalog.services.context), catalog_(catalog), view_(catalog.view), members_(members) {}

  /// The best next leader: one that is up to date, with the most of the data; 0 = none.
  PeerId find_target(Candidates candidates) const;
  /// Transfers every shard that this peer leads, or none if the target is behind on one.
  void transfer_to(PeerId target);

  // With each heartbeat.

  /// A peer with a stopped shard gives away the other one.
  void leave_if_stopped();
  /// Brings the shards together if two peers lead them.
  void align();
  /// A leader that is drained steps down, and so does one whose disk is full or nearly so, stalled or slow.
  /// The leader of a root also does if its link to a running member is cut.
  void leave_if_unfit();
  /// Whether the disk of the report's sender is so much worse than this peer's that it should not take over.
  bool is_worse_off(const port::StatusReport& other) const;

  /// Starts a transfer that a user has asked for. **Errors** of the request: invalid_argument, timeout.
  void request_transfer(const RequestPointer& request, PeerId target);
  /// Tries the oldest requested transfer again; false if there is none.
  bool retry_transfer();
  /// Ends the requested transfers that are done or late.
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
  /// The earliest times of the next attempts of `align` and `leave_if_unfit`.
  SteadyTime align_at_;
  SteadyTime leave_at_;
  /// This peer's disk was low or nearly full at the last attempt of `leave_if_unfit`.
  bool lacked_room_ = false;
  /// Since when another peer has been better connected.
  SteadyTime cut_off_since_ = SteadyTime::never();
};

/// How long a peer may be unreachable before a change that waits for it is reported or refused.
inline constexpr auto member_patience = std::chrono::seconds(5);

}  // namespace peerq::node
