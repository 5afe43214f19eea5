#pragma once
// The JSON documents in queue attributes: access policies and redrive allow policies.

#include <optional>
#include <string>
#include <string_view>

#include "http/sqs/actions/errors.hpp"

namespace peerq::http::sqs {

struct PolicyDocument {
  /// The text without white space between its tokens, as SQS returns it. Empty if the object is.
  std::string compact = {};
  nlohmann::json object = {};
};

/// Returns nothing unless the text is a JSON object within the limits of a policy. Empty text is an empty
/// object.
std::optional<PolicyDocument> parse_policy(std::string_view text);

/// Returns what is wrong with a RedriveAllowPolicy, or an empty string.
std::string redrive_allow_policy_fault(const nlohmann::json& policy);
/// Whether a queue with this RedriveAllowPolicy may be the dead-letter queue of `source`.
bool allows_redrive_from(std::string_view policy, std::string_view source);

// These return the Policy after an AddPermission or RemovePermission call.
std::string with_permission(std::string_view policy, const Call& call, std::string_view queue);
std::string without_permission(std::string_view policy, const Call& call);

}  // namespace peerq::http::sqs
