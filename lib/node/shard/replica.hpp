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
#include "peerq/engine/commands/config.hpp"
#include "scheduler/context.hpp"
#include "scheduler/storage_monitor.hpp"
#include "scheduler/strand.hpp"
#include "shard/in_flight_log.hpp"
#include "shard/restart_horizon.hpp"
#include "shard/shard_status.hpp"
#include "shard/time/stamper.hpp"

namespace peerq::node {

/// How often an interval shard must be written: as often as its most demanding queue asks.
/// **Thread** the strand.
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
  /// The maximum if there are no queues.
  Milliseconds shortest() const {
    return in_order_.empty() ? Milliseconds(limits::sync_interval_max) : *in_order_.begin();
  }

 private:
  std::map<QueueId, Milliseconds> by_queue_;
  std::multiset<Milliseconds> in_order_;
};

/// What the components of a shard use: its own context and strand, and the thread-safe parts that all shards
/// share. None of them knows a shard.
struct ShardServices {
  Context& context;
  Strand& strand;
  LogWriter& writer;
  StorageMonitor& storage;
  TableLock& tables;
  StatusBoard& board;
};

/// What has happened since the last checkpoint began.
struct Unsaved {
  std::size_t log_bytes = 0;
  /// Something was applied since a checkpoint was last considered.
  bool has_changed = true;
  /// The last entry left rows to reclaim.
  bool reclaims = false;
  /// Users, members or the catalog's queues have changed.
  bool changes_access = false;
  /// A checkpoint is wanted now: space is short, or a peer needs a newer snapshot.
  bool is_pressed = false;
  /// An interval shard takes no entries, because its checkpoint is due and its log must catch up.
  bool holds_entries = false;
};

/// The entry at which peers compare the digests of their states (I12).
struct DigestCheck {
  LogIndex index;
  /// None if the entry is not applied yet, or was passed before the leader named it.
  std::optional<StateDigest> digest = {};
  /// When the leader names another entry.
  SteadyTime until = {};

  void observe(const port::StateMachine& machine) {
    if (machine.applied() == index) digest = machine.digest();
  }
};

enum class RepairPhase : std::uint8_t {
  none,        ///< The shard runs, or no other peer can help it.
  quarantine,  ///< Its files must be copied first.
  requesting,  ///< It asks the leader for a snapshot.
};

/// How far a shard is with replacing its state by a snapshot.
struct RepairState {
  /// Set while the shard is rebuilt because it lost entries: the snapshot must reach beyond this index.
  std::optional<LogIndex> lost_through;
  bool is_quarantined = false;
  bool has_failed = false;
  bool is_receiving = false;
  /// A snapshot has recently found no space.
  SteadyTime lacks_space_until;
};

/// The first entry of an interval shard in this run. The shard takes no other until it is durable.
struct OpeningEntry {
  LogIndex index;
  /// The record before it marks a clean close of a peer.
  bool follows_close_mark = false;
};

/// What only a replicated shard has.
struct RaftState {
  /// When the group was last known to have a leader.
  SteadyTime led_at;
  /// Until this entry is applied, reads wait: another peer may have become the leader (`ReadBarrier`), or
  /// timers fell due during an outage. For the second reason, a shard that is not replicated has it too.
  LogIndex read_barrier;
  RestartHorizon horizon;
  RepairState repair;
  DigestCheck digest_check;
  PeerTable peers;
  /// The shard's `RaftStatus` is to be published at the end of the step.
  bool has_news = false;
  /// See `IdleTimers`.
  bool is_idle = false;
  /// An entry that every member is known to have.
  LogIndex replicated;
  /// Records to read from the log for followers.
  std::vector<port::RecordsWanted> records_wanted;
  /// Followers that need a snapshot.
  std::set<PeerId> behind;
  /// A complete snapshot that is about to replace the state. Nothing is applied meanwhile.
  std::optional<port::SnapshotMeta> installing;
  /// The log durably names that snapshot.
  bool is_install_logged = false;
};

/// **Thread** the strand.
class Replica {
 public:
  Replica(ShardId shard, ShardParts&& parts, const ShardServices& services);

  /// Takes the state machine from the store, which has a new one after a snapshot.
  void attach_machine();
  /// Takes the replicator out of `parts`.
  void adopt(ShardParts&& parts);
  /// For a replicated shard: finds the entries beyond the checkpoint, and leaves them on disk. They are
  /// applied once a leader commits them.
  Result<void> recover_log();
  /// Reads the next few of those entries, if `log.must_load()`. Blocks on the disk.
  Result<void> load_recovered();
  /// Starts to take part in Raft.
  void start_group();

  /// Calls `event` with an update for the replicator to fill, carries the update out, and returns the result.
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
  /// Appends an entry of commands, and leaves `entry` vacant. The replicator must take entries now.
  void propose(InFlightEntry&& entry);
  /// The write is durable.
  void persisted(const port::LogWrite& write);
  /// Begins to transfer leadership to `target`, or to any voter that has the whole log if that is 0. False if
  /// this peer does not lead, is transferring already, or has no such peer.
  bool transfer_leadership(PeerId target);
  /// Removes the records up to `index`, which the last checkpoint must hold.
  void trim_log(LogIndex index);

  /// Whether the next entry is committed and nothing holds it back.
  PEERQ_INLINE bool can_apply() const {
    if (log.empty() || log.first() > committed) return false;
    if (is_stopped() || raft.installing) return false;
    // A follower over its memory budget waits for its checkpoint. A leader proposes nothing in that state.
    return group == nullptr || serves || !machine->over_budget();
  }
  /// Whether the shard should take no more entries until it has applied some.
  bool has_too_much_unapplied() const;
  /// Decodes an entry of commands. The view is valid until the next call.
  Result<engine::EntryView> decode(const SharedBytes& bytes);
  /// Applies an entry of commands, or passes another one if `view` is null. Sets `effects`.
  Result<void> apply(const InFlightEntry& entry, const engine::EntryView* view) {
    return group != nullptr ? apply_replicated(entry, view) : apply_to_machine(entry, view);
  }

  bool is_stopped() const noexcept { return stopped != errc::ok; }
  /// Whether it is replicated and still sends and receives Raft messages.
  bool takes_part() const noexcept;
  bool is_raft_leader() const noexcept { return takes_part() && group->leading(); }
  /// Whether the state may answer `request` without an entry. One that was in an entry has passed the
  /// barrier.
  bool may_read_for(const Request& request) const noexcept;
  RepairPhase repair_phase() const noexcept;
  /// Whether a replicated shard has stopped, and neither a rebuild nor an upgrade is going to help it.
  bool is_beyond_repair() const noexcept {
    return is_stopped() && stopped != errc::version_mismatch && repair_phase() == RepairPhase::none;
  }
  /// The last entry that this peer may have acknowledged to a leader.
  LogIndex promised_through() const {
    return std::max(group->last(), raft.repair.lost_through.value_or(LogIndex()));
  }
  port::PeerProgress progress() const { return {group->term(), machine->applied(), machine->digest()}; }
  /// The newest entry version that the leader may write, because all members read it. It only rises.
  std::uint16_t entry_version() const noexcept {
    const Context& context = services_.context;
    return std::max(entry_version_,
                    std::min(context.peer_record->cluster_version(), context.entry_versions.newest));
  }
  /// Notes that all members read this version. The members of a root's shard are the whole cluster, so the
  /// peer then remembers it.
  void raise_entry_version(std::uint16_t version) noexcept;
  /// Whether every peer can read the entries that follow a step of the clock.
  bool can_log_clock_steps() const noexcept {
    return group == nullptr || entry_version() >= engine::entry_version_clock_steps;
  }
  /// Whether the next entry must record the stamper's lag (S64).
  bool must_log_lag() const noexcept {
    return stamper->lag() != logged_lag && queues != nullptr && can_log_clock_steps();
  }
  /// Whether the first entry of this run is not durable yet.
  bool is_opening() const noexcept { return durable < opening.index; }
  /// Whether reclaiming pauses so that a running checkpoint can end first.
  bool reclaim_yields() const {
    return services_.tables.checkpoint != TableLock::Checkpoint::none && machine->small_checkpoint_due();
  }
  /// As `StorageMonitor::check_room`, and a majority of the voters must have space too. A memory shard always
  /// has room.
  Error check_room(std::size_t bytes) const;
  /// As `StorageMonitor::check`; a memory shard always has room.
  Error check_budget(Growth growth, std::uint64_t amount = 0) const;

  const ShardId id;
  const Persistence persistence;
  const std::string name;
  port::StateMachine* machine = nullptr;
  /// The same machine; null for the catalog.
  port::QueueMachine* queues = nullptr;
  std::unique_ptr<port::Replicator> replicator;
  /// The same replicator; null if no other peer has the shard.
  port::Consensus* group = nullptr;
  RaftState raft;

  /// It takes requests: this peer is the leader and has applied all entries of earlier leaders.
  bool serves = false;
  /// Set once the shard has stopped. Every request gets this error.
  Error stopped;
  /// Set from recovery on.
  std::optional<Stamper> stamper;
  /// The lag that the shard will have stored once its log is applied. Valid while it serves.
  engine::ClockLag logged_lag;

  InFlightLog log;
  LogIndex committed;
  LogIndex durable;
  /// Of the entry that was applied last.
  engine::Effects effects;
  /// What the last checkpoint holds.
  port::SnapshotMeta saved;
  Unsaved unsaved;

  OpeningEntry opening;
  SyncIntervals sync_intervals;

 private:
  /// Leaves `update` empty, with the memory of its lists.
  void carry_out(port::ReplicatorUpdate& update);
  void enqueue_writes(std::vector<port::LogWrite>& writes);
  void pass_to_peers(port::ReplicatorUpdate& update);
  Result<void> apply_to_machine(const InFlightEntry& entry, const engine::EntryView* view);
  Result<void> apply_replicated(const InFlightEntry& entry, const engine::EntryView* view);
  bool lacks_majority_with_space() const;

  ShardServices services_;
  std::unique_ptr<port::EntryDecoder> decoder_;
  port::ReplicatorUpdate first_update_;
  /// For `propose` and `persisted`, and empty between their calls. A field only to keep its memory.
  port::ReplicatorUpdate update_;
  Error log_damage_;
  /// What this shard has learned in this run.
  std::uint16_t entry_version_ = services_.context.entry_versions.common;
};

}  // namespace peerq::node
