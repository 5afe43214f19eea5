#pragma once
// The library's error codes, their descriptions, and whether a failed operation took effect (S57).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <ostream>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace peerq {

/// X(name, happened, text). The text is shown for an error without a detail, so it must be true in every case
/// of its code. Codes are stored and sent by number: append only.
#define PEERQ_ERRORS(X)                                                                               \
  X(invalid_argument, no, "an argument is not valid")                                                 \
  X(invalid_name, no, "a queue, user or schedule name is not valid")                                  \
  X(invalid_receipt, no, "the receipt is malformed or was not issued by this queue")                  \
  X(not_supported, no, "the operation is not supported here")                                         \
  X(queue_not_found, no, "the queue does not exist")                                                  \
  X(queue_deleted, no, "the queue was deleted after it was opened")                                   \
  X(queue_exists, no, "a queue with this name already exists with different options")                 \
  X(in_use, no, "the resource is in use")                                                             \
  X(session_expired, no, "the session has expired, was closed or never existed")                      \
  X(message_too_large, no, "the message is larger than the queue's `max_message_size`")               \
  X(batch_too_large, no, "the batch has too many entries or bytes")                                   \
  X(queue_full, no, "the queue has reached its `max_messages` or `max_bytes`")                        \
  X(storage_full, no, "the disk is full or `max_disk_bytes` is reached")                              \
  X(limit_exceeded, no, "a resource limit is reached")                                                \
  X(lease_held, no, "the message is in flight under a lease")                                         \
  X(message_not_found, no, "the message is not in the queue")                                         \
  X(stale_receipt, no, "the receipt is no longer valid for this message")                             \
  X(lease_expired, no, "the lease has ended, so the message may be delivered again")                  \
  X(cross_shard, no, "an atomic operation cannot span durabilities, homes or partitions")             \
  X(outcome_unknown, unknown, "the operation may or may not have taken effect")                       \
  X(timeout, no, "the operation timed out")                                                           \
  X(cancelled, no, "the call was cancelled")                                                          \
  X(no_quorum, no, "no leader with a majority of the cluster's peers is reachable")                   \
  X(unreachable, no, "the other side could not be reached, or the connection was lost")               \
  X(corrupt, no, "corrupt data was found")                                                            \
  X(version_mismatch, no, "the data or the other side has an incompatible version")                   \
  X(node_failed, unknown, "the node has stopped after a storage failure or an exception")             \
  X(closed, no, "the node, client or connection is closed")                                           \
  X(forked, no, "the node or client was opened before this process was forked; open it after fork()") \
  X(data_dir_locked, no, "the data directory is already open in this or another process")             \
  X(data_dir_unsupported, no, "the data directory cannot be used")                                    \
  X(config_insecure, no, "the configuration is insecure")                                             \
  X(auth_required, no, "the server requires a login with a password, a key or a certificate")         \
  X(auth_failed, no, "the server did not accept the user name, password, key or certificate")         \
  X(auth_busy, no, "too many logins are in progress; try again later")                                \
  X(permission_denied, no, "the operation is not permitted")                                          \
  X(peer_rejected, no, "one side of the connection did not accept the other's identity")              \
  X(frame_too_large, no, "a protocol frame is larger than the limit")                                 \
  X(frame_invalid, no, "a protocol frame is malformed")                                               \
  X(message_invalid, no, "a message is malformed or does not match its checksum")                     \
  X(slow_consumer, unknown, "the connection was dropped because one side read too slowly")            \
  X(shm_corrupt, unknown, "the connection was dropped because its shared memory is corrupt")          \
  X(user_exists, no, "a user with this name already exists")                                          \
  X(user_not_found, no, "the user does not exist")

/// The error codes. `ok` (0) means success.
enum class errc : std::uint8_t {
  ok = 0,
#define PEERQ_X(name, happened, text) name,
  PEERQ_ERRORS(PEERQ_X)
#undef PEERQ_X
};

/// Whether an operation that ended with an error took effect.
enum class Happened : std::uint8_t { no, yes, unknown };

/// The name of the code, such as `queue_full`. Never empty.
constexpr std::string_view name_of(errc code) noexcept {
  switch (code) {
    case errc::ok: return "ok";
#define PEERQ_X(name, happened, text) \
  case errc::name: return #name;
      PEERQ_ERRORS(PEERQ_X)
#undef PEERQ_X
  }
  return "unknown";
}

/// A general description of the code. `Error::detail` says what went wrong in a particular case.
constexpr std::string_view text_of(errc code) noexcept {
  switch (code) {
    case errc::ok: return "success";
#define PEERQ_X(name, happened, text) \
  case errc::name: return text;
      PEERQ_ERRORS(PEERQ_X)
#undef PEERQ_X
  }
  return "an error code that this version of peerq does not know";
}

/// Whether the operation took effect (S57).
constexpr Happened happened(errc code) noexcept {
  switch (code) {
    case errc::ok: return Happened::yes;
#define PEERQ_X(name, happened, text) \
  case errc::name: return Happened::happened;
      PEERQ_ERRORS(PEERQ_X)
#undef PEERQ_X
  }
  return Happened::unknown;
}

namespace detail {

class Category final : public std::error_category {
 public:
  const char* name() const noexcept override { return "peerq"; }
  std::string message(int code) const override { return std::string(text_of(static_cast<errc>(code))); }
};

}  // namespace detail

/// The category of `errc` for `std::error_code`.
inline const std::error_category& category() noexcept {
  static const detail::Category instance;
  return instance;
}

inline std::error_code make_error_code(errc code) noexcept { return {static_cast<int>(code), category()}; }

/// An error: a code for programs, and a detail for people. The detail is a complete message that names what
/// failed, or is empty. Its wording may change between versions. It puts the names of options in backticks,
/// and that of a wrong option first, so that a program can replace them with the names of its own settings.
struct Error {
  errc code = errc::ok;
  std::string detail;

  Error() = default;
  Error(errc c) : code(c) {}  // NOLINT(google-explicit-constructor): an errc is an error
  Error(errc c, std::string d) : code(c), detail(std::move(d)) {}

  /// `name: detail`, or `name: description` if there is no detail.
  std::string text() const {
    return std::string(name_of(code)).append(": ").append(detail.empty() ? text_of(code) : detail);
  }
  Happened happened() const noexcept { return peerq::happened(code); }
  /// Whether the same call may succeed later without a change by the caller, because an outage, an overload
  /// or a lack of space can end. If `happened()` is not `no`, a repeat may apply the operation twice.
  bool is_retryable() const noexcept {
    return code == errc::timeout || code == errc::no_quorum || code == errc::unreachable ||
           code == errc::outcome_unknown || code == errc::auth_busy || code == errc::slow_consumer ||
           code == errc::queue_full || code == errc::storage_full || code == errc::limit_exceeded;
  }
  std::error_code error_code() const noexcept { return make_error_code(code); }

  /// Two errors are equal if their codes and details are.
  friend bool operator==(const Error&, const Error&) = default;
  friend bool operator==(const Error& a, errc b) noexcept { return a.code == b; }
};

/// As `Error::is_retryable`, for an `Error` or an `errc`.
inline bool is_retryable(const Error& error) noexcept { return error.is_retryable(); }

/// Writes `error.text()`.
inline std::ostream& operator<<(std::ostream& out, const Error& error) { return out << error.text(); }
/// Writes the code's name.
inline std::ostream& operator<<(std::ostream& out, errc code) { return out << name_of(code); }

}  // namespace peerq

template <>
struct std::is_error_code_enum<peerq::errc> : std::true_type {};

#include "peerq/base/header_end.ipp"
