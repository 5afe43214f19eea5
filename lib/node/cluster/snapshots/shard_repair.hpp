#pragma once
// Replaces a shard's state with a snapshot, and rebuilds a corrupt shard that way (S55;
// docs/contributing/replication.md, corruption).
//
// A corrupt shard may have lost log entries that this peer has acknowledged, and on which the other members
// rely. This peer therefore neither votes nor acknowledges entries for the shard until it has a snapshot that
// reaches beyond every entry that it ever stored. Then it continues with the same peer id, as after a
// restart. No corrupt file is replaced before it has been copied to a quarantine directory.
//
// The alternative to a rebuild would be to replace the whole peer. That would need an administrator, take
// four membership changes in each Raft group, and copy the healthy shard too.

#include <utility>

#include "node/cluster/snapshots/snapshot_receiver.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class ShardRepair {
 public:
  ShardRepair(ShardRunner& shard, SnapshotReceiver& receiver, ReopenShard reopen)
      : services_(shard.services),
        shard_(shard),
        replica_(shard.replica),
        receiver_(receiver),
        reopen_(std::move(reopen)) {}

  /// Handles a message for a shard that an error has stopped. Such a shard takes no part in Raft.
  void on_message(PeerId from, port::PeerEnvelope& message);
  /// Advances the incoming snapshot. Returns whether the snapshot has just replaced the shard's state.
  bool poll();

 private:
  bool install();
  Result<void> restart();
  void give_up(const Error& error);

  const ShardServices& services_;
  ShardRunner& shard_;
  Replica& replica_;
  SnapshotReceiver& receiver_;
  ReopenShard reopen_;
  /// The next request for a snapshot is not sent before this time.
  SteadyTime request_at_;
};

}  // namespace peerq::node
