#include "http/sqs/actions/policies.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "http/encoding.hpp"
#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

namespace {

/// The actions that AddPermission can grant. The others are for the queue's owner.
constexpr std::array<std::string_view, 9> shareable_actions{
    "*",           "ChangeMessageVisibility",    "DeleteMessage", "GetQueueAttributes",
    "GetQueueUrl", "ListDeadLetterSourceQueues", "PurgeQueue",    "ReceiveMessage",
    "SendMessage"};

/// Removes the white space outside strings. Returns nothing if the document is nested too deeply.
std::optional<std::string> compact_json(std::string_view text) {
  std::string compact;
  std::size_t depth = 0;
  bool in_string = false;
  bool escaped = false;
  for (const char c : text) {
    if (in_string) {
      in_string = escaped || c != '"';
      escaped = !escaped && c == '\\';
    } else if (c == ' ' || c == '\t' || c == '\n' || c == '\r') {
      continue;
    } else if (c == '{' || c == '[') {
      if (++depth > policy_depth_max) return std::nullopt;
    } else if ((c == '}' || c == ']') && depth > 0) {
      --depth;
    } else {
      in_string = c == '"';
    }
    compact += c;
  }
  return compact;
}

/// Returns the policy with its `Statement` as a list; IAM also allows a single object there.
nlohmann::json with_statement_list(std::string_view text) {
  nlohmann::json policy = parse_policy(text).value_or(PolicyDocument()).object;
  nlohmann::json& statements = policy["Statement"];
  if (statements.is_array()) return policy;
  nlohmann::json list = nlohmann::json::array();
  if (statements.is_object()) list.push_back(std::move(statements));
  statements = std::move(list);
  return policy;
}

/// SQS writes a list of one as that element.
nlohmann::json list_or_single(nlohmann::json list) {
  if (list.size() == 1) return std::move(list.front());
  return list;
}

nlohmann::json granted_actions(const nlohmann::json& names) {
  if (names.empty()) throw SqsError{ErrorCode::missing_parameter, "Actions must not be empty"};
  if (names.size() > permission_actions_max) {
    throw SqsError{ErrorCode::over_limit, fmt::format("the permission has {} actions, but the limit is {}",
                                                      names.size(), permission_actions_max)};
  }
  nlohmann::json actions;
  for (const nlohmann::json& element : names) {
    const auto& name = element.get_ref<const std::string&>();
    if (!std::ranges::contains(shareable_actions, name))
      throw invalid_parameter(quoted_input(name) + " is not an action that can be granted to other accounts");
    actions.push_back("SQS:" + name);
  }
  return list_or_single(std::move(actions));
}

nlohmann::json granted_principals(const nlohmann::json& accounts, std::string_view region) {
  if (accounts.empty()) throw invalid_parameter("AWSAccountIds must not be empty");
  nlohmann::json principals;
  for (const nlohmann::json& element : accounts) {
    const auto& account = element.get_ref<const std::string&>();
    if (!is_account_id(account))
      throw invalid_parameter(fmt::format("the account {} must have 12 digits", quoted_input(account)));
    principals.push_back(fmt::format("arn:{}:iam::{}:root", partition_of(region), account));
  }
  return list_or_single(std::move(principals));
}

}  // namespace

std::optional<PolicyDocument> parse_policy(std::string_view text) {
  if (text.empty()) text = "{}";
  auto compact = compact_json(text);
  if (!compact || compact->size() > policy_size_max || !is_xml_text(text)) return std::nullopt;
  PolicyDocument policy;
  policy.object = nlohmann::json::parse(text, nullptr, false);
  if (!policy.object.is_object()) return std::nullopt;
  if (!policy.object.empty()) policy.compact = std::move(*compact);
  return policy;
}

std::string redrive_allow_policy_fault(const nlohmann::json& policy) {
  const std::string_view permission = string_of(policy, "redrivePermission");
  const nlohmann::json& sources = member_of(policy, "sourceQueueArns");
  if (permission != "allowAll" && permission != "denyAll" && permission != "byQueue")
    return "redrivePermission must be allowAll, denyAll or byQueue";
  if (policy.size() > (policy.contains("sourceQueueArns") ? 2U : 1U))
    return "may have only redrivePermission and sourceQueueArns";
  if (permission != "byQueue") return sources.empty() ? "" : "sourceQueueArns needs the permission byQueue";
  const auto is_arn = [](const nlohmann::json& arn) {
    return arn.is_string() && queue_name_in_arn(arn.get_ref<const std::string&>());
  };
  if (sources.is_array() && !sources.empty() && sources.size() <= redrive_sources_max &&
      std::all_of(sources.begin(), sources.end(), is_arn))
    return "";
  return fmt::format("sourceQueueArns must list the ARNs of 1 to {} queues", redrive_sources_max);
}

bool allows_redrive_from(std::string_view policy, std::string_view source) {
  const nlohmann::json rules = parse_policy(policy).value_or(PolicyDocument()).object;
  const std::string_view permission = string_of(rules, "redrivePermission");
  if (permission != "byQueue") return permission != "denyAll";
  const nlohmann::json& sources = member_of(rules, "sourceQueueArns");
  return std::any_of(sources.begin(), sources.end(), [source](const nlohmann::json& arn) {
    return arn.is_string() && queue_name_in_arn(arn.get_ref<const std::string&>()) == source;
  });
}

std::string with_permission(std::string_view policy, const Call& call, std::string_view queue) {
  const std::string_view label = string_of(call.input, "Label");
  if (!is_identifier(label, permission_label_size_max)) {
    throw invalid_parameter(fmt::format("Label must have 1 to {} letters, digits, hyphens or underscores",
                                        permission_label_size_max));
  }
  auto actions = granted_actions(member_of(call.input, "Actions"));
  auto principals = granted_principals(member_of(call.input, "AWSAccountIds"), call.region);
  const std::string arn = queue_arn(call.region, queue);
  nlohmann::json changed = with_statement_list(policy);
  if (policy.empty()) {
    changed["Version"] = "2008-10-17";
    changed["Id"] = arn + "/SQSDefaultPolicy";
  }
  for (const nlohmann::json& other : changed["Statement"]) {
    if (string_of(other, "Sid") == label)
      throw invalid_parameter("the policy already has the label " + quoted_input(label));
  }
  nlohmann::json& statement = changed["Statement"].emplace_back();
  statement["Sid"] = label;
  statement["Effect"] = "Allow";
  statement["Principal"]["AWS"] = std::move(principals);
  statement["Action"] = std::move(actions);
  statement["Resource"] = arn;
  return changed.dump();
}

std::string without_permission(std::string_view policy, const Call& call) {
  const std::string_view label = string_of(call.input, "Label");
  nlohmann::json changed = with_statement_list(policy);
  auto& statements = changed["Statement"].get_ref<nlohmann::json::array_t&>();
  const auto has_label = [label](const nlohmann::json& one) { return string_of(one, "Sid") == label; };
  if (label.empty() || std::erase_if(statements, has_label) == 0)
    throw invalid_parameter("the policy has no label " + quoted_input(label));
  return statements.empty() ? std::string() : changed.dump();
}

}  // namespace peerq::http::sqs
