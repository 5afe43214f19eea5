#pragma once
// Converts the caller's messages to the items of a request.

#include <string_view>

#include "api/node_state.hpp"

namespace peerq::detail {

/// The size of the body and the attributes, as it counts against the limits (S13).
inline std::size_t size_of(std::string_view body, const Attributes& attributes) {
  std::size_t bytes = body.size();
  for (const auto& [key, value] : attributes) bytes += key.size() + value.size();
  return bytes;
}

/// The same, with the attribute that holds the subject.
inline std::size_t size_of(std::string_view body, const SendOptions& options) {
  const std::size_t bytes = size_of(body, options.attributes);
  return options.subject.empty() ? bytes : bytes + subject_attribute.size() + options.subject.size();
}

/// Whether the message has a unique key that this queue has no use for (S109). The handle cannot be out of
/// date, because the mode is fixed at creation. A topic takes any key: its subscribers may differ.
inline bool would_ignore_key(const QueueHandle& queue, const SendOptions& options) {
  return !options.unique_key.empty() && !queue.is_topic &&
         queue.deduplication_mode == DeduplicationMode::window;
}

/// Validates a message for this queue before it is encoded (S60).
/// **Errors** invalid_argument, message_too_large.
Error check_message(const QueueHandle& queue, std::string_view body, const SendOptions& options);

/// Must precede `add_message`: the items point into the payloads, which therefore must not be reallocated.
void reserve(node::Outgoing& to, std::size_t messages);

/// Encodes the message, once, and appends it. Requires options that passed `check_message`.
void add_message(const QueueHandle& queue, std::string_view body, const SendOptions& options,
                 node::Outgoing& to);

/// Validates and encodes the result that a worker returns to the requester (S77).
/// **Errors** invalid_argument, message_too_large.
Result<SharedBytes> make_result(const QueueHandle& queue, std::string_view result,
                                const Attributes& attributes);

/// After the request has finished: caches the queue's deduplication mode, as admission reported it.
void note_options(const QueueHandle& queue, const node::Outgoing& sent);

/// The result of message `index`. The engine returns only a code; the details come from the handle.
Result<Sent> sent_of(const QueueHandle& queue, const node::Outgoing& sent, std::size_t index,
                     const engine::ItemReply& reply);

/// Returns `queue_deleted`, naming the queue or topic.
Error deleted_error(const QueueHandle& queue);

/// Whether the caller is a simulated handler, and a consumer of the queue cannot make room until it returns.
bool blocks_consumer_of(const QueueHandle& queue);
inline constexpr std::string_view blocked_consumer_note =
    "; a simulation runs one handler at a time, so no consumer can make room until this handler returns";

/// Returns `queue_full`, naming the limits that the handle knows.
Error full_error(const QueueHandle& queue);

}  // namespace peerq::detail
