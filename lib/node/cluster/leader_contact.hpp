#pragma once
// Keeps a follower from timing out while its leader's heartbeats are queued behind a large frame.
//
// The bytes of that frame prove that the leader is alive. While they arrive, the follower gives itself the
// heartbeats that it is missing. That restarts its election timer, and its answers satisfy the leader's
// quorum check. When the bytes stop, both timeouts run as usual.
//
// This adds nothing to the protocol, so it works with a leader of any version.

#include <chrono>
#include <optional>

#include "peerq/base/time.hpp"
#include "peerq/port/peer_message.hpp"

namespace peerq::node {

/// One for each shard. **Thread** its strand.
class LeaderContact {
 public:
  /// An AppendEntries of this shard has come from the leader of `term`.
  void on_append(PeerId leader, Term term, SteadyTime now) noexcept {
    leader_ = leader;
    term_ = term;
    heard_at_ = now;
    reports_ = 0;
  }

  /// A status report for any shard has come. A leader sends one with every heartbeat.
  void on_report(PeerId from) noexcept {
    if (from == leader_ && reports_ <= reports_max) ++reports_;
  }

  /// A part of a frame has come while the shard is in `term`. Returns the heartbeat to receive, if the last
  /// one is `interval` old. It names no entry and commits nothing, so any leader could have sent it at any
  /// time.
  std::optional<port::PeerMessage> on_partial_frame(PeerId from, Term term, SteadyTime now,
                                                    std::chrono::nanoseconds interval) {
    if (from != leader_ || term != term_ || reports_ > reports_max || now - heard_at_ < interval) return {};
    heard_at_ = now;
    return port::PeerMessage{leader_, term_, port::AppendEntries{}};
  }

 private:
  /// After more reports than this without an AppendEntries, the peer has stopped leading this shard, and its
  /// data belongs to another one.
  static constexpr unsigned reports_max = 8;

  PeerId leader_;
  Term term_;
  SteadyTime heard_at_;
  unsigned reports_ = 0;
};

}  // namespace peerq::node
