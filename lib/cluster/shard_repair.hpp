#pragma once
// Replaces a shard's state with a snapshot, and rebuilds a corrupt shard that way (S55;
// docs/internals/replication.md, corruption).
//
// The corrupt shard's log may be corrupt too, but the group remembers what it acknowledged. So this peer
// keeps its id, and neither votes nor acknowledges for the shard until it has a snapshot beyond all that it
// ever stored. Then it continues as after a restart. Nothing is replaced before it has been copied to a
// quarantine directory.

#include <cstdint>
#include <string>
#include <vector>

#include "cluster/snapshot_receiver.hpp"

namespace peerq::node {

/// **Thread** the strand.
class ShardRepair {
 public:
  ShardRepair(const ShardServices& services, ShardSet& shards, SnapshotReceiver& receiver, ReopenShard reopen)
      : services_(services),
        shards_(shards),
        receiver_(receiver),
        reopen_(std::move(reopen)),
        repairs_(shards.size()) {}

  /// Copies the files if a shard waits for that. One copy covers all shards.
  void poll_quarantine();
  SteadyTime next_deadline() const;
  /// Handles a message for a shard that takes no part in Raft.
  void on_message(Replica& replica, PeerId from, port::PeerWord& message);
  /// Advances the shard's incoming snapshot. Returns whether it has just replaced the state.
  bool poll(ShardRunner& shard);

 private:
  enum class Phase : std::uint8_t {
    none,        ///< The shard runs, or no other peer can help it.
    quarantine,  ///< Its files must be copied first.
    requesting,  ///< It asks the leader for a snapshot.
  };
  struct Repair {
    bool is_quarantined = false;
    bool has_failed = false;
    /// The next request is not sent before this time.
    SteadyTime request_at;
  };

  Phase phase_of(const Replica& replica) const;
  bool needs_quarantine() const;
  void quarantined(const Result<std::string>& directory);
  bool install(ShardRunner& shard);
  Result<void> restart(Replica& replica);
  void give_up(ShardRunner& shard, const Error& error);

  ShardServices services_;
  ShardSet& shards_;
  SnapshotReceiver& receiver_;
  ReopenShard reopen_;
  /// By shard id.
  std::vector<Repair> repairs_;
  /// When the next copy may start; never while one is running.
  SteadyTime quarantine_at_;
};

}  // namespace peerq::node
