#pragma once
// A received message and its lease.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/body_view.hpp"
#include "peerq/detail/handle_state.ipp"
#include "peerq/detail/pointer_pair.hpp"
#include "peerq/message.hpp"
#include "peerq/session.hpp"

namespace peerq {

namespace detail {
struct Access;
}  // namespace detail

/// Options for receiving messages.
///
/// A receive that meets a corrupt body with no other replica fails once, and its other messages return to the
/// queue uncounted. The corrupt one is parked, or dead-lettered if the dead-letter queue is on the same
/// shard; with `poison` set to `park_group`, its FIFO group is parked instead. A `Consumer` passes the error
/// to `on_error` and continues. `receive_and_delete` returns the intact messages, and only logs the corrupt
/// one unless it was alone.
struct ReceiveOptions {
  /// Most messages to return: 1 to 1,000.
  std::uint32_t max_messages = 1;
  /// Most bytes to return: 1 B to 64 MiB, and 4 MiB by default. The first message is returned even if it is
  /// larger.
  std::uint64_t max_bytes = limits::receive_bytes_default;
  /// How long to wait for the first message (long polling), with no upper limit; 0 does not wait.
  Milliseconds wait{0};
  /// Length of the leases: 1 ms to 12 h. Defaults to the queue's. Not for `receive_and_delete`.
  std::optional<Milliseconds> visibility_timeout = {};
  /// Up to 128 bytes. Repeating a receive with the same id returns the same leases, if they are still live
  /// (S21). Not for `receive_and_delete` or `receive_from`.
  std::string attempt_id = {};
  /// Makes the call a session request (S18), like `Queue::in`.
  RequestId request = {};
  /// Nacks the messages without delay when the request's session ends (S70). Requires a session.
  bool bind_to_session = false;
  /// Ends a waiting receive with `cancelled`.
  std::stop_token stop = {};
  /// How long the call may take in addition to `wait`. Defaults to the handle's timeout.
  std::optional<Milliseconds> timeout = {};
};

/// Why a message was dead-lettered or parked.
enum class FailureCause : std::uint8_t { none, attempts, rejected, time_to_live, retention, overflow };

/// Returns the enumerator's name.
constexpr std::string_view name_of(FailureCause cause) noexcept {
  switch (cause) {
    case FailureCause::none: return "none";
    case FailureCause::attempts: return "attempts";
    case FailureCause::rejected: return "rejected";
    case FailureCause::time_to_live: return "time_to_live";
    case FailureCause::retention: return "retention";
    case FailureCause::overflow: return "overflow";
  }
  return "unknown";
}

/// One occasion on which a message was dead-lettered or parked.
struct PastFailure {
  /// The queue in which it failed.
  std::string queue = {};
  FailureCause cause = FailureCause::none;
  /// The last reason given up to then, truncated to 256 bytes.
  std::string error = {};
  /// The receive count at that time.
  std::uint32_t attempts = 0;
  std::chrono::system_clock::time_point at = {};
};

/// The failures of a message so far (S36, S38).
struct Failure {
  /// Why it was dead-lettered or parked; `none` if it was not.
  FailureCause cause = FailureCause::none;
  /// The last reason given by a nack or reject.
  std::string last_error = {};
  /// The last and the first queue that dead-lettered it; empty if it was never dead-lettered (S72).
  std::string source = {};
  std::string origin = {};
  /// The receive count when it was last dead-lettered or parked.
  std::uint32_t attempts = 0;
  /// The last 8 times it was dead-lettered or parked, oldest first, including the latest. The history
  /// survives a redrive or kick.
  std::vector<PastFailure> history = {};
};

/// The result of a successful delete or reject.
struct Deleted {
  /// The message was already gone (S34): expired, purged, or deleted by another consumer or an earlier try.
  bool already_gone = false;
  /// For `Delivery::done`: no requester is waiting for the result (S77).
  bool requester_gone = false;
  /// For a reject: it has parked the FIFO group (S45). The group's later messages are no longer leased, so
  /// do not process them.
  bool group_parked = false;
};

/// The result of a successful reply.
struct Replied {
  /// The id of the reply message.
  MessageId id = {};
  /// Nothing was sent, because the requester's session has ended and its reply queue was deleted (S77).
  bool requester_gone = false;
};

/// The result of a successful nack or release.
struct Returned {
  /// The lease had ended, and the message was already back in the queue (S36).
  bool already_returned = false;
};

/// The result of a successful extend.
struct Extended {
  /// Time from the call to the end of the lease. `max_lease_time` can make it less than requested (S35).
  Milliseconds granted{0};
};

/// An item of `Queue::extend_receipts_async`.
struct Extension {
  std::string receipt = {};
  /// The lease ends this long from now (S35). With 0 the message is ready at once, and its receive counts.
  Milliseconds duration{0};
};

struct NackOptions {
  /// Time until redelivery: 0 to 10 years. Defaults to the queue's retry policy, which starts at 1 s.
  std::optional<Milliseconds> delay = {};
  /// Stored with the message, also in the dead-letter queue. Truncated to 1 KiB.
  std::string reason = {};
};

/// A cheap handle to one received message. Copies refer to the same delivery.
///
/// A delivery owns its bytes, so it may outlive the queue, the lease and the node. Destroying it does not
/// settle the message; the lease then expires. Calls that settle it block until the change is durable; use
/// the batch forms in `Queue` to settle many at once. A small delivery can keep seven others of its receive
/// in memory, with at most 16 KiB of messages in all.
/// **Thread** any.
class PEERQ_API Delivery {
 public:
  /// Returns the body. The view is valid as long as the delivery exists.
  std::string_view body() const noexcept;
  Bytes bytes() const noexcept;
  /// Returns all attributes. Every call returns the same map, which is valid as long as the delivery exists.
  const Attributes& attributes() const&;
  /// A temporary delivery returns a copy.
  Attributes attributes() const&& { return attributes(); }
  std::string reply_to() const;
  std::string correlation_id() const;
  /// Returns the subject, or an empty view. The view is valid as long as the delivery exists.
  std::string_view subject() const noexcept;

  MessageId id() const noexcept;
  /// Returns the number of this lease. It rises with every lease of the message, so it is a fencing token.
  std::uint32_t attempt() const noexcept;
  /// Returns the number of attempts that count towards `max_receives`: 1 on the first delivery (S20).
  std::uint32_t receive_count() const noexcept;
  /// Returns when the message was first sent.
  std::chrono::system_clock::time_point sent_at() const noexcept;
  /// Returns a token for settling the message later or from another process: up to 128 printable characters
  /// (S59).
  std::string receipt() const;
  /// Returns the group id, or an empty view. The view is valid as long as the delivery exists.
  std::string_view group_id() const noexcept;
  /// Returns the priority that the message was sent with, 0 to 9.
  int priority() const noexcept;
  /// Returns the name of the queue that delivered the message.
  const std::string& queue_name() const noexcept;
  /// Returns the time left on the lease by this process's clock, or 0 if it has ended. It never overestimates
  /// (S65).
  std::chrono::milliseconds lease_left() const noexcept;
  /// Returns the message's earlier failures.
  const Failure& failure() const noexcept;

  /// Deletes the processed message. **Errors** stale_receipt, and those of every `Queue` call.
  Result<Deleted> erase() const;
  /// The same as `erase`.
  Result<Deleted> ack() const { return erase(); }
  /// Deletes the message and passes a result to the requester (S77). `result` and `attributes` are limited to
  /// 16 MiB together.
  Result<Deleted> done(BodyView result, const Attributes& attributes = {}) const;
  /// Sends a message to the queue named by `reply_to`, with this message's correlation id unless `options`
  /// has one. It does not settle this message.
  /// **Errors** as `Queue::send`; invalid_argument: the message has no `reply_to`; queue_not_found.
  Result<Replied> reply(BodyView body, const SendOptions& options = {}) const;
  /// Returns the message to the queue and counts the attempt (S36). **Errors** stale_receipt,
  /// message_not_found, storage_full (only with a reason), and those of every `Queue` call.
  Result<Returned> nack(const NackOptions& options = {}) const;
  /// Returns the message without counting the attempt, unless a consumer's job has run out of lease (S65).
  Result<Returned> release() const;
  /// Like `release`, but the message and its FIFO group wait for `delay`: 0 to 10 years (S36).
  Result<Returned> release_in(Milliseconds delay) const;
  /// Moves the message to the dead-letter queue now, or parks it if there is none. **Errors** storage_full.
  Result<Deleted> reject(std::string_view reason = {}) const;
  /// Sets the lease to end `duration` from now (S35). **Errors** lease_expired, stale_receipt,
  /// message_not_found, and those of every `Queue` call.
  Result<Extended> extend(Milliseconds duration) const;

  void reject(detail::PointerPair) const = delete;

 private:
  friend struct detail::Access;
  explicit Delivery(std::shared_ptr<detail::DeliveryState> state) noexcept : state_(std::move(state)) {}

  detail::HandleState<detail::DeliveryState> state_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
