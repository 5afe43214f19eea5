#pragma once
// Values for which the protocol has no field, and which therefore travel in fields that are otherwise unused
// in their call. Released peers and clients know only these encodings.

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "call/request.hpp"
#include "remote/forwarding.hpp"

namespace peerq::remote {

/// The count in the answer to `Question::available` that stands for `Availability::is_remembered`.
inline constexpr std::uint64_t remembered_count = ~std::uint64_t{0};

/// `ask` then points into `question`.
inline void encode_question(const node::Availability& question, port::Ask& ask) {
  ask.max = static_cast<std::uint32_t>(question.wait.count());
  ask.name = question.attempt_id;
  ask.id = {QueueId(question.retried.session.value), Sequence{question.retried.sequence}};
}

inline node::Availability decode_question(const port::Ask& ask) {
  return {.wait = Milliseconds(ask.max),
          .attempt_id = std::string(ask.name),
          .retried = {SessionId(ask.id.incarnation.value), ask.id.sequence.value, {}}};
}

/// The `Ask::id` that stands for `QueryRequest::allows_partial`, in the questions that need no id.
inline constexpr MessageId partial_answer_id{QueueId(), Sequence{1}};

/// Adds to a request that a server has made of the call. `features` are those of the connection.
inline void decode_routing(const port::Call& call, std::uint64_t features, node::Request& request) {
  if (auto* query = request.as<node::QueryRequest>()) {
    const port::Question question = query->ask.question;
    query->allows_partial = query->ask.id == partial_answer_id &&
                            (question == port::Question::facts || question == port::Question::page ||
                             question == port::Question::groups);
  }
  auto* const send = request.as<node::SendRequest>();
  if (send == nullptr || (features & feature_avoided_parts) == 0) return;
  send->avoided_parts = call.expected_version;
  send->is_steerable = send->in_order;
}

/// The shards that a partial answer lacks are the detail of its successful result, each followed by a space.
inline void decode_missing_shards(node::QueryRequest& query) {
  const std::string detail = std::move(query.error.detail);
  query.error = {};
  for (std::string_view rest = detail; !rest.empty();) {
    const std::string_view number = rest.substr(0, rest.find(' '));
    (void)std::from_chars(number.data(), number.data() + number.size(), query.missing_shards.emplace_back());
    rest.remove_prefix(std::min(rest.size(), number.size() + 1));
  }
}

/// The count in the failed answer to a command or query that stands for `CallResult::is_shard_down`.
inline constexpr std::uint64_t shard_down_count = ~std::uint64_t{0} - 1;

inline bool reports_shard_down(const node::Request& request, const Error& error, const engine::Reply& reply) {
  const bool can_report = request.kind == node::Kind::command || request.kind == node::Kind::query;
  return can_report && error != errc::ok && reply.count == shard_down_count;
}

/// `SendRequest::parts_to_avoid` is the count in the answer that refuses the send; 0 = none.
inline std::uint64_t parts_to_avoid_in(const node::Request& request, const port::Answer& answer) {
  return request.kind == node::Kind::send && answer.error == errc::no_quorum ? answer.reply.count : 0;
}

/// The `Call::expected_version` of a request. That of a send is its `avoided_parts`.
inline std::uint64_t encode_expected_version(const node::Request& request) noexcept {
  return request.kind == node::Kind::send ? request.avoided_parts : request.condition.expected_version;
}

/// Adds to an answer that has the request's error and reply. The details of a batch's items become the lines
/// of the detail of its successful result.
inline void encode_result(const node::Request& request, port::Answer& answer) {
  if (node::asks(request, port::Question::available)) {
    const node::Availability& found = request.get<node::QueryRequest>().availability;
    answer.reply.count = found.is_remembered ? remembered_count : found.count;
  }
  if (const auto* query = request.as<node::QueryRequest>(); query != nullptr && answer.error == errc::ok) {
    for (const std::uint32_t shard : query->missing_shards)
      answer.error.detail += std::to_string(shard) + ' ';
  }
  if (request.is_shard_down && (request.kind == node::Kind::command || request.kind == node::Kind::query))
    answer.reply.count = shard_down_count;
  if (const auto* send = request.as<node::SendRequest>(); send != nullptr && answer.error == errc::no_quorum)
    answer.reply.count = send->parts_to_avoid;
  const auto* transact = request.as<node::TransactRequest>();
  if (transact != nullptr && answer.error == errc::queue_deleted) answer.reply.count = transact->deleted_part;
  for (const std::string& detail : request.item_details) {
    for (const char letter : detail) answer.error.detail += letter == '\n' ? ' ' : letter;
    answer.error.detail += '\n';
  }
}

/// The inverse, for a request that has the answer's error and reply.
inline void decode_result(node::Request& request) {
  if (node::asks(request, port::Question::available)) {
    node::Availability& found = request.get<node::QueryRequest>().availability;
    found.is_remembered = request.reply.count == remembered_count;
    found.count = found.is_remembered ? 0 : request.reply.count;
  }
  if (auto* transact = request.as<node::TransactRequest>()) transact->deleted_part = request.reply.count;
  request.is_shard_down = reports_shard_down(request, request.error, request.reply);
  // The protocol has one code for a corrupt message and for a stopped shard.
  request.is_message_corrupt = request.error == errc::corrupt && request.error.detail.starts_with("message ");
  if (request.error != errc::ok || request.error.detail.empty()) return;
  if (auto* query = request.as<node::QueryRequest>()) return decode_missing_shards(*query);
  std::string_view lines = request.error.detail;
  while (!lines.empty() && request.item_details.size() < request.reply.items.size()) {
    const std::string& line = request.item_details.emplace_back(lines.substr(0, lines.find('\n')));
    lines.remove_prefix(std::min(lines.size(), line.size() + 1));
  }
  request.error = {};
}

/// Whether the leader has refused a change of the members because the cluster would lose its majority. A
/// peer that only knows no leader answers with the same code, and without a detail.
inline bool is_refused_for_majority(const node::Request& request, const Error& error) {
  return node::holds<engine::ChangeMembers>(request) && error == errc::no_quorum && !error.detail.empty();
}

}  // namespace peerq::remote
