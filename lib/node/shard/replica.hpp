#pragma once
// This peer's copy of one shard: its log, its replicator and its state machine.
//
// Entries are applied in the order of their indices, each once, and only when committed.

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <vector>

#include "call/inline.hpp"
#include "node/scheduler/context.hpp"
#include "node/scheduler/storage_monitor.hpp"
#include "node/scheduler/strand.hpp"
#include "node/shard/in_flight_log.hpp"
#include "node/shard/restart_horizon.hpp"
#include "node/shard/shard_status.hpp"
#include "node/shard/time/stamper.hpp"
#include "peerq/engine/commands/config.hpp"

namespace peerq::node {

/// Tracks how often an interval shard must sync its log, which is the shortest `sync_interval` of its queues.
/// **Thread** the shard's strand.
class SyncIntervals {
 public:
  void set(QueueId queue, Milliseconds interval) {
    erase(queue);
    by_queue_.emplace(queue, interval);
    in_order_.insert(interval);
  }
  /// `config` is null for a queue that was deleted.
  void update(QueueId queue, const engine::QueueConfig* config) {
    if (config != nullptr) {
      set(queue, config->options.sync_interval);
    } else {
      erase(queue);
    }
  }

  void erase(QueueId queue) {
    const auto known = by_queue_.extract(queue);
    if (!known.empty()) in_order_.erase(in_order_.find(known.mapped()));
  }
  /// Returns the shortest interval, or `limits::sync_interval_max` if the shard has no queues.
  Milliseconds shortest() const {
    return in_order_.empty() ? Milliseconds(limits::sync_interval_max) : *in_order_.begin();
  }

 private:
  std::map<QueueId, Milliseconds> by_queue_;
  std::multiset<Milliseconds> in_order_;
};

/// The services that a shard's components use: the shard's own context and strand, and the thread-safe
/// objects that all shards of the store share. None of these services depends on a shard's components.
struct ShardServices {
  Context& context;
  Strand& strand;
  LogWriter& writer;
  StorageMonitor& storage;
  TableLock& tables;
  StatusBoard& board;
};

/// The changes since the last checkpoint began, from which the `Checkpointer` decides when to start the next
/// checkpoint.
struct Unsaved {
  std::size_t log_bytes = 0;
  /// An entry was applied since the `Checkpointer` last considered a checkpoint.
  bool has_changed = true;
  /// The last applied entry has left obsolete rows that must still be erased, such as those of a purged
  /// queue.
  bool reclaims = false;
  /// Users, members or the catalog's queues have changed.
  bool changes_access = false;
  /// A checkpoint is needed now, for example because disk space is short or a peer needs a newer snapshot.
  bool is_pressed = false;
  /// A checkpoint is due, but waits for the log to become durable or for the table lock. An interval shard
  /// proposes no entries meanwhile.
  bool holds_entries = false;
};

/// Peers detect diverging replicas by comparing digests of their states (I12). The leader chooses one entry,
/// and each peer takes its digest right after applying that entry.
struct DigestCheck {
  LogIndex index;
  /// The digest of the state after the entry. It is empty if the entry is not applied yet, or if this peer
  /// had already applied later entries when the leader chose this entry.
  std::optional<StateDigest> digest = {};
  /// The time at which the leader chooses another entry.
  SteadyTime until = {};

  void observe(const port::StateMachine& machine) {
    if (machine.applied() == index) digest = machine.digest();
  }
};

enum class RepairPhase : std::uint8_t {
  none,        ///< The shard is running, or no other peer can repair it.
  quarantine,  ///< The shard's corrupt files must first be copied to quarantine.
  requesting,  ///< The shard is asking the leader for a snapshot.
};

/// The progress of a shard that replaces its state by a snapshot.
struct RepairState {
  /// Set while the shard is being rebuilt because it has lost entries. This peer may have acknowledged
  /// entries up to this index, so the snapshot must reach beyond it.
  std::optional<LogIndex> lost_through;
  bool is_quarantined = false;
  bool has_failed = false;
  bool is_receiving = false;
  /// Until this time the shard reports a lack of disk space, because it recently failed to store a snapshot.
  SteadyTime lacks_space_until;
};

/// The first entry that an interval shard writes after the node opens. It invalidates the mark of the last
/// clean close (restart_horizon.hpp). The shard proposes no other entry until this entry is durable.
struct OpeningEntry {
  LogIndex index;
  /// The previous log record is a `CloseMark`, which a peer writes when it closes cleanly.
  bool follows_close_mark = false;
};

/// The state that only a replicated shard needs.
struct RaftState {
  /// The last time at which the Raft group was known to have a leader.
  SteadyTime led_at;
  /// Reads wait until this entry is applied. The barrier is set in two cases:
  /// - This peer must prove that it is still the leader (`ReadBarrier`).
  /// - Timers fell due during an outage, and must fire before the state is read. This case also applies to an
  ///   unreplicated shard, although the rest of `RaftState` does not.
  LogIndex read_barrier;
  RestartHorizon horizon;
  RepairState repair;
  DigestCheck digest_check;
  PeerTable peers;
  /// The shard's `RaftStatus` must be published at the end of this step.
  bool has_news = false;
  /// True while the shard has no requests and its Raft timers are slowed down (`IdleTimers`).
  bool is_idle = false;
  /// The index of an entry that every member is known to have.
  LogIndex replicated;
  /// The records that must be read from the log and sent to followers.
  std::vector<port::RecordsWanted> records_wanted;
  /// The followers that need a snapshot.
  std::set<PeerId> behind;
  /// A completely received snapshot that is about to replace the state. No entry is applied meanwhile.
  std::optional<port::SnapshotMeta> installing;
  /// True once the log durably refers to the snapshot in `installing` (R25).
  bool is_install_logged = false;
};

/// **Thread** the shard's strand.
class Replica {
 public:
  Replica(ShardId shard, ShardParts&& parts, const ShardServices& services);

  /// Sets `machine` and `queues` from the store. Call it again after installing a snapshot, because the store
  /// then has a new state machine.
  void attach_machine();
  /// Takes ownership of the replicator in `parts`.
  void adopt(ShardParts&& parts);
  /// Finds the log entries beyond the checkpoint of a replicated shard, and leaves them on disk. These
  /// recovered entries are applied once a leader commits them.
  Result<void> recover_log();
  /// Reads the next few recovered entries into memory. Call it when `log.must_load()` is true. Blocks on the
  /// disk.
  Result<void> load_recovered();
  /// Starts to take part in Raft.
  void start_group();

  /// Calls `event` with an empty `ReplicatorUpdate`, which `event` passes to the replicator. Then performs
  /// the writes and sends that the replicator has put into the update, and returns the result of `event`.
  template <class Event>
  auto drive(Event event) {
    port::ReplicatorUpdate update;
    if constexpr (std::is_void_v<decltype(event(update))>) {
      event(update);
      carry_out(update);
    } else {
      auto result = event(update);
      carry_out(update);
      return result;
    }
  }
  /// Appends an entry of commands to the log. Moves the bytes and requests out of `entry`. Call it only while
  /// the replicator accepts entries.
  void propose(InFlightEntry&& entry);
  /// Records that the write is durable, and tells the replicator.
  void persisted(const port::LogWrite& write);
  /// Begins to transfer leadership to `target` or, if `target` is 0, to any voter that has the whole log.
  /// Returns false if this peer is not the leader, if a transfer is already in progress, or if there is no
  /// suitable target.
  bool transfer_leadership(PeerId target);
  /// Removes the log records up to `index`. The last checkpoint must cover these records.
  void trim_log(LogIndex index);

  /// Returns whether the next entry is committed and may be applied now.
  PEERQ_INLINE bool can_apply() const {
    if (log.empty() || log.first() > committed) return false;
    if (is_stopped() || raft.installing) return false;
    // A follower that is over its memory budget waits for its checkpoint. An active leader keeps applying
    // entries, and stops proposing instead.
    return group == nullptr || serves || !machine->over_budget();
  }
  /// Returns whether the shard should accept no more entries until it has applied some.
  bool has_too_much_unapplied() const;
  /// Decodes an entry of commands. The view is valid until the next call.
  Result<engine::EntryView> decode(const SharedBytes& bytes);
  /// Applies an entry, and sets `effects`. `view` holds the decoded commands. It is null for an entry of any
  /// other type, such as a Raft configuration, for which the state machine runs no command.
  Result<void> apply(const InFlightEntry& entry, const engine::EntryView* view) {
    return group != nullptr ? apply_replicated(entry, view) : apply_to_machine(entry, view);
  }

  bool is_stopped() const noexcept { return stopped != errc::ok; }
  /// Returns whether the shard is replicated and still sends and receives Raft messages.
  bool takes_part() const noexcept;
  bool is_raft_leader() const noexcept { return takes_part() && group->leading(); }
  /// Returns whether `request` may be answered from the local state now (see `RaftState::read_barrier`). A
  /// request that was proposed need not wait for the barrier, because it has waited for an entry of its own.
  bool may_read_for(const Request& request) const noexcept;
  RepairPhase repair_phase() const noexcept;
  /// Returns whether a replicated shard has stopped, and neither a rebuild nor an upgrade is going to restore
  /// it.
  bool is_beyond_repair() const noexcept {
    return is_stopped() && stopped != errc::version_mismatch && repair_phase() == RepairPhase::none;
  }
  /// Returns the last entry that this peer may have acknowledged to a leader.
  LogIndex promised_through() const {
    return std::max(group->last(), raft.repair.lost_through.value_or(LogIndex()));
  }
  port::PeerProgress progress() const { return {group->term(), machine->applied(), machine->digest()}; }
  /// Returns the newest entry version that all members can read, and that the leader may therefore write. The
  /// version never decreases.
  std::uint16_t entry_version() const noexcept {
    const Context& context = services_.context;
    return std::max({context.entry_versions.floor, entry_version_,
                     std::min(context.peer_record->cluster_version(), context.entry_versions.newest)});
  }
  /// Records that all members of the shard can read this entry version. In the main store, the members are
  /// the whole cluster, so the version is also saved as the cluster's version in `Context::peer_record`.
  void raise_entry_version(std::uint16_t version) noexcept;
  /// Raises the entry version to `wanted` if all members have reported that they read it. Returns `wanted` if
  /// the leader may write it, and otherwise the newest version that it may write.
  std::uint16_t reach_entry_version(std::uint16_t wanted);
  /// Returns whether that call reaches the feature's version.
  bool may_log(const engine::Feature& feature) {
    return reach_entry_version(feature.version) >= feature.version;
  }
  /// Returns whether the next entry must record the stamper's clock lag (S64).
  bool must_log_lag() const noexcept { return stamper->lag() != logged_lag && queues != nullptr; }
  /// Returns whether the shard's `OpeningEntry` is not durable yet.
  bool is_opening() const noexcept { return durable < opening.index; }
  /// Returns whether the erasing of obsolete rows, as after a purge, must pause until a running checkpoint
  /// ends.
  bool reclaim_yields() const {
    return services_.tables.checkpoint != TableLock::Checkpoint::none && machine->small_checkpoint_due();
  }
  /// Checks the disk space as `StorageMonitor::check_room` does, and also requires that a majority of the
  /// voters has space. A memory shard always passes.
  Error check_room(std::size_t bytes) const;
  /// Checks the disk budget as `StorageMonitor::check` does. A memory shard always passes.
  Error check_budget(Growth growth, std::uint64_t amount = 0) const;

  const ShardId id;
  const Persistence persistence;
  const std::string name;
  port::StateMachine* machine = nullptr;
  /// The same object as `machine`, or null for the catalog.
  port::QueueMachine* queues = nullptr;
  std::unique_ptr<port::Replicator> replicator;
  /// The Raft interface of `replicator`, or null if the shard is not replicated.
  port::Consensus* group = nullptr;
  RaftState raft;

  /// This peer is the *active leader*, which accepts requests: it is the leader and has applied all entries
  /// of earlier leaders.
  bool serves = false;
  /// Set once the shard has stopped. Every request gets this error.
  Error stopped;
  /// Issues the timestamps of new entries. It is empty until the shard has been recovered.
  std::optional<Stamper> stamper;
  /// The clock lag that the shard will have stored once its whole log is applied. It is valid while `serves`
  /// is true.
  engine::ClockLag logged_lag;

  InFlightLog log;
  LogIndex committed;
  LogIndex durable;
  /// The effects of the entry that was applied last.
  engine::Effects effects;
  /// The log position that the last checkpoint covers.
  port::SnapshotMeta saved;
  Unsaved unsaved;

  OpeningEntry opening;
  /// The floor of the epoch that the shard has begun only because its directory is a copy, or 0. Nothing was
  /// lost before that epoch, so the receipts of the previous one stay valid during it (S58).
  std::uint64_t floor_of_copy = 0;
  SyncIntervals sync_intervals;

 private:
  /// Performs the writes and sends in `update`. Leaves `update` empty, but keeps the memory of its lists.
  void carry_out(port::ReplicatorUpdate& update);
  void enqueue_writes(std::vector<port::LogWrite>& writes);
  void pass_to_peers(port::ReplicatorUpdate& update);
  Result<void> apply_to_machine(const InFlightEntry& entry, const engine::EntryView* view);
  Result<void> apply_replicated(const InFlightEntry& entry, const engine::EntryView* view);
  bool lacks_majority_with_space() const;

  ShardServices services_;
  std::unique_ptr<port::EntryDecoder> decoder_;
  port::ReplicatorUpdate first_update_;
  /// The update that `propose` and `persisted` use. It is empty between their calls, and is a field only so
  /// that its memory is reused.
  port::ReplicatorUpdate update_;
  Error log_damage_;
  /// The newest entry version that all members can read, as far as this shard has learned since the node
  /// opened.
  std::uint16_t entry_version_ = 0;
};

}  // namespace peerq::node
