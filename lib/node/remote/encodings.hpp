#pragma once
// Values for which the protocol has no field, and which therefore travel in fields that are otherwise unused
// in their call. Released peers and clients know only these encodings.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "call/request.hpp"

namespace peerq::remote {

/// The count in the answer to `Question::available` that stands for `Availability::is_remembered`.
inline constexpr std::uint64_t remembered_count = ~std::uint64_t{0};

/// The count in a `cancelled` answer which says that the server has skipped the call (`resume_calls`).
inline constexpr std::uint64_t skipped_call_count = ~std::uint64_t{0} - 1;

inline port::Answer make_skip(std::uint64_t number) {
  port::Answer answer;
  answer.number = number;
  answer.error = errc::cancelled;
  answer.reply.count = skipped_call_count;
  return answer;
}

inline bool is_skip(const port::Answer& answer) noexcept {
  return answer.error.code == errc::cancelled && answer.reply.count == skipped_call_count;
}

/// The `Call::wait_ms` of a transaction that waits for room until its timeout. Servers before 0.4.0 ignore
/// it.
inline constexpr std::int64_t transaction_waits = 1;

/// A send or settlement that joins several calls has their number in `Call::wait_ms`. Servers before 0.5.0
/// ignore it, and older clients leave it 0.
inline void set_coalesced_calls(port::Call& call, std::uint16_t calls) noexcept {
  if (calls > 1) call.wait_ms = calls;
}

/// Returns the number of joined calls, which is at most `items`. `items` must not be 0.
inline std::uint16_t coalesced_calls(const port::Call& call, std::size_t items) noexcept {
  return static_cast<std::uint16_t>(
      std::clamp<std::int64_t>(call.wait_ms, 1, static_cast<std::int64_t>(items)));
}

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

/// Adds to an answer that has the request's error and reply. The details of a batch's items become the lines
/// of the detail of its successful result.
inline void encode_result(const node::Request& request, port::Answer& answer) {
  if (node::asks(request, port::Question::available)) {
    const node::Availability& found = request.get<node::QueryRequest>().availability;
    answer.reply.count = found.is_remembered ? remembered_count : found.count;
  }
  const auto* transact = request.as<node::TransactRequest>();
  if (transact != nullptr && answer.error == errc::queue_deleted)
    answer.reply.count = transact->deleted_part.value_or(0);
  if (transact != nullptr && answer.error == errc::queue_full)
    answer.reply.count = static_cast<std::uint64_t>(transact->full_cause);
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
  auto* const transact = request.as<node::TransactRequest>();
  if (transact != nullptr && request.error == errc::queue_deleted &&
      request.reply.count < transact->parts.size())
    transact->deleted_part = request.reply.count;
  if (transact != nullptr && request.error == errc::queue_full &&
      request.reply.count <= static_cast<std::uint64_t>(node::FullCause::back_pressure))
    transact->full_cause = static_cast<node::FullCause>(request.reply.count);
  request.has_waited_for_capacity = request.error == errc::queue_full && request.error.detail.empty();
  // The protocol has one code for a corrupt message and for a stopped shard.
  request.is_message_corrupt = request.error == errc::corrupt && request.error.detail.starts_with("message ");
  if (request.error != errc::ok || request.error.detail.empty()) return;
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
