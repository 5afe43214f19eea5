#pragma once
// Extends `Replicator` with what a cluster needs: elections, snapshots and membership changes. The
// implementation is RaftReplicator (lib/adapters/replication); see docs/contributing/replication.md.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <vector>

#include "peerq/port/membership.hpp"
#include "peerq/port/replicator.hpp"

namespace peerq::port {

/// The step that `reconcile_members` has just started or is waiting for.
enum class MemberStep : std::uint8_t {
  /// The membership is the desired one.
  done,
  /// Waiting until the last change is committed, or until this term has committed an entry. Any change but an
  /// addition also waits until the remaining voters have stored the last one, and until a majority of the new
  /// voters is reachable (R20).
  settling,
  adding,
  catching_up,
  promoting,
  removing,
  /// The leader is transferring leadership. It cannot remove itself, so its successor continues (R23).
  transferring_leadership,
};

/// The Raft group of one shard, on one peer. **Thread** one at a time (the shard's strand).
class Consensus : public Replicator {
 public:
  virtual bool leading() const noexcept = 0;
  /// Returns the leader, or 0 if this peer knows of none.
  virtual PeerId leader() const noexcept = 0;
  /// Returns the error that stopped the group on this peer, if any: a rule was violated, or the log has
  /// changed unexpectedly. A stopped group does nothing more, and its files are kept as evidence.
  virtual const Error& stopped() const noexcept = 0;

  /// Handles a message from another peer. **Errors** frame_invalid: no correct Raft peer sends this message,
  /// so its sender must not be trusted.
  virtual Result<void> receive(SteadyTime now, PeerMessage&& message, ReplicatorUpdate& update) = 0;
  /// Supplies the records of `wanted`, or a prefix of them. `records` is empty if they could not be read.
  virtual void provide(SteadyTime now, const RecordsWanted& wanted, std::vector<LogRecord>&& records,
                       ReplicatorUpdate& update) = 0;

  /// Returns when a follower or candidate next needs a call of `wake`; `never` for a leader.
  virtual SteadyTime wake_at() const noexcept = 0;
  virtual void wake(SteadyTime now, ReplicatorUpdate& update) = 0;
  /// Sends the leader's heartbeats. The node calls it for all the shards that it leads at the same time.
  virtual void send_heartbeats(SteadyTime now, ReplicatorUpdate& update) = 0;

  /// From `now` on, the group's timers run `factor` times slower than the clock. 1 is the normal speed.
  virtual void slow_down(SteadyTime /*now*/, unsigned /*factor*/) {}
  /// Frees the records up to `index` that are kept in memory for slow followers, as far as they are durable.
  /// From then on `trim` no longer keeps them in the log.
  virtual void drop_cache(LogIndex /*index*/) {}

  /// Returns the metadata for a snapshot at `index`, which must be committed and not trimmed.
  virtual SnapshotMeta describe(LogIndex index) const = 0;
  /// Reports that the snapshot `state`, which `leader` sent in `term`, is complete and durable on this peer.
  /// An obsolete snapshot is ignored; `update.install` says whether it was accepted.
  virtual void install(SteadyTime now, PeerId leader, Term term, const SnapshotMeta& state,
                       ReplicatorUpdate& update) = 0;
  /// Like `install`, for a shard that is corrupt on this peer. The log restarts after `state` and keeps its
  /// term and vote, unless the snapshot's term is higher. The snapshot is ignored unless it reaches beyond
  /// every entry that this peer ever stored (R34). If `update.install` is set, discard this object and open a
  /// new one from the log.
  virtual void rebuild_from(const SnapshotMeta& state, ReplicatorUpdate& update) = 0;

  /// Returns the members in the newest configuration that this peer knows, committed or not.
  virtual std::vector<Server> members() const = 0;
  /// Returns the members in the newest configuration known to be committed, which is never rolled back.
  virtual Membership settled_members() const = 0;
  /// Returns the last entry that `peer` is known to have, or 0 if this peer is not the leader.
  virtual LogIndex match(PeerId peer) const noexcept = 0;
  /// Returns the size in bytes of the records after `index`, counting only those still in the log.
  virtual std::uint64_t bytes_behind(LogIndex index) const noexcept = 0;
  /// Takes one step from the current membership towards `wanted`. Peers change one at a time, and a new peer
  /// catches up before it becomes a voter. Call it at each heartbeat until it returns `done`; a new leader
  /// can continue the change. **Errors** no_quorum: this peer is not the leader.
  virtual Result<MemberStep> reconcile_members(SteadyTime now, const std::vector<Server>& wanted,
                                               ReplicatorUpdate& update) = 0;
  /// Starts a leadership transfer to `peer` or, if that is 0, to any reachable voter that has the whole log.
  /// The transfer may fail, so check `leading` later.
  /// **Errors** no_quorum: this peer is not the leader; invalid_argument: the target is not another voter.
  virtual Result<void> transfer(SteadyTime now, PeerId peer, ReplicatorUpdate& update) = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
