#pragma once
// Requests in the JSON 1.0 protocol.

#include <string_view>

#include "http/sqs/protocol/shapes.hpp"

namespace peerq::http::sqs::protocol {

/// Reads a body into `input` as `Call::input` describes it. A null member counts as absent. The caller checks
/// the required members of the outermost object, because `QueueUrl` may come from the path.
Refusal read_json_input(const Structure& shape, std::string_view body, nlohmann::json& input);

}  // namespace peerq::http::sqs::protocol
