#pragma once
// A replicator among several peers: what else the node of a peer asks of it. Implementation: RaftReplicator
// (lib/replication); docs/internals/replication.md.

#include <cstdint>
#include <vector>

#include "peerq/port/membership.hpp"
#include "peerq/port/replicator.hpp"

namespace peerq::port {

/// What `pursue` waits for, or has just begun.
enum class MemberStep : std::uint8_t {
  /// The members are as wanted.
  done,
  /// For the last change to be committed and stored by every voter, or for a first entry of this term.
  settling,
  adding,
  catching_up,
  promoting,
  removing,
  /// Who leads cannot remove itself: another is asked to lead, which then goes on.
  giving_way,
};

/// **Thread** one at a time (the strand).
class Consensus : public Replicator {
 public:
  virtual bool leading() const noexcept = 0;
  /// Who leads as far as is known here; 0 nobody.
  virtual PeerId leader() const noexcept = 0;
  /// Set when the group cannot go on here: a rule was broken, or the log is not what it was. Nothing is done
  /// any more; what is on disk stays as evidence.
  virtual const Error& stopped() const noexcept = 0;

  /// **Errors** frame_invalid: nobody who keeps to Raft says this; whoever sent it is not to be listened to.
  virtual Result<void> receive(SteadyTime now, PeerMessage&& message, ReplicatorUpdate& update) = 0;
  /// The records that were wanted, or the first of them; none when they could not be read.
  virtual void provide(SteadyTime now, const RecordsWanted& wanted, std::vector<LogRecord>&& records,
                       ReplicatorUpdate& update) = 0;

  /// When `wake` is to be called next, for followers and candidates; never for a leader.
  virtual SteadyTime wake_at() const noexcept = 0;
  virtual void wake(SteadyTime now, ReplicatorUpdate& update) = 0;
  /// Of a leader, for all its shards in the same instant: tells the others that it is there.
  virtual void beat(SteadyTime now, ReplicatorUpdate& update) = 0;

  /// What goes with a state that holds everything up to `index`, which is committed and not trimmed.
  virtual SnapshotMeta describe(LogIndex index) const = 0;
  /// The state up to `state.index`, which `leader` sent in its `term`, lies here complete and durable.
  /// Nothing happens when it is of no use any more: `update.install` tells.
  virtual void install(SteadyTime now, PeerId leader, Term term, const SnapshotMeta& state,
                       ReplicatorUpdate& update) = 0;
  /// The same for a shard that was damaged here: the log begins anew behind `state`, with the term and the
  /// vote that it has. Nothing happens unless that reaches beyond all that was ever stored here:
  /// `update.install` tells. Then this object is of no more use: another one goes on from the log.
  virtual void begin_anew(const SnapshotMeta& state, ReplicatorUpdate& update) = 0;

  /// The members, as of the newest configuration that this peer knows of, committed or not.
  virtual std::vector<Server> members() const = 0;
  /// The members as of the newest configuration that is known to be committed: it is never taken back.
  virtual Membership settled_members() const = 0;
  /// What a peer is known to have; 0 unless this one leads.
  virtual LogIndex match(PeerId peer) const noexcept = 0;
  /// How many bytes the records after `index` have, as far as they are still in the log.
  virtual std::uint64_t bytes_behind(LogIndex index) const noexcept = 0;
  /// Takes the next step from the members that are to those that are wanted: one peer at a time, each with
  /// everything before it votes. To be called again, at each beat, until it says `done`; whoever leads by
  /// then can go on with it. **Errors** no_quorum when not leading.
  virtual Result<MemberStep> pursue(SteadyTime now, const std::vector<Server>& wanted,
                                    ReplicatorUpdate& update) = 0;
  /// Gives way to this peer, or to whoever has most (0). May come to nothing: `leading` tells. **Errors**
  /// no_quorum when not leading; invalid_argument: that peer does not vote.
  virtual Result<void> transfer(SteadyTime now, PeerId peer, ReplicatorUpdate& update) = 0;
};

}  // namespace peerq::port
