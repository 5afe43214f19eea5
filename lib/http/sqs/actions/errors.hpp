#pragma once
// The translation of the node's errors, and the outcomes of actions.
//
// Inside this folder a refusal is thrown as `SqsError`, and `outcome_of` turns it into the outcome.

#include <utility>

#include "http/sqs/call.hpp"
#include "peerq/base/errc.hpp"

namespace peerq::http::sqs {

/// Chooses a 5xx error only where repeating the request can help.
SqsError to_sqs_error(const Error& error);
/// The same for a send, receive or settlement, or one of its entries. Their limit is on the calls in
/// progress, so the client is told to back off and try again.
SqsError to_message_error(const Error& error);

inline SqsError invalid_parameter(std::string message) {
  return {ErrorCode::invalid_parameter_value, std::move(message)};
}

/// Returns the value, or throws what `translate` makes of the error.
template <class T>
// NOLINTNEXTLINE(performance-unnecessary-value-param): the value is moved, if there is one
T need(Result<T> result, SqsError (*translate)(const Error&) = to_sqs_error) {
  if (!result) throw translate(result.error());
  return std::move(result).value();
}

inline Outcome success(nlohmann::json output = nullptr) { return {.output = std::move(output)}; }
inline Outcome failure(SqsError error) { return {.error = std::move(error)}; }
inline Outcome failure(const Error& error) { return failure(to_sqs_error(error)); }

/// `action` returns the output of a call or of an entry, or throws its refusal.
template <class Action>
Outcome outcome_of(Action action) {
  try {
    return success(action());
  } catch (SqsError& error) {
    return failure(std::move(error));
  }
}

}  // namespace peerq::http::sqs
