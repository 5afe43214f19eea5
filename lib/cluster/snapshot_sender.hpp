#pragma once
// The leader's side of a snapshot transfer; see snapshot_protocol.hpp.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "cluster/peer_reports.hpp"
#include "shard/shard_set.hpp"

namespace peerq::node {

/// A snapshot on its way to one follower.
struct OutgoingSnapshot {
  port::StateOffer offer;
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

/// **Thread** the strand.
class SnapshotSender {
 public:
  SnapshotSender(const ShardServices& services, const ShardSet& shards, PeerReports& reports)
      : services_(services), reports_(reports), outgoing_(shards.size()) {}

  /// Offers, reads and sends what the shard's followers need.
  void poll(ShardRunner& shard);
  /// When `poll` must run again. Valid after all shards were polled since `begin_poll`.
  SteadyTime next_deadline() const noexcept { return poll_at_; }
  void begin_poll() noexcept { poll_at_ = SteadyTime::never(); }
  void on_wanted(ShardRunner& shard, PeerId from, const port::StateWanted& wanted);

  /// Trims the log up to the last checkpoint, except for what followers need after their snapshots.
  void trim_log(Replica& replica);
  /// The snapshot that the peer is receiving and has not installed yet, or null.
  const OutgoingSnapshot* in_progress(const Replica& replica, PeerId peer) const;
  void reset(Replica& replica);

 private:
  void start(Replica& replica);
  bool advance(ShardRunner& shard, PeerId peer, OutgoingSnapshot& snapshot);
  void offer(ShardId shard, PeerId peer, OutgoingSnapshot& snapshot) const;
  void send_chunks(ShardId shard, PeerId peer, OutgoingSnapshot& snapshot);
  void read_chunk(ShardRunner& shard, PeerId peer, OutgoingSnapshot& snapshot);
  void serve_rebuild(ShardRunner& shard, PeerId from, LogIndex promised);

  ShardServices services_;
  PeerReports& reports_;
  /// By shard id.
  std::vector<OutgoingSnapshots> outgoing_;
  SteadyTime poll_at_ = SteadyTime::never();
  /// All transfers share one rate: no chunk leaves before this time.
  SteadyTime next_chunk_at_;
  std::uint64_t last_stream_ = 0;
  /// The follower being rebuilt, and when its turn expires. Followers are rebuilt one at a time.
  PeerId rebuilding_;
  SteadyTime rebuilding_until_;
};

}  // namespace peerq::node
