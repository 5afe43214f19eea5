#pragma once
// Many dead letters: counting them by reason, searching them, and retrying or deleting them (S107, S108).
//
// Each function does one short *step*, and returns a cursor for the next. The server keeps nothing between
// steps, so unlike a redrive, a retry ends when the caller stops calling. Only dead letters match, or with
// `DeadLetterFilter::parked`, only parked messages.
// **Thread** any. **Errors** of all: permission_denied: the user lacks `look`; invalid_argument: a bad
// filter, or a cursor of another queue or function; cancelled;
// queue_deleted, timeout, no_quorum.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/queue.hpp"

namespace peerq {

/// Selects the dead letters that meet all the conditions that are set. Each text has at most 1 KiB.
/// An empty `source`, `text` or `attribute` is an error.
struct DeadLetterFilter {
  /// Why the message was dead-lettered.
  std::optional<FailureCause> cause = {};
  /// A `DeadLetterGroup::reason`, or the reason of any message of that group. An empty text selects the
  /// messages that have no reason.
  std::optional<std::string> reason = {};
  /// The name of the queue that dead-lettered the message.
  std::optional<std::string> source = {};
  /// Occurs in the body, reason, subject, group id, correlation id or the value of a user's attribute,
  /// ignoring the case of ASCII letters; or is the id of the message.
  std::optional<std::string> text = {};
  /// The exact name of a user's attribute that the message has.
  std::optional<std::string> attribute = {};
  /// The exact value of `attribute`.
  std::optional<std::string> attribute_value = {};
  /// 1 to 1,000 ids, of which up to 100 are found without a scan. A dead letter keeps the id that it had in
  /// its source queue. An empty list is an error.
  std::optional<std::vector<MessageId>> ids = {};
  /// The whole reason, byte for byte. Unlike `reason`, it ignores no numbers or ids.
  std::optional<std::string> exact_reason = {};
  /// Selects the queue's parked messages instead of its dead letters. Their `source` is the queue itself, and
  /// their order is that of their arrival. A retry kicks them, and takes no `target`.
  bool parked = false;
};

/// Options for one step.
struct DeadLetterOptions {
  /// Pass the same filter to every step.
  DeadLetterFilter filter = {};
  /// `DeadLetterProgress::next` to continue, or `DeadLetterProgress::snapshot` to start. If it is empty, a
  /// search or count takes a new snapshot, and a retry or delete fails.
  std::string cursor = {};
  /// For a search: the most messages to return, 1 to 1,000.
  std::size_t max_messages = limits::page_default;
  /// For a retry: the destination, as in `RedriveOptions`. If empty, each message returns to its source.
  std::string target = {};
  /// Ends the step early. A step that has not begun fails with `cancelled`.
  std::stop_token stop = {};
};

/// How far the steps have come. Cursors are opaque, need no escaping in a URL, and do not expire.
struct DeadLetterProgress {
  /// A cursor that stands for the messages that were in the queue at the first step. Any of the functions
  /// can start from it, with any filter that has the same `parked`. A retry or delete leaves the messages
  /// that were parked later than those examined so far, so give it the snapshot of the last step.
  std::string snapshot = {};
  /// The cursor of the next step; empty after the last one.
  std::string next = {};
  /// The messages that all steps so far have examined, whether or not they matched.
  std::uint64_t examined = 0;
  /// An estimate of the messages to examine. After the last step it equals `examined`.
  std::uint64_t total = 0;
};

struct DeadLetterPage {
  /// Newest first, with their bodies; a corrupt body is left empty. A short or empty page may have a next
  /// one.
  std::vector<MessageSummary> messages = {};
  DeadLetterProgress progress = {};
};

/// The dead letters of one cause and reason. To select them, copy both to a `DeadLetterFilter`.
struct DeadLetterGroup {
  FailureCause cause = FailureCause::none;
  /// The `reason_pattern` of their reasons.
  std::string reason = {};
  std::uint64_t count = 0;
  /// The reason of the newest one, and when it was dead-lettered.
  std::string example = {};
  std::chrono::system_clock::time_point newest = {};
};

/// The dead letters that failed in one queue. To select them, copy its name to `DeadLetterFilter::source`.
struct DeadLetterSource {
  std::string queue = {};
  std::uint64_t count = 0;
};

struct DeadLetterCounts {
  /// At most 100 groups, the largest first.
  std::vector<DeadLetterGroup> groups = {};
  /// The dead letters that match the filter.
  std::uint64_t matched = 0;
  /// Those of them that `groups` does not count, because there are too many reasons. Frequent reasons replace
  /// rare ones, so unless this is 0, the count of a group is a lower bound.
  std::uint64_t other = 0;
  DeadLetterProgress progress = {};
  /// All queues in which the matching ones failed, and to which a retry returns them, the largest first.
  std::vector<DeadLetterSource> sources = {};
};

/// What all steps of a retry or delete have done so far.
struct DeadLetterChanges {
  /// The messages that were retried or deleted. It is too low if an answer was lost, as in a failover.
  std::uint64_t done = 0;
  /// The messages that match, but stay in the queue.
  std::uint64_t failed = 0;
  /// Why the last of those stays: lease_held (a consumer has it), queue_deleted (its source is gone; name a
  /// `target`) or not_supported (a FIFO queue accepts only messages with a group). The detail says so.
  Error last_error = {};
  DeadLetterProgress progress = {};
};

/// What the reasons of one group have in common: "order 4711: HTTP 503" becomes "order #: HTTP 503". Numbers,
/// ids and mail addresses become `#`, except what may be a status or error code. It covers the whole reason,
/// and is one line of valid UTF-8 that is no longer than the reason.
///
/// A number counts as a code after a word such as "error", "status" or "code", or in a well-known form such
/// as `SQLSTATE 42P01` or `ORA-00942`. It counts as an id or an amount after a word such as "order" or "id",
/// in a path, or before a unit. Elsewhere it is a code only if it could be an HTTP or SMTP status, as in
/// "upstream said 502".
PEERQ_API std::string reason_pattern(std::string_view reason);

/// Returns the next dead letters that match, newest first.
PEERQ_API Result<DeadLetterPage> search_dead_letters(const Queue& queue,
                                                     const DeadLetterOptions& options = {});

/// Counts the next dead letters that match, newest first, and adds them to `so_far`, which is the result of
/// the previous step. Without it, the counts are those of this step alone.
PEERQ_API Result<DeadLetterCounts> count_dead_letters(const Queue& queue,
                                                      const DeadLetterOptions& options = {},
                                                      DeadLetterCounts so_far = {});

/// Moves the next dead letters that match as a redrive does, oldest first. Start with the snapshot of the
/// count or search that the user has confirmed: a message that arrived later stays, even one that was retried
/// and has failed again. After any error the step can be repeated with the same cursor, and no message is
/// lost or duplicated. The messages of a source that has no room wait, in their order, until the other
/// sources are finished. A user also needs `manage`, and `send` on a `target`. The audit log gets one line
/// for all steps, or for parked messages, one for each batch.
/// **Errors** also queue_full: the remaining destinations, which it names, have had no room for two seconds;
/// storage_full; outcome_unknown; those of `Queue::redrive` for a `target`. **Durable** on return.
PEERQ_API Result<DeadLetterChanges> retry_dead_letters(const Queue& queue, const DeadLetterOptions& options);

/// Like `retry_dead_letters`, but deletes the messages as `Queue::cancel` does. It works on a full disk.
PEERQ_API Result<DeadLetterChanges> delete_dead_letters(const Queue& queue, const DeadLetterOptions& options);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
