#pragma once
// Encodes the values for which the protocol has no field. Each value borrows a field that is otherwise unused
// in that kind of call or answer. The encodings must not change, because released peers and clients depend on
// them.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "call/request.hpp"

namespace peerq::remote {

/// In a `cancelled` answer, this count means that the server has skipped the call, that is, answered it
/// without executing it. The comment on the constant `resume_calls` in forwarding.hpp says when a server does
/// that.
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

/// A transaction has this value in `Call::wait_ms` if it is to wait for capacity until its timeout.
inline constexpr std::int64_t transaction_waits = 1;

/// A change of a user has one of these in `Call::wait_ms` (`ChangeCondition::is_unchecked`). A leader of
/// 0.6.0 checks a forwarded change only if it has the second.
inline constexpr std::int64_t user_change_unchecked = 1;
inline constexpr std::int64_t user_change_checked = 2;

/// Stores in `Call::wait_ms` how many calls were coalesced into this send or settlement.
inline void set_coalesced_calls(port::Call& call, std::uint16_t calls) noexcept {
  if (calls > 1) call.wait_ms = calls;
}

/// Returns how many calls were coalesced into `call`, clamped to the range from 1 to `items`. `items` is the
/// number of items in the call, and must not be 0.
inline std::uint16_t coalesced_calls(const port::Call& call, std::size_t items) noexcept {
  return static_cast<std::uint16_t>(
      std::clamp<std::int64_t>(call.wait_ms, 1, static_cast<std::int64_t>(items)));
}

/// Encodes the parts of the request's result for which an answer has no field. `answer` must already hold the
/// request's error and reply. If a batch succeeds but some of its items fail, the error details of the items
/// are sent in `answer.error.detail`, one line for each item.
inline void encode_result(const node::Request& request, port::Answer& answer) {
  if (answer.error != errc::ok) answer.cause = request.cause;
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

/// Reverses `encode_result`. `request` must already hold the answer's error and reply.
inline void decode_result(node::Request& request) {
  auto* const transact = request.as<node::TransactRequest>();
  if (transact != nullptr && request.error == errc::queue_deleted &&
      request.reply.count < transact->parts.size())
    transact->deleted_part = request.reply.count;
  if (transact != nullptr && request.error == errc::queue_full &&
      request.reply.count <= static_cast<std::uint64_t>(node::FullCause::never_fits))
    transact->full_cause = static_cast<node::FullCause>(request.reply.count);
  if (request.error != errc::ok || request.error.detail.empty()) return;
  std::string_view lines = request.error.detail;
  while (!lines.empty() && request.item_details.size() < request.reply.items.size()) {
    const std::string& line = request.item_details.emplace_back(lines.substr(0, lines.find('\n')));
    lines.remove_prefix(std::min(lines.size(), line.size() + 1));
  }
  request.error = {};
}

/// Returns why the call has failed. A server of 0.6.0 states no cause, so here alone it is read from the
/// error's detail. A client of 0.6.0 reads the same three details, which must therefore stay as they are.
inline port::ErrorCause cause_of(const node::Request& request, const port::Answer& answer) {
  using enum port::ErrorCause;
  if (answer.cause != unstated) return answer.cause;
  const Error& error = answer.error;
  if (error == errc::queue_full && error.detail.empty()) return waited_for_capacity;
  if (error == errc::corrupt && error.detail.starts_with("message ")) return corrupt_message;
  // A peer that merely knows no leader answers without a detail.
  if (error == errc::no_quorum && !error.detail.empty() && node::holds<engine::ChangeMembers>(request))
    return endangers_majority;
  return other;
}

}  // namespace peerq::remote
