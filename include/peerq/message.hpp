#pragma once
// Messages to send, their options and their ids.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <ostream>
#include <stop_token>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/subject.hpp"
#include "peerq/base/time.hpp"

namespace peerq {

/// Up to 64 attributes. Keys are 1 to 128 B of printable ASCII; values are any bytes.
using Attributes = std::map<std::string, std::string, std::less<>>;

/// Options for sending or publishing one message. Every field is optional.
struct SendOptions {
  /// Time until the message becomes ready: 0 to 10 years, in milliseconds. Defaults to the queue's delay.
  std::optional<Milliseconds> delay = {};
  /// When the message becomes ready, instead of `delay`: up to 10 years ahead. A past time means now (S16).
  std::optional<std::chrono::system_clock::time_point> deliver_at = {};
  /// Time from becoming ready to expiry: 1 ms to 10 years. Defaults to the queue's time-to-live.
  std::optional<Milliseconds> time_to_live = {};
  /// Keys and values that travel with the message, and count towards its size.
  Attributes attributes = {};
  /// Name of a queue for replies; passed on unchanged.
  std::string reply_to = {};
  /// Up to 128 bytes; passed on unchanged.
  std::string correlation_id = {};
  /// 0 to 9, and 4 by default; 9 is delivered first (S26).
  std::uint8_t priority = limits::priority_default;
  /// Up to 128 arbitrary bytes, or empty for no group. A FIFO queue requires one (S62) and keeps order within
  /// each group (S42). In a standard queue, groups share the deliveries fairly (S29).
  std::string group_id = {};
  /// Up to 128 arbitrary bytes. A send that repeats an id within the queue's deduplication window is not
  /// stored again (S17). If empty, the message has no id, unless the queue derives one from the body.
  /// A queue with the `deduplication_mode` `keep_first` or `keep_last` takes it for a `unique_key`.
  std::string deduplication_id = {};
  /// Timeout of the call, at least 1 ms. Defaults to the handle's (`Queue::within`).
  std::optional<Milliseconds> timeout = {};
  /// Ends a send that waits, as for room in a full queue, with `cancelled`; the message is then not stored. A
  /// send that is already being stored keeps its result. The token of any message stops its whole batch.
  /// Transactions and schedules ignore it.
  std::stop_token stop = {};
  /// Up to 128 bytes, by which the subscribers of a topic select the message (S99). It is stored as the
  /// attribute `subject_attribute`, and replaces one of that name.
  std::string subject = {};
  /// Up to 128 arbitrary bytes. A queue with the `deduplication_mode` `keep_first` or `keep_last` keeps one
  /// waiting message for each key, and other queues refuse it, unless it comes through a topic (S109). A send
  /// cannot have a `deduplication_id` too.
  std::string unique_key = {};
};

/// One message of a batch. The body is any bytes (S13). `options.timeout` is ignored in favor of the batch's.
struct Message {
  std::string body = {};
  SendOptions options = {};
};

/// Options for sending a batch.
struct BatchOptions {
  /// Stores all messages or none (S14).
  bool atomic = false;
  /// As in `SendOptions`.
  std::optional<Milliseconds> timeout = {};
};

/// The result of an acknowledged send.
struct Sent {
  MessageId id = {};
  /// The send was a duplicate, and `id` is the id of the first message (S17). A send that replaces a
  /// message under `keep_last` is stored, and is no duplicate.
  bool deduplicated = false;
};

/// Formats the id as 32 hex digits.
PEERQ_API std::string to_string(const MessageId& id);
/// Parses the output of `to_string`, or the UUID form that the SQS API shows. **Errors** invalid_argument.
PEERQ_API Result<MessageId> parse_message_id(std::string_view text);

/// Writes `to_string(id)`.
inline std::ostream& operator<<(std::ostream& out, const MessageId& id) { return out << to_string(id); }

}  // namespace peerq

#include "peerq/base/header_end.ipp"
