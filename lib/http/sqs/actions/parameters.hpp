#pragma once
// Reading and checking the parameters of a call, and the forms in which SQS names queues and messages.

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "http/sqs/actions/errors.hpp"
#include "http/sqs/actions/limits.hpp"
#include "peerq/message.hpp"

namespace peerq::http::sqs {

/// The account in every URL and ARN that the server writes. It accepts any account.
inline constexpr std::string_view account_id = "000000000000";

/// Returns the member, or null, which iterates as an empty list or map.
const nlohmann::json& member_of(const nlohmann::json& object, std::string_view name);
/// Returns a string member, or an empty view if it is absent.
std::string_view string_of(const nlohmann::json& object, std::string_view name);
std::optional<std::int64_t> integer_of(const nlohmann::json& object, std::string_view name);

/// Whether the text has 1 to `size_max` letters, digits, hyphens and underscores.
bool is_identifier(std::string_view text, std::size_t size_max) noexcept;
/// Returns the client's text in quotes, shortened if it is long.
std::string quoted_input(std::string_view text);

// These accept an absent member.
void check_integer(const nlohmann::json& object, std::string_view name, IntegerRange range);
/// For a group id, a deduplication id or a receive attempt id.
void check_token(const nlohmann::json& object, std::string_view name);

/// Checks the number of a batch's entries, and their ids.
void check_batch_entries(const nlohmann::json& entries);

/// Whether SQS clients can use a queue of this name. The node's own queues are hidden from them.
bool is_visible_queue(std::string_view name) noexcept;
SqsError no_such_queue(std::string_view name);
/// For a call that cannot be made on a topic. `serves_topics` is `HttpOptions::sqs_topics`.
SqsError topic_refusal(const Call& call, std::string_view topic, bool serves_topics);
/// Returns the last path segment of the call's `QueueUrl`.
std::string queue_name_of(const Call& call);
/// Returns nothing unless this is the ARN of a visible queue.
std::optional<std::string> queue_name_in_arn(std::string_view arn);
std::string queue_url(const Call& call, std::string_view name);
std::string queue_arn(std::string_view region, std::string_view name);
/// Returns the second part of the region's ARNs, such as `aws`.
std::string_view partition_of(std::string_view region) noexcept;
bool is_account_id(std::string_view text) noexcept;

std::int64_t epoch_milliseconds(std::chrono::system_clock::time_point time) noexcept;

}  // namespace peerq::http::sqs
