#pragma once
// The values that a consumer's handler can return, and their effect on the message.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "peerq/base/time.hpp"
#include "peerq/request.hpp"  // first, or -Wshadow objects to its `OutcomeKind::done`

namespace peerq {

class Transaction;

/// How the consumer settles the message that a handler was given.
///
/// A handler may also return:
///
/// | type | success (`done`) | failure (`retry`) |
/// | --- | --- | --- |
/// | `void` | it returns | it takes a stop token, and the token was stopped |
/// | `bool` | true | false |
/// | `Error`, `errc`, `std::error_code`, `std::exception_ptr`, also in an `optional` | no error | an error |
/// | an `optional` of a `std::exception`, or of a derived type | no exception | an exception |
/// | `Result<T>`, `std::optional<T>`, `std::expected<T, E>` | a value, read by this table | no value |
/// | a container of `Result`s | all succeeded | one failed |
/// | a status type with `bool ok()`, such as `grpc::Status` | true | false |
/// | `std::future<T>`; with peerq/asio.hpp, `boost::asio::awaitable<T>` | awaited, then read as `T` | |
///
/// A `Result`, `optional` or `expected` may hold any other value too, which counts as success. An `optional`
/// of your own enum does not compile, nor does a container, tuple or variant that can hold an error, a
/// status, an exception or a future. A failed status or an exception gives the retry its `error_message()`,
/// `message()`, `ToString()` or `what()` as the reason.
///
/// Other types do not compile. That includes numbers and your own enums, which do not say what counts as a
/// failure, and types that stand for work not yet done (other coroutines, senders, callables).
struct Outcome {
  enum class Kind : std::uint8_t { done, retry, reject, release };
  Kind kind = Kind::done;
  /// For `retry` and `release`. If negative, a retry waits as described at `retry()`, and a release not at
  /// all.
  Milliseconds delay{-1};
  std::string reason = {};
  /// For `done`: the result for a caller that waits for the outcome of the request (S77).
  std::string result = {};
  /// For `done`: see `done_and`.
  std::shared_ptr<const Transaction> sends = {};
};

/// Processed: delete the message.
inline const Outcome done{};
/// Processed: delete the message and pass `result` to the requester (S77).
inline Outcome done_with(std::string result) {
  return {Outcome::Kind::done, Milliseconds(-1), {}, std::move(result)};
}
void done_with(detail::PointerPair) = delete;
/// Return the message to the queue without counting the attempt, unless the job has lost its lease (S65).
inline const Outcome release{.kind = Outcome::Kind::release};
/// Not now, as after HTTP 429: like `release`, but the message and its FIFO group wait for `delay`.
inline Outcome release_in(Milliseconds delay) { return {Outcome::Kind::release, delay}; }
/// Failed: try again according to the queue's retry policy. By default the delay starts at 1 s and doubles,
/// so that a failing message does not hold up the others.
inline Outcome retry(std::string reason = {}) {
  return {Outcome::Kind::retry, Milliseconds(-1), std::move(reason)};
}
/// Failed: try again after `delay`.
inline Outcome retry_in(Milliseconds delay, std::string reason = {}) {
  return {Outcome::Kind::retry, delay, std::move(reason)};
}
/// Cannot succeed: move the message to the dead-letter queue now.
inline Outcome reject(std::string reason = {}) {
  return {Outcome::Kind::reject, Milliseconds(-1), std::move(reason)};
}

}  // namespace peerq

#include "peerq/base/header_end.ipp"
