#pragma once
// The commands that a log entry carries. They are views that own nothing: each is valid as long as the
// entry's bytes and the decoder that produced it. The codec port converts between bytes and commands.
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
#include "peerq/engine/rows/clock_state.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The newest version of the state machine's rules. A rule may change only under a new version, and an entry
/// of a version above this one is refused (S53).
inline constexpr std::uint16_t entry_version = 8;
/// The version of an entry that needs no newer rule (`version_needed`), so that older releases can read it.
inline constexpr std::uint16_t entry_version_base = 3;
/// From this version on, a redrive is refunded for a message that its target refuses.
inline constexpr std::uint16_t entry_version_refunds = 4;
/// From this version on, the catalog has spread queues and their shards.
inline constexpr std::uint16_t entry_version_shards = 5;
/// From this version on, users have access keys.
inline constexpr std::uint16_t entry_version_access_keys = 6;
/// From this version on, there is the right `monitor`.
inline constexpr std::uint16_t entry_version_monitor_right = 7;
/// From this version on, a sent message can have a past.
inline constexpr std::uint16_t entry_version_message_pasts = 7;
/// From this version on, a spread shard that has lost its majority can be recovered.
inline constexpr std::uint16_t entry_version_shard_recovery = 7;
/// From this version on, members have zones, and the cluster can choose its voters.
inline constexpr std::uint16_t entry_version_zones = 7;
/// From this version on, a new queue gets fewer parts instead of one on a shard without a majority.
inline constexpr std::uint16_t entry_version_live_shards = 7;
/// From this version on, a queue can be spread after its creation.
inline constexpr std::uint16_t entry_version_spreading = 7;
/// From this version on, a session's settlement can take several entries too (S44). The leader asks for it
/// when a queue has many leases.
inline constexpr std::uint16_t entry_version_paced_settles = 7;
/// From this version on, sends and settlements can follow the rules of SQS (S87). In an older entry the
/// request for them is ignored, as older releases ignore it.
inline constexpr std::uint16_t entry_version_sqs_rules = 7;
/// From this version on, a shard stores its clock lag, and planned runs can be replaced (S64, S91).
inline constexpr std::uint16_t entry_version_clock_steps = 8;
/// Adds the list of numbered queue options. Each of them has its own version, in the table of options.
inline constexpr std::uint16_t entry_version_numbered_options = 8;

/// The entry versions that the peers of a cluster can read. The leader writes no version that a peer cannot
/// read.
struct EntryVersions {
  /// Assumed of every peer, including one that has not reported its version yet.
  std::uint16_t common = 3;
  std::uint16_t newest = entry_version;
};

/// **Errors** version_mismatch if `version` is 0 or above `newest`, the newest version that this peer reads.
inline Error check_entry_version(std::uint16_t version, std::uint16_t newest = entry_version) {
  if (version != 0 && version <= newest) return {};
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
  /// The encoded message (docs/internals/wire_formats.md, message). The engine never reads it.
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
  /// Set by the sender, or derived from the body by the proposer (S17).
  Bytes deduplication_id = {};
  /// Until when the outcome is kept for a waiting requester, under the message's id (S77). Negative: that
  /// many ms after the entry's wall time. 0: no outcome is kept.
  WallTime outcome_until = {};
  /// Set by a part that forwards the message, if it has the deduplication id (S86); 0 = none.
  MessageId duplicate_of = {};
  /// Of an imported message: an encoded `MessagePast`. Otherwise empty.
  Bytes past = {};
};

struct Send {
  QueueId queue;
  /// All or nothing (S14).
  bool atomic = false;
  std::span<const SendItem> items;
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
};

/// One queue of a `ReceiveSeveral`, and its weight.
struct WeightedQueue {
  QueueId queue;
  std::uint32_t weight = 1;
};

/// Receives up to `max_messages` in total from several queues of one shard, shared by weight (S27).
struct ReceiveSeveral {
  std::span<const WeightedQueue> queues;
  std::uint32_t max_messages = 1;
  std::uint64_t max_bytes = limits::receive_bytes_default;
  std::int64_t visibility_ms = 0;
  /// As in `Receive`.
  bool bind_to_session = false;
};

/// Identifies one lease of one message in a queue. Attempt 0 stands for a lease of an earlier receipt epoch,
/// which is older than every current lease (S58).
struct LeaseRef {
  Sequence sequence;
  std::uint32_t attempt = 0;

  friend constexpr auto operator<=>(const LeaseRef&, const LeaseRef&) = default;
};

enum class Verb : std::uint8_t { erase, extend, nack, release, reject };

/// One receipt of a delete, extend, nack, release or reject.
struct SettleItem {
  LeaseRef lease;
  /// extend: duration in ms from now; nack: delay in ms, -1 = the queue's retry policy.
  std::int64_t value_ms = -1;
  /// nack, reject: the reason, truncated to 1 KiB.
  Bytes reason = {};
  /// erase: the result for a waiting requester (S77), as an encoded message; may be empty.
  Bytes result = {};
  /// erase, extend: follows S87. All items of a command have the same value.
  bool sqs_rules = false;
};

struct Settle {
  QueueId queue;
  Verb verb = Verb::erase;
  std::span<const SettleItem> items;
};

/// Makes parked messages ready (S67): those in `ids`, or if it is empty, up to `max_messages` from the front.
struct Kick {
  QueueId queue;
  std::span<const MessageId> ids;
  std::uint32_t max_messages = 0;
};

struct Purge {
  QueueId queue;
};

/// Deletes delayed, ready or parked messages (S66).
struct Cancel {
  QueueId queue;
  std::span<const MessageId> ids;
};

/// Deletes and sends in one shard: all or nothing (S76).
struct Transact {
  struct Part {
    QueueId queue;
    std::span<const SettleItem> erases;
    std::span<const SendItem> sends;
  };
  std::span<const Part> parts;

  /// How errors name a delete, by its position in its part. Sessions store this text: do not change it.
  static std::string name_of_erase(std::size_t place, std::string_view queue) {
    return "delete " + std::to_string(place) + " of queue " + std::string(queue);
  }
};

enum class GroupVerb : std::uint8_t {
  pause,   ///< deliveries stop
  resume,  ///< deliveries continue
  park,    ///< as if its first message had used up its attempts under `park_group`
  unpark   ///< also resets the receive count of its first message
};

/// Changes the state of one group on behalf of an operator.
struct ChangeGroup {
  QueueId queue;
  GroupVerb verb = GroupVerb::pause;
  Bytes group_id;
};

/// Moves the ready messages of a dead-letter queue back to their sources, or to `target` (S39). A queue runs
/// one redrive at a time.
struct StartRedrive {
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
};

struct StopRedrive {
  QueueId queue;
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
};

/// The target shard's answer to an `Arrive`. Unless `refused` is `ok`, the message stays in `queue`.
struct Moved {
  QueueId queue;
  QueueId target = {};
  std::uint64_t transfer = 0;
  errc refused = errc::ok;
};

/// Opens the session, or keeps it alive (S18). The client chooses the id as 64 random bits.
struct OpenSession {
  SessionId session;
  /// The session ends this long after its last request. Ignored if it is already open.
  std::int64_t idle_ms = limits::session_idle_default.count();
};

struct CloseSession {
  SessionId session;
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
};

struct RemoveSchedule {
  QueueId queue;
  std::string_view name;
};

/// The next times at which the queue's delivery windows alternately open and close, as resolved by the
/// proposer (S78).
struct SetWindow {
  QueueId queue;
  /// The configuration version that the times were resolved for. The command is ignored for any other.
  std::uint64_t version = 0;
  bool open = true;
  std::span<const std::int64_t> turns_ms;
};

/// Passes a queue's configuration from the catalog to its shard. It is repeated until confirmed, and the
/// version makes it idempotent.
struct Configure {
  QueueConfig config;
  /// The queue is deleted: its rows are reclaimed in slices.
  bool removed = false;
};

/// Tells a new part which of its groups must wait for its parent (S86).
struct AwaitGroups {
  QueueId queue;
  GroupRange range;
};

/// Used when the shard may have lost the end of its log. New messages get numbers of at least `number_floor`,
/// and earlier receipts become stale (S58, S82). In the catalog, the floor applies to new queue ids.
struct NewEpoch {
  std::uint64_t number_floor = 0;
};

/// Records a step of the clock, its correction or its confirmation (S64). It comes first in its entry.
struct SetClockLag {
  ClockLag lag;
};

/// Does nothing. It gives an entry a reason to exist, so that its timestamps fire due timers.
struct Tick {};

using CommandBody =
    std::variant<Tick, Send, Receive, Settle, Kick, Purge, Configure, CreateQueue, UpdateQueue, PauseQueue,
                 DeleteQueue, Configured, NewEpoch, ReceiveSeveral, Cancel, Transact, ChangeGroup,
                 StartRedrive, StopRedrive, Arrive, Moved, OpenSession, CloseSession, PutSchedule,
                 ExtendSchedule, RemoveSchedule, SetWindow, PutUser, RemoveUser, GrantRights, RevokeRights,
                 ChangeMembers, ChangeShards, AddAccessKey, RemoveAccessKey, SpreadQueue, AdvanceSpreading,
                 AwaitGroups, SetClockLag>;

struct Command {
  Origin origin;
  CommandBody body;
};

/// Whether a version without spread shards would misread the command.
inline bool concerns_shards(const CommandBody& body) noexcept {
  if (const auto* create = std::get_if<CreateQueue>(&body))
    return !create->holders.empty() || !create->options.beside.empty();
  if (const auto* change = std::get_if<ChangeMembers>(&body)) return change->holds_shards;
  return std::holds_alternative<ChangeShards>(body) || std::holds_alternative<SpreadQueue>(body);
}

inline bool concerns_access_keys(const CommandBody& body) noexcept {
  return std::holds_alternative<AddAccessKey>(body) || std::holds_alternative<RemoveAccessKey>(body);
}

inline bool concerns_monitor_right(const CommandBody& body) noexcept {
  if (const auto* grant = std::get_if<GrantRights>(&body)) return grant->rights.has(Right::monitor);
  const auto* revoke = std::get_if<RevokeRights>(&body);
  return revoke != nullptr && revoke->rights.has(Right::monitor);
}

inline bool have_pasts(std::span<const SendItem> items) noexcept {
  for (const SendItem& item : items) {
    if (!item.past.empty()) return true;
  }
  return false;
}

inline bool is_shard_recovery(const CommandBody& body) noexcept {
  const auto* change = std::get_if<ChangeShards>(&body);
  return change != nullptr && change->verb == ShardVerb::recover;
}

/// Whether a version without zones and reserve voters would misread the command.
inline bool concerns_zones(const CommandBody& body) noexcept {
  const auto* change = std::get_if<ChangeMembers>(&body);
  return change != nullptr &&
         (change->is_reserve || !change->zone.empty() || change->verb > MemberVerb::begin);
}

/// Whether a version that spreads only new queues would misread the command. A send with `duplicate_of` does
/// not count: it follows an entry of the catalog that no such version passes.
inline bool concerns_spreading(const CommandBody& body) noexcept {
  if (const auto* configure = std::get_if<Configure>(&body)) return configure->config.role.is_used();
  return std::holds_alternative<SpreadQueue>(body) || std::holds_alternative<AdvanceSpreading>(body) ||
         std::holds_alternative<AwaitGroups>(body);
}

inline bool asks_for_sqs_rules(const CommandBody& body) noexcept {
  const auto asks = [](const auto& items) { return !items.empty() && items[0].sqs_rules; };
  if (const auto* send = std::get_if<Send>(&body)) return asks(send->items);
  if (const auto* settle = std::get_if<Settle>(&body)) return asks(settle->items);
  if (const auto* transact = std::get_if<Transact>(&body)) {
    for (const Transact::Part& part : transact->parts) {
      if (asks(part.sends)) return true;
    }
  }
  return false;
}

inline bool concerns_clock_steps(const CommandBody& body) noexcept {
  if (const auto* extend = std::get_if<ExtendSchedule>(&body)) return extend->replaces;
  return std::holds_alternative<SetClockLag>(body);
}

/// The entry version that the command's numbered queue options need, or 0 if it sets none.
inline std::uint16_t version_of_options(const CommandBody& body) noexcept {
  using peerq::detail::numbered_options_version;
  if (const auto* create = std::get_if<CreateQueue>(&body)) return numbered_options_version(create->options);
  if (const auto* update = std::get_if<UpdateQueue>(&body)) return numbered_options_version(update->options);
  if (const auto* configure = std::get_if<Configure>(&body))
    return numbered_options_version(configure->config.options);
  return 0;
}

/// The lowest entry version under which the command follows the current rules.
inline std::uint16_t version_needed_by(const CommandBody& body) noexcept {
  if (const std::uint16_t version = version_of_options(body); version != 0) return version;
  if (concerns_clock_steps(body)) return entry_version_clock_steps;
  if (asks_for_sqs_rules(body)) return entry_version_sqs_rules;
  if (is_shard_recovery(body)) return entry_version_shard_recovery;
  if (concerns_zones(body)) return entry_version_zones;
  if (concerns_spreading(body)) return entry_version_spreading;
  if (concerns_monitor_right(body)) return entry_version_monitor_right;
  const auto* send = std::get_if<Send>(&body);
  if (send != nullptr && have_pasts(send->items)) return entry_version_message_pasts;
  const auto* create = std::get_if<CreateQueue>(&body);
  if (create != nullptr && !create->holders.empty()) return entry_version_live_shards;
  if (concerns_access_keys(body)) return entry_version_access_keys;
  if (concerns_shards(body)) return entry_version_shards;
  const auto* moved = std::get_if<Moved>(&body);
  return moved != nullptr && moved->refused != errc::ok ? entry_version_refunds : entry_version_base;
}

/// The highest version that any of the commands needs.
inline std::uint16_t version_needed(std::span<const Command> commands) noexcept {
  std::uint16_t version = entry_version_base;
  for (const Command& command : commands) version = std::max(version, version_needed_by(command.body));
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
