#pragma once
// The leader's side of a snapshot transfer; see snapshot_protocol.hpp.
//
// The snapshot is the last checkpoint. The log keeps the entries after it until the follower reaches the
// newest checkpoint. If the log exceeds both 1 GiB and the snapshot's size, or the disk is short, it is
// trimmed anyway and the follower gets another snapshot.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>

#include "call/snapshot_limits.hpp"
#include "cluster/cluster_members.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// A snapshot on its way to one follower.
struct OutgoingSnapshot {
  port::SnapshotOffer offer;
  /// The log keeps the entries after this one, from which the follower continues.
  LogIndex index;
  /// Null once it was read to its end. It keeps disk pages from being reused.
  std::shared_ptr<port::StateStream> stream;
  bool is_reading = false;
  /// Read, and not known to be stored by the follower: the chunks from number `first_chunk` on, and their
  /// size.
  std::deque<SharedBytes> chunks;
  std::uint64_t first_chunk = 0;
  std::size_t bytes = 0;
  /// One past the last chunk that was requested, and the next one to send.
  std::uint64_t wanted_end = 0;
  std::uint64_t next_chunk = 0;
  /// When a chunk was last requested or sent, and when the offer was last sent.
  SteadyTime progress_at;
  SteadyTime offered_at;

  std::uint64_t read_end() const noexcept { return first_chunk + chunks.size(); }
  /// An estimate.
  std::uint64_t bytes_to_send() const noexcept {
    return offer.bytes - std::min<std::uint64_t>(offer.bytes, next_chunk * limits::state_chunk_size);
  }
};

using OutgoingSnapshots = std::map<PeerId, OutgoingSnapshot>;

/// How large the log may grow for the sake of these transfers. A large snapshot takes long.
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

  /// Offers, reads and sends what the shard's followers need.
  void poll();
  /// When `poll` must run again.
  SteadyTime next_deadline() const noexcept { return poll_at_; }
  void on_wanted(PeerId from, const port::SnapshotRequest& wanted);

  /// Trims the log up to the last checkpoint, except for what followers need after their snapshots.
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
