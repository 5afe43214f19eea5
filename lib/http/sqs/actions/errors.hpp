#pragma once
// Results that carry an SQS error, and the translation of the node's errors.

#include <optional>
#include <utility>

#include "http/sqs/call.hpp"
#include "peerq/base/errc.hpp"

namespace peerq::http::sqs {

/// The result of a check: empty if it passed.
using MaybeError = std::optional<SqsError>;

/// Chooses a 5xx error only where repeating the request can help.
SqsError to_sqs_error(const Error& error);
/// The same for a send, receive or settlement, or one of its entries. Their limit is on the calls in
/// progress, so the client is told to back off and try again.
SqsError to_message_error(const Error& error);

inline SqsError invalid_parameter(std::string message) {
  return {ErrorCode::invalid_parameter_value, std::move(message)};
}

/// A `T`, or the SQS error that prevented it.
template <class T>
class [[nodiscard]] SqsResult {
 public:
  SqsResult(T value) : value_(std::move(value)) {}         // NOLINT(google-explicit-constructor)
  SqsResult(SqsError error) : error_(std::move(error)) {}  // NOLINT(google-explicit-constructor)

  explicit operator bool() const noexcept { return value_.has_value(); }
  T& operator*() noexcept { return *value_; }
  const T& operator*() const noexcept { return *value_; }
  T* operator->() noexcept { return &*value_; }
  const T* operator->() const noexcept { return &*value_; }
  const SqsError& error() const noexcept { return error_; }

 private:
  std::optional<T> value_;
  SqsError error_;
};

inline Outcome success(nlohmann::json output = nullptr) {
  Outcome outcome;
  outcome.output = std::move(output);
  return outcome;
}

inline Outcome failure(SqsError error) {
  Outcome outcome;
  outcome.error = std::move(error);
  return outcome;
}

inline Outcome failure(const Error& error) { return failure(to_sqs_error(error)); }

}  // namespace peerq::http::sqs
