#pragma once
// The follower's side of a snapshot transfer; see snapshot_protocol.hpp.

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "shard/shard_set.hpp"

namespace peerq::node {

/// **Thread** the strand.
class SnapshotReceiver {
 public:
  SnapshotReceiver(const ShardServices& services, ShardSet& shards)
      : services_(services), shards_(shards), slots_(shards.size()) {}

  void on_offer(Replica& replica, PeerId from, const port::StateOffer& offer);
  void on_chunk(const Replica& replica, PeerId from, port::StateChunk& chunk);
  /// Stores the chunks that have arrived. When the snapshot is complete, it sets `RaftState::installing`.
  void poll(Replica& replica);
  /// Drops the shard's transfer. Its staging tables become obsolete, unless they were installed.
  void reset(Replica& replica);

  bool is_receiving(const Replica& replica) const noexcept;
  /// Whether a snapshot has recently found no space.
  bool lacks_space() const noexcept { return services_.context.now < lacks_space_until_; }

 private:
  struct Incoming {
    PeerId from;
    Term term;
    std::uint64_t stream = 0;
    /// Whether the shard was stopped when the transfer began. The transfer ends if that changes.
    bool is_rebuild = false;
    /// Shared with the task that stores chunks.
    std::shared_ptr<port::StateReceiver> tables;
    SteadyTime progress_at;
    bool is_storing = false;
    /// Arrived and not yet passed to `tables`.
    std::vector<SharedBytes> chunks = {};
    /// How many chunks have arrived, were stored, and were requested.
    std::uint64_t arrived = 0;
    std::uint64_t stored = 0;
    std::uint64_t requested = 0;
    bool has_all = false;
  };
  struct Slot {
    std::optional<Incoming> incoming;
    /// After a failure no transfer starts before this time.
    SteadyTime retry_at;
  };

  std::optional<Incoming>& incoming_of(const Replica& replica);
  void request_chunks(ShardId shard, Incoming& incoming) const;
  void store(Replica& replica, Incoming& incoming);
  void failed(const Replica& replica, const Error& error);
  void log_install(Replica& replica, const port::SnapshotMeta& snapshot);

  ShardServices services_;
  ShardSet& shards_;
  /// By shard id.
  std::vector<Slot> slots_;
  SteadyTime lacks_space_until_;
};

}  // namespace peerq::node
