#pragma once
// How a consumer calls user code, and how it avoids waiting for user code that is waiting for it.

#include <csignal>
#include <cstddef>
#include <cstdint>
#include <stop_token>

#include "api/node_state.hpp"

namespace peerq::detail {

/// Identifies a consumer; never dereferenced.
using ConsumerKey = const void*;

/// Runs `task` exactly once: on the callback lane, or on the calling thread if the node has shut down.
void run_on_callback_lane(NodeState& node, Task task);

/// Stops a handler's token without waiting for its stop callbacks, which are user code, and without waiting
/// for the callback lane. Uses a short-lived thread if `may_start_thread`, else the node's helper lane.
/// A node that an exception has stopped has no such lane: it then uses a thread, or else the calling one.
/// The callbacks run with the signal mask `mask`.
void request_stop_in_background(NodeState& node, ConsumerKey consumer, const std::stop_source& source,
                                const sigset_t& mask, bool may_start_thread);

/// Unlike a thread's id, it is never reused. It is not 0.
std::uint64_t number_of_this_thread() noexcept;

/// Marks the calling thread as running user code on behalf of a consumer.
class UserCode {
 public:
  enum class Kind : std::uint8_t { handler, coroutine, executor, other };

  UserCode(ConsumerKey consumer, Kind kind) noexcept;
  ~UserCode();
  UserCode(const UserCode&) = delete;
  UserCode& operator=(const UserCode&) = delete;

  /// How many such marks the calling thread holds.
  static std::size_t count(ConsumerKey consumer, Kind kind) noexcept;

 private:
  friend class ConsumerWait;
  const ConsumerKey consumer_;
  const Kind kind_;
  const UserCode* const outer_;
};

/// Announces that the calling thread is about to wait for the user code of a consumer.
class ConsumerWait {
 public:
  explicit ConsumerWait(ConsumerKey target);
  ~ConsumerWait();
  ConsumerWait(const ConsumerWait&) = delete;
  ConsumerWait& operator=(const ConsumerWait&) = delete;

  /// The caller is that user code, or that user code is waiting for the caller's consumer.
  bool is_circular() const noexcept { return is_circular_; }

 private:
  bool is_circular_ = false;
  bool is_registered_ = false;
};

}  // namespace peerq::detail
