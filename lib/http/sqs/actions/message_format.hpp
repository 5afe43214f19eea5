#pragma once
// The contents of an SQS message, and how they are stored in a message of the node.
//
// The body and the attribute values are stored as they are, so that C++ receivers can read them. What else
// SQS needs goes into the attribute `peerq.sqs`, a JSON object that is absent if it would be empty:
//
//   types             by attribute key, each type other than `String`
//   names             by attribute key, each name that the node does not allow as a key
//   deduplication_id  the id that the sender gave
//   trace_header      the AWSTraceHeader
//
// `detail::split_attributes` reads it too, and relies on compact JSON with sorted keys.
//
// An attribute whose name is not ASCII, or has more than 128 bytes, is stored under a key such as
// `peerq.sqs.0`. If a C++ sender has named an attribute `peerq.body`, SQS clients get it as `peerq.body_`.
// They get a group id in base64 unless it is text that XML allows. They see the MessageId as the
// deduplication id of a FIFO dead letter, while the tool and the dashboard show the id that the sender gave.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "http/sqs/actions/errors.hpp"
#include "peerq/message.hpp"

namespace peerq::http::sqs {

/// Marks a body that SQS cannot carry as it is. Its value is `base64` or `empty`.
inline constexpr std::string_view body_marker = "peerq.body";

struct TypedValue {
  /// `String`, `Number` or `Binary`, optionally followed by a dot and a label.
  std::string type = {};
  /// Not in base64.
  std::string bytes = {};

  bool is_binary() const noexcept { return type.starts_with("Binary"); }
};

using TypedAttributes = std::map<std::string, TypedValue, std::less<>>;

/// A message as SQS clients see it.
struct SqsMessage {
  std::string body = {};
  TypedAttributes attributes = {};
  /// Each is empty if the sender gave none.
  std::string deduplication_id = {};
  std::string trace_header = {};

  /// Returns the size as SQS counts it: the body, and the name, type and value of each attribute.
  std::uint64_t size() const noexcept;
};

/// Reads and checks the contents of a SendMessage request or of an entry of a batch.
SqsMessage read_sqs_message(const nlohmann::json& entry);
/// Sets only the body and the attributes. It decodes a marked body, so that clients can forward messages.
Message to_stored_message(SqsMessage message);
/// Accepts any bytes and loses none. A malformed `peerq.sqs` is passed on as an ordinary attribute.
SqsMessage from_stored_message(std::string_view body, Attributes attributes);

/// Returns MD5OfMessageAttributes.
std::string attributes_md5(const TypedAttributes& attributes);
/// Returns the `MessageAttributes` of a received message.
nlohmann::json attributes_json(const TypedAttributes& attributes);

}  // namespace peerq::http::sqs
