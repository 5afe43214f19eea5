#pragma once
// Options and results for inspecting a queue: messages, groups and statistics.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/time.hpp"
#include "peerq/delivery.hpp"
#include "peerq/message.hpp"

namespace peerq {

/// The state of a message in a queue.
enum class MessageStatus : std::uint8_t { ready, delayed, in_flight, parked };

/// A message as returned by peek, list and get, which neither lease it nor count as a receive (S28).
struct MessageSummary {
  MessageId id = {};
  MessageStatus status = MessageStatus::ready;
  std::string body = {};
  Attributes attributes = {};
  /// Size of the body and attributes in bytes.
  std::uint64_t size = 0;
  std::uint32_t attempt = 0;
  std::uint32_t receive_count = 0;
  int priority = limits::priority_default;
  /// Empty if the message has no group.
  std::string group_id = {};
  /// The unique key or deduplication id that a waiting message holds (S96, S109); empty if it holds none.
  std::string unique_key = {};
  std::chrono::system_clock::time_point sent_at = {};
  /// For a delayed message: when it becomes ready.
  std::optional<std::chrono::system_clock::time_point> due_at = {};
  /// When its time-to-live ends.
  std::optional<std::chrono::system_clock::time_point> expires_at = {};
  /// For a message in flight: the time left on its lease.
  Milliseconds lease_left{0};
  Failure failure = {};
  /// The log entry as of which it was read; see `ListPage::applied`.
  std::uint64_t applied = 0;
  /// As set in `SendOptions`. Like the attributes, both are empty unless the body was requested.
  std::string reply_to = {};
  std::string correlation_id = {};
  /// It was dead-lettered into this queue. A message that a redrive has moved here is not a dead letter.
  bool is_dead_letter = false;

  /// It waits, and was delivered before. If it or its FIFO group is delayed, that is a retry delay (S124).
  bool may_wait_for_retry() const noexcept {
    const bool waits = status == MessageStatus::delayed || status == MessageStatus::ready;
    return waits && (attempt != 0 || receive_count != 0);
  }
};

struct PeekOptions {
  /// Where to continue: `ListPage::next` of the previous page.
  std::uint64_t after = 0;
  /// The size of the page: 1 to 1,000, and 100 by default.
  std::size_t max_messages = limits::page_default;
  /// Includes the body and attributes of each message.
  bool with_body = true;
  /// In a cluster, lets the local or connected peer answer, even if no leader is reachable. A peer that has
  /// crashed must have caught up once before it can answer. The result may be out of date;
  /// `ListPage::applied` says which log entry it reflects.
  bool stale_ok = false;
};

struct ListOptions {
  /// Lists only messages in this state. Ungrouped ready messages and parked messages are found directly, as
  /// are those in flight while all queues of one durability have at most 1,000. Otherwise the queue is
  /// scanned until the page is full.
  std::optional<MessageStatus> status = {};
  /// Where to continue: `ListPage::next` of the previous page.
  std::uint64_t after = 0;
  /// The size of the page: 1 to 1,000, and 100 by default.
  std::size_t max_messages = limits::page_default;
  /// Includes the body and attributes of each message.
  bool with_body = true;
  /// Lets any peer answer, as `PeekOptions::stale_ok` does.
  bool stale_ok = false;
};

struct GetOptions {
  /// As `PeekOptions::stale_ok`; `MessageSummary::applied` says which log entry the result reflects.
  bool stale_ok = false;
};

struct ListPage {
  std::vector<MessageSummary> messages = {};
  /// The page reflects the queue's log at least up to this entry; compare `ClusterStatus::applied`.
  std::uint64_t applied = 0;
  /// Pass it as `after` to get the next page; empty on the last page. An earlier page is short only if the
  /// scan reached the call's timeout (`Queue::within`).
  std::optional<std::uint64_t> next = {};
  /// With `Queue::allow_partial`: the unavailable shards whose messages this page has skipped, sorted.
  std::vector<std::uint32_t> missing_shards = {};
};

/// A consistent snapshot of a queue's counters. All fields except `oldest_age` and the flags are exact.
struct QueueStatistics {
  std::uint64_t ready = 0;
  std::uint64_t delayed = 0;
  std::uint64_t in_flight = 0;
  std::uint64_t parked = 0;
  /// Ready messages whose group is leased, in a retry delay, parked, paused, or at its cap or rate limit.
  std::uint64_t held = 0;
  /// Groups that wait for an operator (`ListGroupsOptions::state`), including empty ones.
  std::uint64_t parked_groups = 0;
  std::uint64_t paused_groups = 0;
  /// Messages in transfer to a dead-letter queue of another durability (S41). No listing shows them.
  std::uint64_t moving = 0;
  /// Bytes of the bodies and attributes of all the messages above.
  std::uint64_t bytes = 0;

  // Totals since the queue was created:
  std::uint64_t sent = 0;
  /// Messages that arrived by dead-lettering or a redrive.
  std::uint64_t arrived = 0;
  /// Leases, including those of messages that were prefetched and returned unseen.
  std::uint64_t received = 0;
  /// Leases other than a message's first. One that follows an unseen return is not counted (S110).
  std::uint64_t redelivered = 0;
  std::uint64_t deleted = 0;
  std::uint64_t expired = 0;
  std::uint64_t dead_lettered = 0;
  std::uint64_t purged = 0;
  /// Messages removed by `Queue::cancel` or `Queue::cancel_running`, or replaced under `keep_last`.
  std::uint64_t cancelled = 0;
  /// Messages discarded by `drop_oldest` when there was no dead-letter queue.
  std::uint64_t dropped = 0;
  /// Messages that a redrive moved out. `sent` + `arrived` equals the messages present plus all that left.
  std::uint64_t redriven = 0;

  /// How long the longest-waiting ready message has been due: since it arrived in this queue or its last send
  /// or retry delay ended. If none is ready, the same for messages that are in flight or parked. Zero if all
  /// messages are delayed; no value if the queue is empty.
  std::optional<Milliseconds> oldest_age = {};
  bool paused = false;
  /// Deliveries wait because `max_in_flight` is reached (S24).
  bool at_in_flight_cap = false;
  /// Deliveries wait for the next delivery window (S78).
  bool window_closed = false;
  /// Deliveries wait for the queue's rate limit (S30).
  bool at_rate_limit = false;
  /// With `Queue::allow_partial`: the unavailable shards whose parts of the queue are not counted, sorted.
  std::vector<std::uint32_t> missing_shards = {};
  /// The total of sends and published copies that were not stored because they repeated a deduplication id or
  /// a unique key. They are not in `sent`.
  std::uint64_t duplicates = 0;
};

/// For `Queue::wait_until_empty` and `Consumer::drain`.
struct DrainOptions {
  /// How long to wait; at least 1 ms. By default there is no limit: the timeout of the handle does not apply.
  std::optional<Milliseconds> timeout = {};
  /// Ends the wait with `cancelled`.
  std::stop_token stop = {};
};

/// What remains in a queue that has no work left.
struct Drained {
  /// Messages that wait for an operator: parked ones, and the ready messages of parked FIFO groups (S45).
  std::uint64_t parked = 0;
};

/// The state of one message group.
struct GroupSummary {
  std::string group_id = {};
  /// Messages in the group, counting every state.
  std::uint64_t messages = 0;
  std::uint64_t ready = 0;
  std::uint64_t in_flight = 0;
  /// The group has a message to deliver, and nothing in the group's own state prevents it.
  bool open = false;
  /// Paused by `Queue::pause_group`.
  bool paused = false;
  /// Parked by a poison message or by `Queue::park_group` (S45).
  bool parked = false;
  /// In a FIFO queue: when the retry delay of the group's first message ends.
  std::optional<std::chrono::system_clock::time_point> held_until = {};
  /// The ready message at which the group has stopped, if it is parked or has `held_until`.
  std::optional<MessageId> blocked_by = {};
  /// A failed message has parked the group, which continues when that message expires (S63). It is false
  /// after `Queue::park_group`, and if the group was parked by 0.6.0 or in a cluster that still had such a
  /// peer.
  bool parked_by_failure = false;
  /// The last error of the message `blocked_by`. A server of 0.6.0 leaves it empty.
  std::string last_error = {};
};

struct ListGroupsOptions {
  /// Lists only groups in this state. They are found directly, however many other groups there are.
  std::optional<GroupState> state = {};
  /// Where to continue: `GroupPage::next` of the previous page.
  std::string after = {};
  /// The size of the page: 1 to 1,000, and 100 by default.
  std::size_t max_groups = limits::page_default;
};

struct ResumeGroupsOptions {
  /// Also resumes the parked groups that are not `GroupSummary::parked_by_failure`.
  bool all_groups = false;
};

struct GroupPage {
  std::vector<GroupSummary> groups = {};
  /// Pass it as `after` to get the next page; empty on the last page. An earlier page is short only if the
  /// scan reached the call's timeout (`Queue::within`).
  std::optional<std::string> next = {};
  /// With `Queue::allow_partial`: the unavailable shards whose groups are left out, sorted.
  std::vector<std::uint32_t> missing_shards = {};
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
