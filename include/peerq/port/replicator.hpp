#pragma once
// How entries of one shard become committed. Event in, update out: no I/O, no clock, no threads inside.
// Implementations: SingleReplicator, where one peer is enough; RaftReplicator, which is a `Consensus` too
// (both lib/replication).

#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/peer_message.hpp"

namespace peerq::port {

/// Records that a peer needs and that are no longer in memory. Answered by `Consensus::provide`.
struct RecordsWanted {
  PeerId peer;
  Term term;
  LogIndex first;
  LogIndex last;
};

/// What the caller must carry out after an event, in the order of the members.
struct ReplicatorUpdate {
  /// To be made durable in this order, each whole or not at all, and each reported by `persisted`. Their
  /// records are the log as it is from now on: to be applied when they are committed.
  std::vector<LogWrite> writes;
  /// Of `trim`: goes before all writes that wait, for which it may make the room, and is not reported.
  std::optional<LogWrite> trim;
  /// Everything up to here may be applied; never falls.
  LogIndex committed;

  // Of a `Consensus` only.

  /// May leave now, in this order.
  std::vector<PeerMessage> messages;
  std::vector<RecordsWanted> wanted;
  /// These miss entries that the log no longer has: they need the state. Said again until they have it.
  std::vector<PeerId> behind;
  /// The state that `install` told of is the one to go on with, once the last of `writes` is durable.
  bool install = false;
};

/// Who decides on the log of one shard. **Thread** one at a time (the strand).
class Replicator {
 public:
  virtual ~Replicator() = default;

  /// Whether this peer decides what comes next, and takes entries now.
  virtual bool takes_entries() const noexcept = 0;
  virtual Term term() const noexcept = 0;
  /// Index of the newest entry proposed or stored.
  virtual LogIndex last() const noexcept = 0;

  /// Takes an entry; it gets index `last() + 1`. **Errors** no_quorum unless `takes_entries` (did not
  /// happen).
  virtual Result<LogIndex> propose(SteadyTime now, EntryType type, SharedBytes body,
                                   ReplicatorUpdate& update) = 0;

  /// The oldest write that was asked for and not reported yet is durable.
  virtual void persisted(SteadyTime now, ReplicatorUpdate& update) = 0;

  /// The state up to `checkpoint.index` is durable: the log forgets what nobody needs any more.
  virtual void trim(SteadyTime now, const SnapshotMeta& checkpoint, ReplicatorUpdate& update) = 0;
};

}  // namespace peerq::port
