#pragma once
// One shard as the core drives it: what waits to become an entry, what is under way, who waits for messages.
//
// Invariants: entries are applied in the order of their indices, each once, only when committed; every
// request is in exactly one of pending, line of waiters, an entry under way; a waiter rides in at most one
// entry.

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "node/applied_changes.hpp"
#include "node/leader_contact.hpp"
#include "node/move_chains.hpp"
#include "node/pending.hpp"
#include "node/request.hpp"
#include "node/restart_horizon.hpp"
#include "node/riding_attempts.hpp"
#include "node/send_fence.hpp"
#include "node/stamper.hpp"
#include "node/transfer.hpp"
#include "node/waiters.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/consensus.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/replicator.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::node {

/// How a shard's entries become durable.
enum class Keep : std::uint8_t { durable, interval, memory };

/// An entry of the log that is not applied yet: of this peer, or of another that led when it was made.
struct EntryUnderWay {
  LogIndex index;
  Term term;
  port::EntryType type = port::EntryType::command;
  engine::EntryHeader header;
  /// Empty in a memory shard, whose entries are applied as soon as they are cut.
  SharedBytes bytes;
  SteadyTime stamped_at;
  LeaseTime stamped_lease;
  /// Who gets the reply of each command; null where nobody does. Empty when another peer made it.
  std::vector<std::shared_ptr<Request>> requests;
};

/// Who waits for room in a queue, and what was let go and is not applied yet.
struct SendLine {
  /// By place.
  std::map<std::uint64_t, std::shared_ptr<SendRequest>> waiting;
  std::uint64_t messages = 0;
  std::uint64_t bytes = 0;
};

/// Messages on their way to other shards (S41): one batch of one chain at a time.
struct Moves {
  /// Queues that have set some aside: their chains are to be listed.
  std::set<QueueId> begun;
  MoveChains chains;
  /// Read, and offered as soon as this entry is durable.
  std::vector<std::shared_ptr<MoveRequest>> held;
  LogIndex held_until;
  /// Of the batch that was offered: what has not ended yet.
  std::size_t under_way = 0;
  /// It is one message of a redrive that was stopped: if there is no room for it, it comes back with those
  /// behind it.
  bool gives_back = false;
  std::vector<engine::MovingMessage> behind;
};

/// What another peer last said of itself.
struct PeerStanding {
  port::Standing said;
  SteadyTime at;
};

/// The entry as of which peers compare their states (I12).
struct Comparison {
  LogIndex index;
  /// Of the state here; none: the entry has yet to be applied, or others were already.
  std::optional<StateDigest> digest = {};
  /// Who leads names another entry then.
  SteadyTime until = {};

  void look(const port::StateMachine& machine) {
    if (machine.applied() == index) digest = machine.digest();
  }
};

/// How a shard that has stopped gets on (rebuild.cpp).
enum class Rebuild : std::uint8_t {
  /// It does not.
  none,
  /// What is damaged is to be copied first.
  begun,
  /// It needs the state of another peer.
  asking
};

/// State of one shard's traffic. A plain struct on purpose: the rules are in the Core's functions of one
/// concern each.
/// **Thread** the core.
struct Shard {
  ShardId id;
  Keep keep = Keep::durable;
  std::string name;
  port::StateMachine* machine = nullptr;
  /// Null for the catalog.
  port::QueueMachine* queues = nullptr;
  std::unique_ptr<port::Replicator> replicator;
  /// The replicator, when there are other peers; else null.
  port::Consensus* group = nullptr;
  /// Whether requests are taken: this peer leads, and has applied all that others decided on before.
  bool serves = false;
  std::unique_ptr<port::EntryDecoder> decoder;
  std::optional<Stamper> stamper;

  Pending pending;
  RidingAttempts attempts;
  /// What is pending goes on with the next step: others have their turn before it.
  bool rests = false;
  std::deque<EntryUnderWay> under_way;
  std::size_t under_way_bytes = 0;
  LogIndex committed;
  LogIndex durable;
  /// What this peer proposed and another one's log did not have: whether it happened is known when something
  /// is committed in its place.
  std::map<std::pair<Term, LogIndex>, EntryUnderWay> lost;

  /// Since when a change of members waits for one that has not heard of the last.
  SteadyTime unsettled_at = SteadyTime::never();
  /// When somebody was last known to lead it.
  SteadyTime led_at;
  /// Until this entry is applied, another peer may lead already.
  LogIndex sure_from;

  RestartHorizon horizon;
  /// Set while the shard is rebuilt because it lost entries: the snapshot must reach beyond this index.
  std::optional<LogIndex> lost_through;
  /// Users or members have changed since the last checkpoint began.
  bool access_changed = false;

  /// What the last checkpoint holds.
  port::SnapshotMeta saved;
  StateTransfer transfer;
  LeaderContact leader_contact;
  /// Of the peers that answer this one, or that it answers.
  std::map<PeerId, PeerStanding> standings;
  /// All peers as who leads last told of them; and when that was told, also by this peer.
  port::ClusterView leaders_view;
  SteadyTime view_told_at;
  Comparison comparison;
  /// The newest entry version that all peers read. Only rises.
  std::uint16_t entry_version = 0;

  /// Of the catalog only.
  AppliedChanges applied_changes;
  SendFence send_fence;

  Waiters waiters;
  /// Queues whose waiters are to be looked at when the next entry is cut.
  std::unordered_set<QueueId> hot;
  /// What riding waiters may take, per queue.
  std::unordered_map<QueueId, Supply> promised;

  Moves moves;
  /// Queues whose windows, and schedules whose runs are to be resolved further.
  std::unordered_set<QueueId> calendars;
  std::set<engine::ScheduleKey> schedules;
  /// Those of them whose zones could not be read: they have another turn later, and hold up no others.
  std::unordered_set<QueueId> calendars_put_off;
  std::set<engine::ScheduleKey> schedules_put_off;
  /// Who waits for what becomes of a message, by message and place.
  std::map<std::pair<MessageId, std::uint64_t>, std::shared_ptr<OutcomeRequest>> outcome_waiters;

  /// Senders that wait for room, per queue (S15).
  std::map<QueueId, SendLine> lines;
  /// Queues whose lines are to be looked at.
  std::set<QueueId> rooms;
  /// How many wait in all lines, and what they send.
  std::size_t blocked = 0;
  std::size_t blocked_bytes = 0;

  std::uint64_t last_place = 0;
  /// Senders in line and those who wait for outcomes, by deadline and place.
  std::map<std::pair<SteadyTime, std::uint64_t>, Request*> waits;

  /// A tick is to be logged although nobody asks for anything.
  bool tick_now = false;
  /// When the next tick is due; unknown after something was applied.
  SteadyTime due_at = SteadyTime::never();
  bool due_known = false;
  /// The last entry stopped at a bound.
  bool more_due = false;
  /// It left rows to reclaim.
  bool reclaims = false;
  /// Something was applied since a checkpoint was last considered.
  bool changed = true;
  /// Somebody found no room on the disk: a checkpoint may make some.
  bool pressed = false;
  /// When the last entry was stamped.
  SteadyTime stamped_at;
  /// Log bytes since the last checkpoint began.
  std::size_t log_bytes = 0;
  /// For `interval`: by when what is queued must be written.
  SteadyTime write_by = SteadyTime::never();
  /// Nothing else is acknowledged before this entry of the interval shard is durable.
  LogIndex opened_at;
  /// Of the newest record found at open.
  port::EntryType last_record_type = port::EntryType::command;
  std::optional<CloseMark> close_mark;
  /// Set when the shard stopped: every request gets it.
  Error stopped;
  Rebuild rebuild = Rebuild::none;
  /// Not before then it asks again.
  SteadyTime ask_at;

  engine::Effects effects;
  /// Of the entry that is cut; in a memory shard also of the one that is applied.
  std::vector<engine::Command> commands;
  /// What the entry being cut sends, per queue.
  std::vector<std::pair<QueueId, Supply>> arriving;

  bool is_stopped() const noexcept { return stopped.code != errc::ok; }
  /// Of the catalog: whether logins and rights can be checked here.
  bool knows_access() const { return horizon.covers_access(machine->applied()); }
  /// The last entry that this peer may have acknowledged. Of a replicated shard.
  LogIndex promised_through() const { return std::max(group->last(), lost_through.value_or(LogIndex())); }
  /// Of a shard that all peers have.
  port::PeerProgress progress() const { return {group->term(), machine->applied(), machine->digest()}; }
};

}  // namespace peerq::node
