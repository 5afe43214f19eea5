#pragma once
// The commands that a log entry carries. They are views that own nothing: each is valid as long as the
// entry's bytes and the decoder that produced it. The codec port converts between bytes and commands.
// Each command declares its `traits` (traits.hpp) and its layout, `fields` (fields.hpp).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/catalog_commands.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/commands/traits.hpp"
#include "peerq/engine/rows/clock_state.hpp"

namespace peerq::engine {
inline namespace v1 {

constexpr bool reads_entry_version(std::uint16_t version, std::uint16_t newest = entry_version) noexcept {
  return version != 0 && version <= newest;
}

/// **Errors** version_mismatch if `version` is 0 or above `newest`, the newest version that this peer reads.
inline Error check_entry_version(std::uint16_t version, std::uint16_t newest = entry_version) {
  if (reads_entry_version(version, newest)) return {};
  return {errc::version_mismatch, "a log entry has format version " + std::to_string(version) +
                                      ", but this peerq reads only up to " + std::to_string(newest) +
                                      "; upgrade it"};
}

/// The fields at the start of every entry.
struct EntryHeader {
  std::uint16_t version = entry_version_base;
  Stamps stamps;
  PeerId proposer;
  /// Suspends time-to-live and retention. Only older releases set it, while their clock is suspect (S64).
  bool expiry_halted = false;
  /// The proposer's disk is full. Schedule runs are lost; redrives and expiry into dead-letter queues are
  /// suspended (S54, S79).
  bool storage_full = false;
  /// Suspends reclaiming until the proposer has written its pending checkpoint (S8).
  bool reclaim_rests = false;

  constexpr EntryRules rules() const noexcept { return {version}; }
  friend bool operator==(const EntryHeader&, const EntryHeader&) = default;
};

/// The sender of a command, for detecting retries (S18). Session and sequence are 0 for a command outside any
/// session.
struct Origin {
  SessionId session;
  std::uint64_t sequence = 0;
  PrincipalId principal;

  friend bool operator==(const Origin&, const Origin&) = default;
};

/// One message of a send.
struct SendItem {
  /// The encoded message (docs/contributing/wire_formats.md, message). The engine never reads it.
  Bytes payload;
  /// A buffer that holds exactly `payload` and can be shared; null if `payload` is part of the entry's bytes.
  const SharedBytes* own = nullptr;
  /// Body and attributes, as counted against the limits.
  std::uint32_t counted_bytes = 0;
  std::uint8_t priority = limits::priority_default;
  /// Follows S87. All items of a command have the same value.
  bool sqs_rules = false;
  /// When the message becomes ready. Positive: at this time, or now if it has passed. Negative: that many ms
  /// after the entry's wall time. 0: after the queue's delay. An explicit delay of 0 is therefore written as
  /// 1, a time long past.
  WallTime due = {};
  /// Time-to-live in ms from the due time; 0 = the queue's; -1 = none.
  std::int64_t time_to_live_ms = 0;
  Bytes group_id = {};
  /// Set by the sender, or derived from the content by the proposer (S17).
  Bytes deduplication_id = {};
  /// Until when the outcome is kept for a waiting requester, under the message's id (S77). Negative: that
  /// many ms after the entry's wall time. 0: no outcome is kept.
  WallTime outcome_until = {};
  /// Set by a part that forwards the message, if it has the deduplication id (S86); 0 = none.
  MessageId duplicate_of = {};
  /// Of an imported message: an encoded `MessagePast`. Otherwise empty.
  Bytes past = {};
  /// The proposer sets these two in a send to a topic: the message's subject, and its deduplication id in the
  /// subscribers that deduplicate by content.
  Bytes subject = {};
  Bytes content_id = {};
  /// Takes the place of `deduplication_id` under `keep_first` and `keep_last`. Other queues ignore it (S109).
  Bytes unique_key = {};
  /// Of a publish: each copy gets the shorter of this time-to-live and its queue's (S104). 0 = no limit.
  std::int64_t time_to_live_max_ms = 0;
  /// Set by the proposer of a publish: under `keep_last`, the delay is not capped (S97).
  bool restarts_window = false;

  /// Whether it sets one of the last two fields, which exist because subscribers differ in their options.
  constexpr bool has_subscriber_times() const noexcept { return time_to_live_max_ms != 0 || restarts_window; }

  static void fields(auto& self, auto visit) {
    visit(self.payload, self.own, self.counted_bytes, self.priority, self.sqs_rules, self.due,
          self.time_to_live_ms, self.group_id, self.deduplication_id, self.outcome_until, self.duplicate_of,
          self.past, self.subject, self.content_id, self.unique_key, self.time_to_live_max_ms,
          self.restarts_window);
  }
};

/// The id by which a queue with these options compares the message with others; empty = none.
constexpr Bytes compared_id(const QueueOptions& queue, const SendItem& item) noexcept {
  const bool uses_key = !item.unique_key.empty() && queue.deduplication_mode != DeduplicationMode::window;
  return uses_key ? item.unique_key : item.deduplication_id;
}

inline bool have_pasts(std::span<const SendItem> items) noexcept {
  for (const SendItem& item : items) {
    if (!item.past.empty()) return true;
  }
  return false;
}

/// If `queue` is a topic, it publishes the messages (S99). So do the sends of a `Transact`.
struct Send {
  QueueId queue;
  /// All or nothing (S14).
  bool atomic = false;
  std::span<const SendItem> items;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::send,
                                        .fanout = Fanout::custom,
                                        .has_own_request = true};
  static void fields(auto& self, auto visit) { visit(self.queue, self.atomic, self.items); }
};

struct Receive {
  QueueId queue;
  std::uint32_t max_messages = 1;
  std::uint64_t max_bytes = limits::receive_bytes_default;
  /// 0 = the queue's visibility timeout.
  std::int64_t visibility_ms = 0;
  /// At-most-once delivery: delete each message as it is delivered (S69).
  bool erase = false;
  /// Empty = none (S21).
  Bytes attempt_id = {};
  /// The leases end with the session of the command's origin (S70).
  bool bind_to_session = false;
  /// The messages will wait in a worker's window. Each remembers the turn that it has spent, for an unseen
  /// return (S110), and a FIFO group gives only one (S43). It has no effect with `erase`, or in a queue that
  /// has never had a group.
  bool is_for_window = false;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::receive,
                                        .fanout = Fanout::custom,
                                        .has_own_request = true};
  static void fields(auto& self, auto visit) {
    visit(self.queue, self.max_messages, self.max_bytes, self.visibility_ms, self.erase, self.attempt_id,
          self.bind_to_session, self.is_for_window);
  }
  Feature feature() const noexcept { return is_for_window ? features::window_receives : features::none; }
};

/// One queue of a `ReceiveSeveral`, and its weight.
struct WeightedQueue {
  QueueId queue;
  std::uint32_t weight = 1;

  static void fields(auto& self, auto visit) { visit(self.queue, self.weight); }
};

/// Receives up to `max_messages` in total from several queues of one shard, shared by weight (S27).
struct ReceiveSeveral {
  std::span<const WeightedQueue> queues;
  std::uint32_t max_messages = 1;
  std::uint64_t max_bytes = limits::receive_bytes_default;
  std::int64_t visibility_ms = 0;
  /// As in `Receive`.
  bool bind_to_session = false;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::receive,
                                        .fanout = Fanout::custom,
                                        .has_own_request = true};
  static void fields(auto& self, auto visit) {
    visit(self.queues, self.max_messages, self.max_bytes, self.visibility_ms, self.bind_to_session);
  }
};

/// Identifies one lease of one message in a queue. Attempt 0 stands for a lease of an earlier receipt epoch,
/// which is older than every current lease (S58).
struct LeaseRef {
  Sequence sequence;
  std::uint32_t attempt = 0;

  friend constexpr auto operator<=>(const LeaseRef&, const LeaseRef&) = default;
  static void fields(auto& self, auto visit) { visit(self.sequence, self.attempt); }
};

enum class Verb : std::uint8_t { erase, extend, nack, release, reject };

/// The `SettleItem::value_ms` of a release whose message no user has seen (S110).
inline constexpr std::int64_t released_unseen = -2;
/// That of a reject whose caller stops working on the FIFO group if the reply says that it is parked (S45).
inline constexpr std::int64_t reject_may_park = -3;

/// One receipt of a delete, extend, nack, release or reject.
struct SettleItem {
  LeaseRef lease;
  /// extend: duration in ms from now; nack: delay in ms, -1 = the queue's retry policy;
  /// release: `released_unseen`, a positive delay in ms, or any other value for a plain release;
  /// reject: `reject_may_park`, or any other value if the group must continue.
  std::int64_t value_ms = -1;
  /// nack, reject: the reason, truncated to 1 KiB.
  Bytes reason = {};
  /// erase: the result for a waiting requester (S77), as an encoded message; may be empty.
  Bytes result = {};
  /// erase, extend: follows S87. All items of a command have the same value.
  bool sqs_rules = false;

  static void fields(auto& self, auto visit) {
    visit(self.lease, self.value_ms, self.reason, self.result, self.sqs_rules);
  }
};

struct Settle {
  QueueId queue;
  Verb verb = Verb::erase;
  std::span<const SettleItem> items;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::receive,
                                        .fanout = Fanout::custom,
                                        .has_own_request = true};
  static void fields(auto& self, auto visit) { visit(self.queue, self.verb, self.items); }
};

/// Makes parked messages ready (S67): those in `ids`, or if it is empty, up to `max_messages` from the front.
struct Kick {
  QueueId queue;
  std::span<const MessageId> ids;
  std::uint32_t max_messages = 0;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::custom,
                                        .audit = custom_audit,
                                        .counts_messages = true};
  static void fields(auto& self, auto visit) { visit(self.queue, self.ids, self.max_messages); }
};

/// Ends the retry delays of these messages (S124).
struct RetryNow {
  QueueId queue;
  std::span<const MessageId> ids;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::all_parts,
                                        .audit = "retry {1} of {0} now",
                                        .counts_messages = true,
                                        .row_kind = 10};
  static void fields(auto& self, auto visit) { visit(self.queue, self.ids); }
};

struct Purge {
  QueueId queue;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::all_parts,
                                        .audit = "purge {0}",
                                        .counts_messages = true};
  static void fields(auto& self, auto visit) { visit(self.queue); }
};

/// Deletes delayed, ready or parked messages (S66).
struct Cancel {
  QueueId queue;
  std::span<const MessageId> ids;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::all_parts,
                                        .audit = custom_audit,
                                        .counts_messages = true};
  static void fields(auto& self, auto visit) { visit(self.queue, self.ids); }
};

/// Deletes messages, even if they are in flight (S98).
struct CancelRunning {
  QueueId queue;
  std::span<const MessageId> ids;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::all_parts,
                                        .audit = "cancel running {1} of {0}",
                                        .counts_messages = true,
                                        .row_kind = 2};
  static void fields(auto& self, auto visit) { visit(self.queue, self.ids); }
};

/// Deletes the message that holds a key, if there is one (S109).
struct CancelByKey {
  QueueId queue;
  Bytes unique_key;
  /// Used only with the scope `group`.
  Bytes group_id;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::custom,
                                        .audit = "cancel key {1} of {0}",
                                        .counts_messages = true,
                                        .row_kind = 5};
  static void fields(auto& self, auto visit) { visit(self.queue, self.unique_key, self.group_id); }

  /// **Errors** invalid_argument.
  Error check() const {
    if (unique_key.empty() || unique_key.size() > limits::deduplication_id_size_max)
      return {errc::invalid_argument,
              "unique_key must have 1 to " + std::to_string(limits::deduplication_id_size_max) + " bytes"};
    if (group_id.size() > limits::group_id_size_max)
      return {errc::invalid_argument,
              "group_id is at most " + std::to_string(limits::group_id_size_max) + " bytes"};
    return {};
  }
};

/// Deletes and sends in one shard: all or nothing (S76).
struct Transact {
  struct Part {
    QueueId queue;
    std::span<const SettleItem> erases;
    std::span<const SendItem> sends;

    static void fields(auto& self, auto visit) { visit(self.queue, self.erases, self.sends); }
  };
  std::span<const Part> parts;

  /// How errors name a delete, by its position in its part. Sessions store this text: do not change it.
  static std::string name_of_erase(std::size_t place, std::string_view queue) {
    return "delete " + std::to_string(place) + " of queue " + std::string(queue);
  }

  /// A part needs the right of a `Settle` for its deletes, and that of a `Send` for its sends.
  static constexpr CommandTraits traits{
      .scope = Scope::queue, .callers = Callers::clients, .fanout = Fanout::custom, .has_own_request = true};
  static void fields(auto& self, auto visit) { visit(self.parts); }
};

enum class GroupVerb : std::uint8_t {
  pause,         ///< deliveries stop
  resume,        ///< deliveries continue
  park,          ///< until it is unparked, even if a failure has parked it already
  unpark,        ///< also resets the receive count of its first message
  park_failed,   ///< as if its first message had failed; in an empty group, the first one to arrive
  unpark_failed  ///< as `unpark`, but only if a failure has parked it; the reply then counts it
};

/// Changes the state of one group on behalf of an operator.
struct ChangeGroup {
  QueueId queue;
  GroupVerb verb = GroupVerb::pause;
  Bytes group_id;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::custom,
                                        .audit = custom_audit};
  static void fields(auto& self, auto visit) { visit(self.queue, self.verb, self.group_id); }
  Feature feature() const noexcept {
    return verb >= GroupVerb::park_failed ? features::parking_causes : features::none;
  }
  /// Whether the command stops the group's deliveries.
  bool holds() const noexcept {
    return verb == GroupVerb::pause || verb == GroupVerb::park || verb == GroupVerb::park_failed;
  }
};

/// Moves the ready messages of a dead-letter queue back to their sources, or to `target` (S39). A queue runs
/// one redrive at a time.
struct StartRedrive {
  /// With a target, this value of `causes` also selects the messages that are no dead letters. In older
  /// entries, it selects all dead letters.
  static constexpr std::uint32_t all_messages = 0x7fff'ffff;

  QueueId queue = {};
  /// 0 = each message's own source.
  QueueId target = {};
  /// Selects messages by cause (bit n = `Cause` n); 0 = all.
  std::uint32_t causes = 0;
  /// Selects messages dead-lettered by a queue of this name, which may no longer exist; empty = all.
  std::string_view source = {};
  /// The maximum messages per second; 0 = no limit.
  std::uint32_t rate = 0;
  /// The maximum number of messages to move; 0 = all that are in the queue now.
  std::uint64_t max_messages = 0;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::custom,
                                        .audit = custom_audit};
  bool selects_all_messages() const noexcept { return causes == all_messages && target != QueueId(); }
  static void fields(auto& self, auto visit) {
    visit(self.queue, self.target, self.causes, self.source, self.rate, self.max_messages);
  }
};

struct StopRedrive {
  QueueId queue;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::all_parts,
                                        .audit = "stop the redrive of {0}"};
  static void fields(auto& self, auto visit) { visit(self.queue); }
};

/// One batch of a bulk action: redrives or deletes the listed dead letters, in order (S108).
struct ResolveDeadLetters {
  QueueId queue = {};
  /// The part of a spread queue that has the messages.
  std::uint8_t part = 0;
  bool deletes = false;
  /// As in `StartRedrive`.
  QueueId target = {};
  std::span<const MessageId> ids = {};
  /// Where the caller saw each of `ids`. A message that has left and come back has another sequence.
  std::span<const Sequence> sequences = {};
  /// Only for the audit log: a number that all batches of an action share, and the caller's filter in words.
  std::uint64_t action = 0;
  std::string_view description = {};

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::custom,
                                        .audit = custom_audit,
                                        .row_kind = 4};
  static void fields(auto& self, auto visit) {
    visit(self.queue, self.part, self.deletes, self.target, self.ids, self.sequences, self.action,
          self.description);
  }
};

/// A message that another shard dead-letters or redrives (S41). It arrives once, however often the command is
/// repeated.
struct Arrive {
  QueueId queue;
  MessageId id;
  /// The source queue, which counts the message until the transfer is confirmed, and the message's number in
  /// the chain from that queue to this one. A chain arrives in order and without gaps, which is how
  /// duplicates are detected.
  QueueId from;
  std::uint64_t transfer = 0;
  /// The previous number in the chain; 0 starts a new chain.
  std::uint64_t after = 0;
  Bytes payload;
  const SharedBytes* own = nullptr;
  std::uint32_t counted_bytes = 0;
  std::uint8_t priority = limits::priority_default;
  std::uint32_t attempt = 0;
  WallTime first_sent;
  /// The time-to-live in ms, which a redrive restarts; 0 = none.
  std::int64_t time_to_live_ms = 0;
  bool redriven = false;
  Bytes group_id;
  /// Encoded `NoteRow`.
  Bytes note;

  static constexpr CommandTraits traits{.scope = Scope::internal, .callers = Callers::peers};
  static void fields(auto& self, auto visit) {
    visit(self.queue, self.id, self.from, self.transfer, self.after, self.payload, self.own,
          self.counted_bytes, self.priority, self.attempt, self.first_sent, self.time_to_live_ms,
          self.redriven, self.group_id, self.note);
  }
};

/// The target shard's answer to an `Arrive`. Unless `refused` is `ok`, the message stays in `queue`.
struct Moved {
  QueueId queue;
  QueueId target = {};
  std::uint64_t transfer = 0;
  errc refused = errc::ok;

  static constexpr CommandTraits traits{.scope = Scope::internal};
  static void fields(auto& self, auto visit) { visit(self.queue, self.target, self.transfer, self.refused); }
};

/// Opens the session, or keeps it alive (S18). The client chooses the id as 64 random bits.
struct OpenSession {
  SessionId session;
  /// The session ends this long after its last request. Ignored if it is already open.
  std::int64_t idle_ms = limits::session_idle_default.count();

  static constexpr CommandTraits traits{
      .scope = Scope::queue, .callers = Callers::clients, .has_own_request = true};
  static void fields(auto& self, auto visit) { visit(self.session, self.idle_ms); }
};

struct CloseSession {
  SessionId session;

  static constexpr CommandTraits traits{
      .scope = Scope::queue, .callers = Callers::clients, .has_own_request = true};
  static void fields(auto& self, auto visit) { visit(self.session); }
};

/// Creates or replaces a recurring schedule. The proposer resolves the times of its runs (S79).
struct PutSchedule {
  QueueId queue;
  std::string_view name;
  /// The specification as the user wrote it. The engine stores it without interpreting it.
  std::string_view specification;
  std::string_view zone;
  MissedRuns missed = MissedRuns::one;
  /// The time from which intervals are counted.
  WallTime anchor;
  SendItem item;
  /// The next runs in order; the proposer adds more before they are used up.
  std::span<const std::int64_t> runs_ms;
  /// The number of schedules on other shards, because the limit applies to all shards together.
  std::uint32_t elsewhere = 0;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::custom,
                                        .audit = "set schedule {1} of {0} to {2}"};
  static void fields(auto& self, auto visit) {
    visit(self.queue, self.name, self.specification, self.zone, self.missed, self.anchor, self.item,
          self.runs_ms, self.elsewhere);
  }
};

struct ExtendSchedule {
  QueueId queue;
  std::string_view name;
  /// The schedule version that the runs were resolved for. Runs for another version are ignored.
  std::uint64_t version = 0;
  std::span<const std::int64_t> runs_ms;
  /// The number of missed runs before `runs_ms` that the proposer skipped because they would send nothing.
  std::uint64_t missed = 0;
  /// The last known run before the skipped ones. Used only if `missed` is not 0.
  std::int64_t after_ms = 0;
  /// The runs take the place of all planned runs that are not due yet (S91).
  bool replaces = false;

  static constexpr CommandTraits traits{.scope = Scope::internal};
  static void fields(auto& self, auto visit) {
    visit(self.queue, self.name, self.version, self.runs_ms, self.missed, self.after_ms, self.replaces);
  }
};

struct RemoveSchedule {
  QueueId queue;
  std::string_view name;

  static constexpr CommandTraits traits{.scope = Scope::queue,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .fanout = Fanout::all_parts,
                                        .audit = "remove schedule {1} of {0}"};
  static void fields(auto& self, auto visit) { visit(self.queue, self.name); }
};

/// The next times at which the queue's delivery windows alternately open and close, as resolved by the
/// proposer (S78).
struct SetWindow {
  QueueId queue;
  /// The configuration version that the times were resolved for. The command is ignored for any other.
  std::uint64_t version = 0;
  bool open = true;
  std::span<const std::int64_t> turns_ms;

  static constexpr CommandTraits traits{.scope = Scope::internal};
  static void fields(auto& self, auto visit) { visit(self.queue, self.version, self.open, self.turns_ms); }
};

/// Passes a queue's configuration from the catalog to its shard. It is repeated until confirmed, and the
/// version makes it idempotent.
struct Configure {
  QueueConfig config;
  /// The queue is deleted: its rows are reclaimed in slices.
  bool removed = false;

  static constexpr CommandTraits traits{.scope = Scope::internal, .callers = Callers::peers};
  static void fields(auto& self, auto visit) { visit(self.config, self.removed); }
};

/// Tells a new part which of its groups must wait for its parent (S86).
struct AwaitGroups {
  QueueId queue;
  GroupRange range;

  static constexpr CommandTraits traits{.scope = Scope::internal, .callers = Callers::peers};
  static void fields(auto& self, auto visit) { visit(self.queue, self.range); }
};

/// Used when the shard may have lost the end of its log. New messages get numbers of at least `number_floor`,
/// and earlier receipts become stale (S58, S82). In the catalog, the floor applies to new queue ids.
struct NewEpoch {
  std::uint64_t number_floor = 0;

  static constexpr CommandTraits traits{.scope = Scope::internal};
  static void fields(auto& self, auto visit) { visit(self.number_floor); }
};

/// Records a step of the clock, its correction or its confirmation (S64). It comes first in its entry.
struct SetClockLag {
  ClockLag lag;

  static constexpr CommandTraits traits{.scope = Scope::internal, .row_kind = 1};
  static void fields(auto& self, auto visit) { visit(self.lag); }
};

/// Does nothing. It gives an entry a reason to exist, so that its timestamps fire due timers.
struct Tick {
  /// A client sends it to keep its session alive.
  static constexpr CommandTraits traits{.scope = Scope::internal, .callers = Callers::clients};
  static void fields(auto&, auto visit) { visit(); }
};

using CommandBody =
    std::variant<Tick, Send, Receive, Settle, Kick, Purge, Configure, CreateQueue, UpdateQueue, PauseQueue,
                 DeleteQueue, Configured, NewEpoch, ReceiveSeveral, Cancel, Transact, ChangeGroup,
                 StartRedrive, StopRedrive, Arrive, Moved, OpenSession, CloseSession, PutSchedule,
                 ExtendSchedule, RemoveSchedule, SetWindow, PutUser, RemoveUser, GrantRights, RevokeRights,
                 ChangeMembers, ChangeShards, AddAccessKey, RemoveAccessKey, SpreadQueue, AdvanceSpreading,
                 AwaitGroups, SetClockLag, CancelRunning, Subscribe, Unsubscribe, ResolveDeadLetters,
                 CreateSubscribedTopic, CancelByKey, RetryNow, MoveHome>;

struct Command {
  Origin origin;
  CommandBody body;
};

// Whether a decoded number is a value of its enum. Every enum in a command needs an overload.
constexpr bool is_enumerator(Verb verb) noexcept { return verb <= Verb::reject; }
constexpr bool is_enumerator(GroupVerb verb) noexcept { return verb <= GroupVerb::unpark_failed; }
constexpr bool is_enumerator(MemberVerb verb) noexcept { return verb <= MemberVerb::pass_vote; }
constexpr bool is_enumerator(ShardVerb verb) noexcept { return verb <= ShardVerb::recover; }
constexpr bool is_enumerator(MissedRuns missed) noexcept { return missed <= MissedRuns::all; }
constexpr bool is_enumerator(QueueType type) noexcept { return type <= QueueType::fifo; }
constexpr bool is_enumerator(QueuePlacement placement) noexcept {
  return placement <= QueuePlacement::spread;
}
inline bool is_enumerator(errc code) noexcept { return name_of(code) != "unknown"; }

namespace detail {

template <class Body>
Feature feature_in([[maybe_unused]] const CommandBody& body) noexcept {
  if constexpr (requires { &Body::feature; }) {
    return std::get<Body>(body).feature();
  } else {
    return Body::traits.feature;
  }
}

/// By the index in the variant. Tables compile much faster than `std::visit`.
template <class Variant>
struct CommandTable;
template <class... Bodies>
struct CommandTable<std::variant<Bodies...>> {
  static constexpr const CommandTraits* traits[]{&Bodies::traits...};
  using FeatureIn = Feature (*)(const CommandBody&) noexcept;
  static constexpr FeatureIn feature[]{&feature_in<Bodies>...};
};

}  // namespace detail

inline const CommandTraits& traits_of(const CommandBody& body) noexcept {
  return *detail::CommandTable<CommandBody>::traits[body.index()];
}

/// The entry version that the command's numbered queue options need, or 0 if it sets none.
inline std::uint16_t version_of_options(const CommandBody& body) noexcept {
  using peerq::detail::numbered_options_version;
  if (const auto* create = std::get_if<CreateQueue>(&body)) return numbered_options_version(create->options);
  if (const auto* update = std::get_if<UpdateQueue>(&body)) return numbered_options_version(update->options);
  if (const auto* subscribe = std::get_if<Subscribe>(&body))
    return numbered_options_version(subscribe->options);
  if (const auto* configure = std::get_if<Configure>(&body))
    return numbered_options_version(configure->config.options);
  return 0;
}

/// The newest feature that the command uses.
inline Feature feature_of(const CommandBody& body) noexcept {
  const Feature own = detail::CommandTable<CommandBody>::feature[body.index()](body);
  const std::uint16_t of_options = version_of_options(body);
  if (of_options <= own.version) return own;
  return {"these queue options", of_options, std::max(of_options, own.rules_version)};
}

/// Whether the command needs a node that can store spread shards.
inline bool concerns_shards(const CommandBody& body) noexcept {
  if (const auto* create = std::get_if<CreateQueue>(&body)) return create->is_placed();
  if (const auto* change = std::get_if<ChangeMembers>(&body)) return change->holds_shards;
  return std::holds_alternative<ChangeShards>(body) || std::holds_alternative<SpreadQueue>(body);
}

inline bool is_shard_recovery(const CommandBody& body) noexcept {
  const auto* change = std::get_if<ChangeShards>(&body);
  return change != nullptr && change->verb == ShardVerb::recover;
}

/// How a release uses entry versions. A test changes the fields to play another release.
struct EntryVersions {
  /// The newest version that it reads.
  std::uint16_t newest = entry_version;
  std::uint16_t floor = std::min(newest, entry_version_floor);
  Feature (*feature_of)(const CommandBody&) noexcept = engine::feature_of;
};

/// The version under which all the commands follow the current rules. It is at least the floor.
inline std::uint16_t version_needed(std::span<const Command> commands,
                                    const EntryVersions& versions = {}) noexcept {
  std::uint16_t version = versions.floor;
  for (const Command& command : commands)
    version = std::max(version, versions.feature_of(command.body).rules_version);
  return version;
}

/// A decoded entry: views into `bytes`.
struct EntryView {
  EntryHeader header;
  std::span<const Command> commands;
  /// The encoded entry, shared by the rows that keep a payload. Empty for an entry that is never written.
  SharedBytes bytes;
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
