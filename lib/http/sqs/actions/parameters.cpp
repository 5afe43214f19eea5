#include "http/sqs/actions/parameters.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace peerq::http::sqs {

namespace {

bool is_identifier_character(char c) noexcept {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
}

}  // namespace

const nlohmann::json& member_of(const nlohmann::json& object, std::string_view name) {
  static const nlohmann::json absent;
  const auto found = object.find(name);
  return found == object.end() ? absent : *found;
}

std::string_view string_of(const nlohmann::json& object, std::string_view name) {
  const auto* text = member_of(object, name).get_ptr<const std::string*>();
  return text == nullptr ? std::string_view() : std::string_view(*text);
}

std::optional<std::int64_t> integer_of(const nlohmann::json& object, std::string_view name) {
  const nlohmann::json& value = member_of(object, name);
  if (!value.is_number_integer()) return std::nullopt;
  return value.get<std::int64_t>();
}

bool is_identifier(std::string_view text, std::size_t size_max) noexcept {
  return !text.empty() && text.size() <= size_max &&
         std::all_of(text.begin(), text.end(), is_identifier_character);
}

std::string quoted_input(std::string_view text) {
  constexpr std::size_t shown = 100;
  return fmt::format("\"{}{}\"", text.substr(0, shown), text.size() > shown ? "..." : "");
}

void check_integer(const nlohmann::json& object, std::string_view name, IntegerRange range) {
  const auto value = integer_of(object, name);
  if (!value || (*value >= range.min && *value <= range.max)) return;
  throw invalid_parameter(
      fmt::format("{} is {}, but must be between {} and {}", name, *value, range.min, range.max));
}

void check_token(const nlohmann::json& object, std::string_view name) {
  if (member_of(object, name).is_null()) return;
  const std::string_view token = string_of(object, name);
  const auto is_allowed = [](char c) { return c > ' ' && c <= '~'; };
  if (!token.empty() && token.size() <= token_size_max && std::all_of(token.begin(), token.end(), is_allowed))
    return;
  throw invalid_parameter(
      fmt::format("{} must have 1 to {} ASCII letters, digits or punctuation marks", name, token_size_max));
}

void check_batch_entries(const nlohmann::json& entries) {
  if (entries.empty()) throw SqsError{ErrorCode::empty_batch_request, "the batch has no entries"};
  if (entries.size() > batch_entries_max) {
    throw SqsError{
        ErrorCode::too_many_entries_in_batch_request,
        fmt::format("the batch has {} entries, but the limit is {}", entries.size(), batch_entries_max)};
  }
  std::set<std::string_view> ids;
  for (const nlohmann::json& entry : entries) {
    const std::string_view id = string_of(entry, "Id");
    if (!is_identifier(id, batch_entry_id_size_max)) {
      throw SqsError{ErrorCode::invalid_batch_entry_id,
                     fmt::format("the entry id {} must have 1 to {} letters, digits, hyphens or underscores",
                                 quoted_input(id), batch_entry_id_size_max)};
    }
    if (!ids.insert(id).second)
      throw SqsError{ErrorCode::batch_entry_ids_not_distinct, "two entries have the id " + quoted_input(id)};
  }
}

bool is_visible_queue(std::string_view name) noexcept {
  const auto is_allowed = [](char c) { return is_identifier_character(c) || c == '.'; };
  return !name.empty() && name.size() <= limits::queue_name_size_max && !name.starts_with('.') &&
         !name.starts_with("_sys.") && std::all_of(name.begin(), name.end(), is_allowed);
}

SqsError no_such_queue(std::string_view name) {
  return {ErrorCode::queue_does_not_exist, fmt::format("queue {} does not exist", quoted_input(name))};
}

SqsError topic_refusal(const Call& call, std::string_view topic, bool serves_topics) {
  if (serves_topics) {
    return {ErrorCode::unsupported_operation,
            fmt::format("{} needs a queue, but {} is a topic, which passes its "
                        "messages to the queues that subscribe to it; a topic allows only "
                        "GetQueueUrl, SendMessage and SendMessageBatch",
                        call.action, quoted_input(topic))};
  }
  const std::string text = fmt::format(
      "{} is a topic, not a queue. To let SQS clients publish to it, start "
      "the server with --sqs-topics (HttpOptions::sqs_topics)",
      quoted_input(topic));
  return {ErrorCode::queue_does_not_exist, text, text};
}

std::string queue_name_of(const Call& call) {
  std::string_view name = string_of(call.input, "QueueUrl");
  if (name.ends_with('/')) name.remove_suffix(1);
  if (const auto slash = name.rfind('/'); slash != std::string_view::npos) name.remove_prefix(slash + 1);
  if (!is_visible_queue(name)) throw no_such_queue(name);
  return std::string(name);
}

std::optional<std::string> queue_name_in_arn(std::string_view arn) {
  // arn:PARTITION:sqs:REGION:ACCOUNT:NAME
  if (!arn.starts_with("arn:") || std::count(arn.begin(), arn.end(), ':') != 5) return std::nullopt;
  if (!arn.substr(arn.find(':', 4)).starts_with(":sqs:")) return std::nullopt;
  const std::string_view name = arn.substr(arn.rfind(':') + 1);
  if (!is_visible_queue(name)) return std::nullopt;
  return std::string(name);
}

std::string queue_url(const Call& call, std::string_view name) {
  return fmt::format("{}/{}/{}", call.base_url, account_id, name);
}

std::string queue_arn(std::string_view region, std::string_view name) {
  return fmt::format("arn:{}:sqs:{}:{}:{}", partition_of(region), region, account_id, name);
}

std::string_view partition_of(std::string_view region) noexcept {
  if (region.starts_with("cn-")) return "aws-cn";
  return region.starts_with("us-gov-") ? "aws-us-gov" : "aws";
}

bool is_account_id(std::string_view text) noexcept {
  return text.size() == account_id.size() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

std::int64_t epoch_milliseconds(std::chrono::system_clock::time_point time) noexcept {
  return std::chrono::duration_cast<Milliseconds>(time.time_since_epoch()).count();
}

}  // namespace peerq::http::sqs
