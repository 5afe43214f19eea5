#pragma once
// For servers that offer the API of Amazon SQS on a node, as `peerq::http` does.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/message.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"

namespace peerq {

/// Returns a handle whose sends, deletes and extensions follow SQS where its rules differ (S87). Other
/// handles keep peerq's rules.
/// - In a standard queue, the receipt of any earlier receive deletes the message or sets its visibility.
/// - In a FIFO queue, a delete needs a live lease, and an extension affects only its own message.
/// - A FIFO message never becomes due before an earlier one of its group.
/// - A message is no duplicate of one that was sent before a purge.
PEERQ_API Queue with_sqs_rules(const Queue& queue);

/// Formats the id as a version 4 UUID, which `parse_message_id` accepts. The rare id that does not fit one
/// keeps its 32 digits, and only gets the hyphens.
PEERQ_API std::string to_uuid(const MessageId& id);

// What the HTTP module and the tool share. It is not part of the stable API.
namespace detail {

/// Returns the SequenceNumber of a FIFO message: its position in the queue that has it now, in 20 digits. It
/// rises within a group, also after a redrive and when the queue is spread.
PEERQ_API std::string sqs_sequence_number(const Sent& sent);
PEERQ_API std::string sqs_sequence_number(const Delivery& delivery);

/// A topic in the form of a queue that can only be sent to.
struct SqsPublisher {
  /// Its sends are publishes under the rules of SQS. `Sent::id` is the id of the first copy, or empty if no
  /// subscriber matched.
  Queue handle;
  bool fifo = false;
};
PEERQ_API SqsPublisher sqs_publisher(const Topic& topic);

/// The 1 MiB that SQS allows, and 16 KiB for the attribute in which a message's SQS metadata is stored.
inline constexpr std::uint64_t sqs_max_message_size = 1'048'576 + 16'384;

/// Gives each option that still has peerq's default the default of SQS.
PEERQ_API void apply_sqs_defaults(QueueOptions& options);

/// Whether a queue's tag of this key stores SQS attributes. SQS clients can neither see nor change such tags.
PEERQ_API bool is_sqs_attribute_tag(std::string_view key);

}  // namespace detail

}  // namespace peerq

#include "peerq/base/header_end.ipp"
