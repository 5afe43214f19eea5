#pragma once
// Commits the entries of one shard. Each event produces an update for the caller to carry out; a replicator
// has no I/O, clock or threads. The implementations (lib/adapters/replication) are SingleReplicator, for a
// shard on one peer, and RaftReplicator, which is also a `Consensus`.
#include "peerq/base/header_begin.ipp"

#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/peer_message.hpp"

namespace peerq::port {

/// Records that a peer needs and that are no longer in memory. Pass them to `Consensus::provide`.
struct RecordsWanted {
  PeerId peer;
  Term term;
  LogIndex first;
  LogIndex last;
};

/// What the caller must do after an event, in the order of the fields.
struct ReplicatorUpdate {
  /// Make these durable in order, each atomically, and report each with `persisted`. Their records are part
  /// of the log from now on, and are applied once they are committed.
  std::vector<LogWrite> writes;
  /// Set by `trim`. It goes ahead of all pending writes, since it may free the space that they need, and is
  /// not reported with `persisted`.
  std::optional<LogWrite> trim;
  /// Entries up to this index may be applied. It never decreases.
  LogIndex committed;

  // Only a `Consensus` sets the remaining fields.

  /// These may be sent now, in this order.
  std::vector<PeerMessage> messages;
  std::vector<RecordsWanted> wanted;
  /// Peers that need a snapshot, because the log no longer has the entries that they lack. They are listed
  /// repeatedly until they have it.
  std::vector<PeerId> behind;
  /// The snapshot passed to `install` or `rebuild_from` takes effect once the last of `writes` is durable.
  bool install = false;
};

/// Orders and commits the log of one shard. **Thread** one at a time (the shard's strand).
class Replicator {
 public:
  virtual ~Replicator() = default;

  /// Returns whether this peer is the leader and currently accepts proposals.
  virtual bool takes_entries() const noexcept = 0;
  virtual Term term() const noexcept = 0;
  /// Returns the index of the newest entry that was proposed or stored.
  virtual LogIndex last() const noexcept = 0;

  /// Appends an entry at index `last() + 1`.
  /// **Errors** no_quorum: `takes_entries` is false, and nothing was appended.
  virtual Result<LogIndex> propose(SteadyTime now, EntryType type, SharedBytes body,
                                   ReplicatorUpdate& update) = 0;

  /// Reports that the oldest pending write is durable.
  virtual void persisted(SteadyTime now, ReplicatorUpdate& update) = 0;

  /// Reports that the state up to `checkpoint.index` is durable, so the log may drop unneeded entries.
  virtual void trim(SteadyTime now, const SnapshotMeta& checkpoint, ReplicatorUpdate& update) = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
