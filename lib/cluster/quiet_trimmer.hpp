#pragma once
// Lets a quiet shard give up the entries that it keeps for slow followers, once every member has them. They
// would otherwise stay in memory and in the log until newer ones replace them.

#include <chrono>
#include <cstdint>
#include <utility>

#include "cluster/snapshots/snapshot_sender.hpp"

namespace peerq::node {

/// It needs no timer, because every heartbeat causes a step on each peer. **Thread** the shard's strand.
class QuietTrimmer {
 public:
  QuietTrimmer(ShardRunner& shard, SnapshotSender& sender) noexcept
      : services_(shard.services), replica_(shard.replica), sender_(sender) {}

  void poll() {
    if (services_.context.now < check_at_ || !replica_.takes_part() || replica_.raft.installing) return;
    check_at_ = services_.context.now + period;
    port::Consensus& group = *replica_.group;
    const LogIndex replicated = replica_.raft.replicated;
    const bool is_quiet = group.bytes_behind(std::exchange(last_, group.last())) <= quiet_bytes_max;
    const std::uint64_t unneeded = group.bytes_behind(LogIndex()) - group.bytes_behind(replicated);
    // After a restart, the checkpoint may be ahead of what is known to be committed.
    if (!is_quiet || unneeded < unneeded_bytes_min || replica_.committed < replica_.saved.index) return;
    if (!replica_.raft.peers.receiving.empty()) return;  // a trim on a full disk restarts snapshot transfers
    group.drop_cache(replicated);
    if (replica_.saved.index < replicated)
      replica_.unsaved.is_pressed = true;  // the checkpoint trims the rest
    sender_.trim_log();
    services_.writer.hurry();
  }

 private:
  /// A shard is quiet if its log has grown by at most `quiet_bytes_max` in this time.
  static constexpr auto period = std::chrono::seconds(3);
  static constexpr std::uint64_t quiet_bytes_max = 32 * 1024;
  /// Less than this is not worth a checkpoint.
  static constexpr std::uint64_t unneeded_bytes_min = 256 * 1024;

  const ShardServices& services_;
  Replica& replica_;
  SnapshotSender& sender_;
  SteadyTime check_at_;
  /// The end of the log at the last check.
  LogIndex last_;
};

}  // namespace peerq::node
