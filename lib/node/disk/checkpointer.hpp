#pragma once
// Writes the shards' state to their tables, one shard at a time, and then trims the log.
//
// A checkpoint freezes the delta (strand), writes it (checkpoint lane), and switches to it (strand). The log
// is trimmed only after the state is durable.

#include "cluster/snapshot_sender.hpp"

namespace peerq::node {

/// **Thread** the strand.
class Checkpointer {
 public:
  Checkpointer(const ShardServices& services, ShardSet& shards, SnapshotSender& sender) noexcept
      : services_(services), shards_(shards), sender_(sender) {}

  /// Starts a checkpoint if one is due.
  void poll();
  /// For closing: from now on every shard with unsaved changes is due.
  void save_all() noexcept { saves_all_ = true; }
  /// Starts no more checkpoints; the log keeps everything.
  void disable() noexcept { is_disabled_ = true; }

 private:
  void start_due();
  bool is_due(Replica& replica) const;
  bool start(ShardRunner& shard);
  void write(ShardRunner& shard);
  void written(ShardRunner& shard, const Result<void>& result);
  void take_pressure();

  ShardServices services_;
  ShardSet& shards_;
  SnapshotSender& sender_;
  bool saves_all_ = false;
  bool is_disabled_ = false;
};

}  // namespace peerq::node
