#pragma once
// Keeps a follower from timing out while its leader's heartbeats are queued behind a large frame.
//
// The arriving bytes of that frame prove that the leader is alive. While they arrive, the follower generates
// the missing heartbeats itself and passes them to its own Raft group. Each such heartbeat restarts the
// follower's election timer, and the follower's answer keeps the leader from stepping down for lack of a
// quorum. Once no more bytes arrive, both peers time out as usual.
//
// This adds nothing to the protocol, so it works with a leader of any version.

#include <chrono>
#include <optional>

#include "peerq/base/time.hpp"
#include "peerq/port/peer_message.hpp"

namespace peerq::node {

/// Each shard has one instance. **Thread** the shard's strand.
class LeaderContact {
 public:
  /// Records that an AppendEntries for this shard has arrived from the leader of `term`.
  void on_append(PeerId leader, Term term, SteadyTime now) noexcept {
    leader_ = leader;
    term_ = term;
    heard_at_ = now;
    reports_ = 0;
  }

  /// Records that a status report for any shard has arrived. A leader sends a report with every heartbeat.
  void on_report(PeerId from) noexcept {
    if (from == leader_ && reports_ <= reports_max) ++reports_;
  }

  /// Call this when some bytes of an incomplete frame have arrived. `term` is the shard's current term. If
  /// the frame comes from the leader and the last heartbeat is at least `interval` old, returns a generated
  /// heartbeat, which the caller passes to Raft. That is safe: the heartbeat names no entry and commits
  /// nothing, so the leader could have sent it at any time.
  std::optional<port::PeerMessage> on_partial_frame(PeerId from, Term term, SteadyTime now,
                                                    std::chrono::nanoseconds interval) {
    if (from != leader_ || term != term_ || reports_ > reports_max || now - heard_at_ < interval) return {};
    heard_at_ = now;
    return port::PeerMessage{leader_, term_, port::AppendEntries{}};
  }

 private:
  /// Each heartbeat of a leader consists of an AppendEntries and a status report. If `leader_` sends more
  /// reports than this without an AppendEntries for this shard, it no longer leads this shard. Its incomplete
  /// frames must then be for another shard, so no heartbeats are generated from them.
  static constexpr unsigned reports_max = 8;

  PeerId leader_;
  Term term_;
  SteadyTime heard_at_;
  unsigned reports_ = 0;
};

}  // namespace peerq::node
