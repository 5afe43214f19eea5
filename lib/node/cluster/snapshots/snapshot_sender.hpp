#pragma once
// The leader's side of a snapshot transfer; see snapshot_protocol.hpp.
//
// The snapshot is the leader's last checkpoint. After installing it, the follower needs the entries that
// follow it. The leader therefore does not trim those entries until the follower has caught up with the
// leader's newest checkpoint. The leader trims them anyway, and sends another snapshot, if its disk is short
// of space, or if its log grows larger than both 1 GiB and the snapshot.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>

#include "call/snapshot_limits.hpp"
#include "node/cluster/cluster_members.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// A snapshot on its way to one follower.
struct OutgoingSnapshot {
  port::SnapshotOffer offer;
  /// The entry from which the follower continues. The log keeps all later entries.
  LogIndex index;
  /// The source of the chunks; null once all chunks have been read. An open stream keeps the snapshot's disk
  /// pages from being reused.
  std::shared_ptr<port::StateStream> stream;
  bool is_reading = false;
  /// The chunks that were read and that the follower may not have stored yet. `first_chunk` is the number of
  /// the first of them, and `bytes` is their total size.
  std::deque<SharedBytes> chunks;
  std::uint64_t first_chunk = 0;
  std::size_t bytes = 0;
  /// `wanted_end` is one past the number of the last chunk that was requested. `next_chunk` is the number of
  /// the next chunk to send.
  std::uint64_t wanted_end = 0;
  std::uint64_t next_chunk = 0;
  /// When a chunk was last requested or sent, and when the offer was last sent.
  SteadyTime progress_at;
  SteadyTime offered_at;

  std::uint64_t read_end() const noexcept { return first_chunk + chunks.size(); }
  /// Returns an estimate of the bytes that have not been sent yet.
  std::uint64_t bytes_to_send() const noexcept {
    return offer.bytes - std::min<std::uint64_t>(offer.bytes, next_chunk * limits::state_chunk_size);
  }
};

using OutgoingSnapshots = std::map<PeerId, OutgoingSnapshot>;

/// Returns how large the log may grow while it keeps entries for these transfers. A larger snapshot allows a
/// larger log, because its transfer takes longer.
inline std::uint64_t log_bytes_kept_for(const OutgoingSnapshots& snapshots) noexcept {
  std::uint64_t bytes = limits::kept_log_bytes;
  for (const auto& [peer, snapshot] : snapshots) bytes = std::max(bytes, snapshot.offer.bytes);
  return bytes;
}

/// **Thread** the shard's strand.
class SnapshotSender {
 public:
  SnapshotSender(ShardRunner& shard, const ClusterMembers& members, SnapshotLimits& shared_limits) noexcept
      : services_(shard.services),
        shard_(shard),
        replica_(shard.replica),
        members_(members),
        limits_(shared_limits) {}

  /// Offers snapshots to the followers that need one, and reads and sends the chunks that they have
  /// requested.
  void poll();
  /// Returns when `poll` must run again.
  SteadyTime next_deadline() const noexcept { return poll_at_; }
  void on_wanted(PeerId from, const port::SnapshotRequest& wanted);

  /// Trims the log up to the last checkpoint, but keeps the entries that followers need to catch up after
  /// their snapshots.
  void trim_log();
  void reset();

 private:
  void start();
  bool advance(PeerId peer, OutgoingSnapshot& snapshot);
  void offer(PeerId peer, OutgoingSnapshot& snapshot) const;
  void send_chunks(PeerId peer, OutgoingSnapshot& snapshot);
  void read_chunk(PeerId peer, OutgoingSnapshot& snapshot);
  void serve_rebuild(PeerId from, LogIndex promised);

  const ShardServices& services_;
  ShardRunner& shard_;
  Replica& replica_;
  const ClusterMembers& members_;
  SnapshotLimits& limits_;
  OutgoingSnapshots outgoing_;
  SteadyTime poll_at_ = SteadyTime::never();
  std::uint64_t last_stream_ = 0;
};

}  // namespace peerq::node
