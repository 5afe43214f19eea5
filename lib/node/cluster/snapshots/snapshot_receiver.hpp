#pragma once
// The follower's side of a snapshot transfer; see snapshot_protocol.hpp.

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class SnapshotReceiver {
 public:
  explicit SnapshotReceiver(ShardRunner& shard) noexcept
      : services_(shard.services), replica_(shard.replica) {}

  void on_offer(PeerId from, const port::SnapshotOffer& offer);
  void on_chunk(PeerId from, port::SnapshotChunk& chunk);
  /// Stores the chunks that have arrived. Sets `RaftState::installing` once the snapshot is complete.
  void poll();
  /// Drops the transfer. Unless the snapshot was installed, the staging tables that hold its chunks become
  /// obsolete.
  void reset();

  bool is_receiving() const noexcept;

 private:
  struct Incoming {
    PeerId from;
    Term term;
    std::uint64_t stream = 0;
    /// Whether the shard was stopped when the transfer began. The transfer is dropped if the shard stops or
    /// restarts.
    bool is_rebuild = false;
    /// The staging tables that receive the chunks. The offloaded task that stores chunks shares this pointer.
    std::shared_ptr<port::StateReceiver> tables;
    /// The last entry that the snapshot includes.
    LogIndex index;
    /// The chunks that have arrived and have not been passed to `tables` yet.
    std::vector<SharedBytes> chunks = {};
    /// How many chunks have arrived, were stored, and were requested.
    std::uint64_t arrived = 0;
    std::uint64_t stored = 0;
    std::uint64_t requested = 0;
    bool has_all = false;
    bool is_storing = false;
  };

  std::optional<Incoming>& current();
  void request_chunks(Incoming& incoming) const;
  void store(Incoming& incoming);
  void failed(const Error& error);
  void log_install(const port::SnapshotMeta& snapshot);

  const ShardServices& services_;
  Replica& replica_;
  std::optional<Incoming> incoming_;
  /// After a failure no transfer starts before this time.
  SteadyTime retry_at_;
};

}  // namespace peerq::node
