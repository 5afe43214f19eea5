#pragma once
// Read-only queries on a shard's state, and their results.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/rows/member_rows.hpp"
#include "peerq/engine/rows/moving_rows.hpp"
#include "peerq/engine/rows/outcome_rows.hpp"
#include "peerq/engine/rows/queue_rows.hpp"
#include "peerq/engine/rows/rows.hpp"
#include "peerq/engine/rows/schedule_rows.hpp"
#include "peerq/engine/rows/user_rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// When the shard next needs an entry even if no request arrives.
struct NextDue {
  /// The earliest timer in lease time (lease, rate, redrive or session), or `never()`.
  LeaseTime lease = LeaseTime::never();
  /// The earliest wall-clock timer, or `never()`.
  WallTime wall = WallTime::never();
  /// Rows wait to be reclaimed or an entry stopped at a limit, so an entry is needed as soon as convenient.
  bool more = false;
  /// The only work behind `more` is reclaiming rows, placing groups and aging messages, which can wait for a
  /// checkpoint.
  bool only_reclaims = false;
  /// A timer in lease time other than a session's is pending, so a timestamp is logged every 10 s (S2).
  bool needs_stamps = false;
};

/// The log position that a finished checkpoint covers, and the Raft configuration at that position.
struct Checkpoint {
  LogIndex index;
  Term term;
  LogIndex configuration_index;
  std::string configuration;
};

/// The messages and bytes that count against a queue's limits.
struct Depth {
  std::uint64_t messages = 0;
  std::uint64_t bytes = 0;
};

/// The message that a send would replace under `keep_last` (S97).
struct ReplacedMessage {
  std::uint32_t counted_bytes = 0;
  WallTime sent;
  /// Not before `sent`.
  WallTime due;
  /// The latest due time of its id.
  WallTime latest_due;
};

/// What a transaction would add to the depth of one queue, and what it would take from it.
struct DepthChange {
  Depth added;
  Depth freed;
};

/// What stays in a queue until an operator acts (S37, S45).
struct ParkedCounts {
  std::uint64_t messages = 0;
  std::uint64_t groups = 0;
};

/// A queue's exact counters at one point of its log.
struct QueueStats {
  QueueRow counters;
  /// When the longest-waiting ready message became due in this queue; if none is ready, the same for the
  /// other messages. In the future if all are delayed; none when the queue is empty.
  std::optional<WallTime> oldest;
  /// Deliveries are blocked by the in-flight cap (S24).
  bool at_in_flight_cap = false;
  /// The queue is paused.
  bool paused = false;
  /// Deliveries are blocked until the next delivery window (S78).
  bool window_closed = false;
  /// The queue's bucket has no whole token (S30).
  bool at_rate = false;
};

/// One message as an operator sees it.
struct MessageInfo {
  MessageId id;
  Sequence sequence;
  MessageState state = MessageState::fresh;
  std::uint32_t counted_bytes = 0;
  std::uint32_t attempt = 0;
  std::uint32_t receive_count = 0;
  std::uint8_t priority = limits::priority_default;
  /// Empty = none.
  std::string group_id;
  WallTime first_sent;
  WallTime arrived;
  /// When a delayed message becomes ready; otherwise 0.
  WallTime due;
  /// The end of the time-to-live; 0 = none.
  WallTime expires;
  /// The time left on the lease of an in-flight message.
  std::int64_t lease_left_ms = 0;
  /// The message entered this queue as a dead letter, so a redrive can move it (S39).
  bool dead_lettered = false;
  NoteRow note;
  Payload payload;
  /// The deduplication id that it holds (S96); empty = none.
  std::string held_id = {};
};

/// A reason why a message is not being delivered.
enum class HoldKind : std::uint8_t {
  paused,         ///< the queue is paused
  window_closed,  ///< until the next delivery window
  in_flight_cap,  ///< the queue's limit
  rate,           ///< the queue's limit
  delayed,
  in_flight,
  parked,
  expired,        ///< it has expired and will be removed by the next entry
  group_leased,   ///< FIFO: a message of its group is in flight
  group_delayed,  ///< FIFO: a message of its group waits for its retry
  group_cap,
  group_rate,
  group_paused,
  group_parked,
  group_order,  ///< FIFO: other messages of its group come first
};

struct Hold {
  HoldKind kind;
  /// The wall time at which the hold ends; 0 if unknown.
  WallTime until;
  /// The lease time left until the hold ends, in ms; 0 if unknown.
  std::int64_t left_ms = 0;
  /// in_flight, group_leased: the lease. group_order: the group's first message.
  LeaseRef lease{};
};

/// A message's state and what blocks it. Without holds, it only waits for the messages ahead of it.
struct Explanation {
  MessageState state = MessageState::fresh;
  std::string group_id;
  std::vector<Hold> holds;
};

/// A group as an operator sees it.
struct GroupInfo {
  std::string group_id;
  std::uint64_t live = 0;
  std::uint64_t ready = 0;
  std::uint64_t in_flight = 0;
  bool open = false;
  bool paused = false;
  bool parked = false;
  WallTime held_until = {};
  /// The first ready message of a group that is parked or has `held_until`.
  std::optional<MessageId> blocked_by = {};
  bool parked_by_failure = false;
  /// That of the message `blocked_by`.
  std::string last_error = {};
};

struct GroupPage {
  std::vector<GroupInfo> groups;
  /// The name after which the next page starts; empty on the last page.
  std::optional<std::string> next;
};

/// A message in transfer to another shard.
struct MovingMessage {
  MovingRow::Key key;
  MovingRow row;
  Payload payload;
};

struct ScheduleInfo {
  std::string name;
  ScheduleRow row;
  /// The encoded message. It may be large, so it is empty in a list of schedules.
  std::string payload = {};
  /// Set only with the payload; empty = none.
  std::string deduplication_id = {};

  /// In an answer. The name is sent separately.
  static void layout(auto& archive, auto& info) {
    ScheduleRow::layout(archive, info.row);
    if (archive.more(!info.payload.empty())) archive.text(info.payload);
    if (archive.more(!info.deduplication_id.empty())) archive.text(info.deduplication_id);
  }
};

/// A user and the rights granted to them.
struct UserInfo {
  std::string name;
  UserRow row;
  /// Sorted by pattern.
  std::vector<std::pair<std::string, Rights>> rights;
};

/// One member of the desired membership.
struct MemberInfo {
  std::string address;
  MemberRow row;
};

/// The fields of a user that are safe to show: no password hash and no secret.
struct UserSummary {
  std::string name;
  PrincipalId principal;
  bool administrator = false;
  bool has_password = false;
  std::vector<PublicKey> keys;
  std::vector<std::pair<std::string, Rights>> rights;
  /// The ids of the access keys.
  std::vector<std::string> access_keys = {};
};

/// Reads the lanes of one part separately, for a caller that merges them (S107).
enum class LaneScan : std::uint8_t {
  none,
  ends,      ///< The last message of each lane. The page has a `next` if the queue has a further part.
  forward,   ///< The lane of `after`, beginning with that sequence itself.
  backward,  ///< The lane of `after`, downwards from the sequence before it.
};

/// Selects a page of messages. `peek` shows ready messages (S28), and `list` shows every state.
struct PageRequest {
  QueueId queue;
  bool deliverable_only = false;
  /// Restricts a list to this state.
  std::optional<MessageState> state;
  /// Continue after this one; zero = from the start.
  Sequence after;
  std::size_t max_messages = limits::page_default;
  bool with_payload = true;
  LaneScan scan = LaneScan::none;
  /// With `scan`: the part of a spread queue.
  std::uint8_t part = 0;
};

struct MessagePage {
  std::vector<MessageInfo> messages;
  /// Where the next page starts; empty on the last page. A short or empty page may still have a next one.
  std::optional<Sequence> next;
  LogIndex applied;
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
