#pragma once
// Responses in both protocols. They are well-formed whatever bytes the strings hold: what a format cannot
// carry becomes U+FFFD. Only the `Body` of a message must be UTF-8 already: it is large, and
// `from_stored_message` has checked it.

#include "http/handler.hpp"
#include "http/sqs/protocol/shapes.hpp"

namespace peerq::http::sqs::protocol {

enum class Protocol {
  json,
  query,
  /// A Query request with `Accept: application/json`. Its response has the structure of the XML, in JSON.
  query_as_json,
};

Response result_response(Protocol protocol, const ActionShape& action, const nlohmann::json& output);
Response error_response(Protocol protocol, const SqsError& error);

}  // namespace peerq::http::sqs::protocol
