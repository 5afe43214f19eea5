#pragma once
// Single dead letters. `Queue::get` reads one, `Queue::cancel` deletes one, and `Queue::redrive` moves many.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/queue.hpp"

namespace peerq {

/// Where `retry_dead_letter` has sent a message.
struct Retried {
  std::string queue = {};
  /// The id of the new message.
  MessageId id = {};
};

/// Whether the message came to this queue as a dead letter, and not by a send or a redrive.
/// **Errors** message_not_found.
PEERQ_API Result<bool> is_dead_letter(const Queue& queue, const MessageId& id);

/// Sends a dead letter again, to `target` or else to the queue that it came from, and then removes it from
/// `queue`. The new message is ready at once and has the same body, attributes, priority, group, `reply_to`
/// and `correlation_id`. Unlike in a redrive, it has a new id, no failure history, and the time-to-live of
/// its queue.
///
/// A failure never loses the message. Repeating the call stores no second copy within the destination's
/// deduplication window. A user needs `look` and `manage` on `queue`, and `send` on the destination.
/// With `keep_first` or `keep_last`, the target recognizes a repeat only until the copy is received (S96).
/// **Errors** as `Queue::send`; message_not_found; lease_held: the message is in flight; queue_not_found;
/// invalid_argument: it is not a dead letter, or `target` is `queue`.
PEERQ_API Result<Retried> retry_dead_letter(const Queue& queue, const MessageId& id,
                                            std::string_view target = {});

/// Returns when the queue's `retention` removes a dead letter, or nothing if the queue has none. A dead
/// letter that has waited out a retry delay in this queue stays longer (S16).
/// **Errors** message_not_found, only if the queue has a retention.
PEERQ_API Result<std::optional<std::chrono::system_clock::time_point>> dead_letter_expiry(
    const Queue& queue, const MessageId& id);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
