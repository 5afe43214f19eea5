#pragma once
// Requests in the Query protocol.

#include <string>
#include <string_view>
#include <vector>

#include "http/sqs/protocol/shapes.hpp"

namespace peerq::http::sqs::protocol {

/// Both parts are decoded, and may hold any bytes.
struct Parameter {
  std::string name;
  std::string value;
};
using Form = std::vector<Parameter>;

/// Appends the parameters of a query string or of a form-encoded body.
Refusal parse_form(std::string_view text, Form& form);

/// Returns the first value of this name, or null.
const std::string* find_parameter(const Form& form, std::string_view name) noexcept;

/// Reads a form into `input` as `Call::input` describes it. The caller checks the required members of the
/// outermost object, because `QueueUrl` may come from the path.
Refusal read_query_input(const Structure& shape, Form form, nlohmann::json& input);

}  // namespace peerq::http::sqs::protocol
