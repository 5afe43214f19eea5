#pragma once
// The replies to commands and the effects of an entry: plain records that the engine fills and the node
// reads.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/rows/rows.hpp"
#include "peerq/engine/rows/schedule_rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Reads a payload that is still on disk, so that the read can happen outside the thread that applies
/// entries.
class PayloadSource {
 public:
  virtual ~PayloadSource() = default;
  /// Reads and checks the payload. **Errors** corrupt, node_failed. **Thread** any one; may wait for the
  /// disk.
  virtual Result<SharedBytes> fetch() = 0;
};

struct Payload {
  SharedBytes bytes;
  /// Set if the payload must first be fetched from disk; `bytes` is then empty.
  std::shared_ptr<PayloadSource> cold;
  /// `bytes` may keep a whole log entry in memory, so a holder that keeps them for long should copy them.
  bool shares_entry = false;
};

/// One delivered message.
struct Grant {
  /// The queue that delivered it.
  QueueId queue;
  LeaseRef lease;
  MessageId id;
  std::uint32_t receive_count = 0;
  /// Zero for `Receive::erase`.
  LeaseTime deadline;
  WallTime first_sent;
  Payload payload;
  /// Encoded `NoteRow` of a message that failed before or was dead-lettered, else empty.
  std::string note;
  std::uint8_t priority = limits::priority_default;
  /// The queue that last dead-lettered the message; 0 = none.
  QueueId source;
  std::string group_id;
  /// What remains of the message's time-to-live, at least 1; 0 = it has none.
  std::int64_t time_to_live_ms = 0;
  /// See `MessageRow::expired_leases`.
  std::uint8_t expired_leases = 0;
  /// `Receive::is_for_window` was in effect for this lease. It is the same for all grants of a reply.
  bool keeps_turn = false;
};

/// The result for one item of a batch.
struct ItemReply {
  errc code = errc::ok;
  /// Send: the assigned id. Kick, early retry, cancel: the id that was named. Settle: unused.
  /// Publish: the id of the first copy; after a failure, `incarnation` is the subscriber that has refused.
  MessageId id{};
  /// It has two meanings, for which the accessors below are named. Only they and the codecs use it.
  std::int64_t granted_ms = 0;
  bool already_gone = false;
  /// Of a reject: the message is back in its group, which is parked (S45).
  bool already_returned = false;
  bool deduplicated = false;
  /// Delete with a result: no requester is waiting for it any more (S77).
  bool requester_gone = false;
  /// Settle in a FIFO queue: the entry's budget was used up and the item had no effect. The caller must
  /// submit it again in the next entry; in a session, with the whole batch (S44).
  bool deferred = false;

  /// Extend: the time granted, from the entry's timestamp.
  Milliseconds granted() const noexcept { return Milliseconds(granted_ms); }
  void set_granted(Milliseconds time) noexcept { granted_ms = time.count(); }
  /// Publish: the number of subscribers that match the message.
  std::uint32_t matched_queues() const noexcept { return static_cast<std::uint32_t>(granted_ms); }
  void set_matched_queues(std::size_t queues) noexcept { granted_ms = static_cast<std::int64_t>(queues); }
};

/// The reply to the command at the same position in the entry.
struct Reply {
  errc code = errc::ok;
  /// Names the field, limit or queue at fault, or is empty. A session stores the details of `QueueEngine`, so
  /// their wording must not change; lib/call/replies.cpp rewords them for users.
  std::string detail;
  std::vector<ItemReply> items;
  std::vector<Grant> grants;
  /// A receive used up its skip budget: more may be deliverable in a later entry.
  bool skipped = false;
  /// A transaction has failed because a subscriber of a topic has refused its copy. It is not transmitted.
  bool is_refused_by_subscriber = false;
  /// Its meaning depends on the command. Only the accessors below and the codecs use it; the protocol's own
  /// meanings are in lib/remote/encodings.hpp.
  std::uint64_t count = 0;
  /// Successful catalog commands: the queue's resulting configuration.
  std::optional<QueueConfig> config;
  /// Catalog: the configurations to pass to data shards. These may be for the queue itself, its dead-letter
  /// queue and its sources.
  std::vector<Configure> to_configure;

  /// How many messages a kick, an early retry, a purge, a cancellation by key or an action on dead letters
  /// has changed, or how many schedules or subscriptions a command has removed.
  std::uint64_t affected() const noexcept { return count; }
  void add_affected(std::uint64_t more = 1) noexcept { count += more; }
  /// Deleting a queue, or `AwaitGroups`: only a slice of the work was done, so the command must be repeated.
  bool must_repeat() const noexcept { return count != 0; }
  void set_must_repeat() noexcept { count = 1; }

  /// Resets every field. Keeps the buffers of a small batch for the next reply.
  void clear() noexcept {
    code = errc::ok;
    detail.clear();
    clear_batch(items);
    clear_batch(grants);
    skipped = false;
    is_refused_by_subscriber = false;
    count = 0;
    if (config) config.reset();
    if (!to_configure.empty()) to_configure.clear();
  }

  /// Like a move assignment, but leaves this reply's buffers in `from` for reuse. `from` has no items or
  /// grants afterwards.
  void take(Reply& from) noexcept {
    code = from.code;
    take_list(detail, from.detail);
    take_list(items, from.items);
    take_list(grants, from.grants);
    skipped = from.skipped;
    is_refused_by_subscriber = from.is_refused_by_subscriber;
    count = from.count;
    if (config || from.config) config = std::move(from.config);
    take_list(to_configure, from.to_configure);
  }

 private:
  static constexpr std::size_t kept_batch_max = 16;

  template <class Item>
  static void clear_batch(std::vector<Item>& batch) noexcept {
    if (batch.capacity() > kept_batch_max) batch = std::vector<Item>();
    if (!batch.empty()) batch.clear();
  }

  static void take_list(auto& to, auto& from) noexcept {
    if (!to.empty()) to.clear();
    if (!from.empty()) to.swap(from);
  }
};

enum class EventKind : std::uint8_t { expired, dead_lettered, parked, lease_lapsed, dropped };

/// A count of things that happened to a queue's messages in one entry, for metrics and the observer.
struct Event {
  EventKind kind;
  QueueId queue;
  std::uint64_t count = 0;
};

/// A group that a failure has just parked (S45).
struct ParkedGroup {
  QueueId queue;
  std::string group_id;
  /// Otherwise the message has used up its attempts.
  bool was_rejected = false;
};

/// What applying one entry caused.
struct Effects {
  /// One per command.
  std::vector<Reply> replies;
  /// Queues in which messages may have become deliverable.
  std::vector<QueueId> ready;
  /// Queues with overflow policy `block` in which capacity was freed (S15).
  std::vector<QueueId> room;
  /// Queues with messages that wait for another shard to accept them (S41).
  std::vector<QueueId> moving;
  /// Awaited messages whose outcome was recorded or has expired (S77).
  std::vector<MessageId> outcomes;
  /// Sessions that ended.
  std::vector<SessionId> sessions;
  /// Queues for which the proposer must resolve more delivery windows (S78).
  std::vector<QueueId> calendars;
  /// Schedules for which the proposer must resolve more runs (S79).
  std::vector<ScheduleKey> schedules;
  /// Users who were created, changed or removed, or whose rights changed.
  std::vector<std::string> users;
  /// A membership command succeeded, so the desired membership may have changed.
  bool members = false;
  /// The shard map has changed.
  bool shards = false;
  /// Queues that were deleted, whether or not the shard knew them.
  std::vector<QueueId> deleted;
  std::vector<Event> events;
  std::vector<ParkedGroup> parked_groups;
  /// The entry stopped at a limit, such as the budget of due rows. Another entry should follow soon.
  bool more_due = false;
  /// Rows are left to reclaim.
  bool reclaims = false;

  void clear() { reset(0); }

  /// Clears the effects, and provides an empty reply for each of so many commands. Reuses the earlier
  /// replies.
  void reset(std::size_t commands) {
    if (replies.size() != commands) replies.resize(commands);
    for (Reply& reply : replies) reply.clear();
    ready.clear();
    room.clear();
    moving.clear();
    outcomes.clear();
    sessions.clear();
    calendars.clear();
    schedules.clear();
    users.clear();
    members = shards = false;
    deleted.clear();
    events.clear();
    parked_groups.clear();
    more_due = reclaims = false;
  }
};

namespace detail {

/// Rejects a command. Sessions store `detail`, so its wording is replicated state and must not change.
inline void fail(Reply& reply, errc code, std::string detail = {}) {
  reply.code = code;
  reply.detail = std::move(detail);
}

inline void fail(Reply& reply, Error error) { fail(reply, error.code, std::move(error.detail)); }

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
