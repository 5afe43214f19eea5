#pragma once
// Decides how many messages a consumer asks for.
//
// A receive counts as an attempt whether or not a handler sees the message. If the process crashed while a
// prefetched message was on its last attempt (`max_receives`), that message would be dead-lettered unhandled.
// So prefetching is suspended from the arrival of such a message until ordinary ones arrive again.
//
// A crash also ends the attempts of all running handlers, again and again if one of their messages causes it.
// So a last attempt that may follow a crash runs alone: from its arrival until an ordinary message arrives,
// the consumer holds one message at a time. Both rules also apply to a message that `is_crash_suspect`.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <stop_token>

#include "api/consumer/attempt_limit.hpp"
#include "api/consumer/dispatch_order.hpp"
#include "peerq/port/clock.hpp"

namespace peerq::detail {

/// **Thread** one at a time: guarded by its pipeline's mutex.
class ConsumerIntake {
 public:
  ConsumerIntake(const ConsumerOptions& options, bool fifo, WallTime now);

  /// The options of the next receive, or none if there is no capacity. `held` messages of `groups` FIFO
  /// groups are in the consumer, and up to `receives_max` receives may be in flight.
  std::optional<ReceiveOptions> begin_receive(std::size_t held, std::size_t groups, std::size_t receives_max);
  void end_receive(const ReceiveOptions& options);
  /// Stopping the returned source cancels the receives now in flight, and no later ones.
  std::stop_source take_cancellation();

  /// While paused, no receive begins.
  void set_paused(bool paused) noexcept { paused_ = paused; }

  /// `arrived` are the result of the receive with these `options`; `held` are the messages from before.
  void note_arrival(const ReceiveOptions& options, std::span<const Delivery> arrived, const HeldSet& held);
  /// A handler has ended for this delivery, so the attempt did not end in a crash.
  void note_handled(const Delivery& delivery, bool succeeded) noexcept;
  bool must_run_alone(const Delivery& delivery) const;
  /// Messages are taken one at a time.
  bool is_isolating() const noexcept { return isolating_; }
  /// How many messages the consumer may hold now.
  std::size_t capacity() const noexcept {
    return isolating_ ? 1 : concurrency_ + (suspended_ ? 0 : prefetch_);
  }
  /// More is held or requested than the last attempts allow. No handler may start.
  bool has_surplus(std::size_t held) const noexcept { return held + requested_ > capacity(); }

  /// Whether the queue's `max_receives` should be read now; at most once a second.
  bool should_read_limit(const port::Clock& clock);
  void set_limit(std::uint32_t max_receives) noexcept;

 private:
  bool is_last(const Delivery& delivery) const noexcept;

  const std::size_t concurrency_;
  const std::size_t prefetch_;
  const std::optional<Milliseconds> visibility_timeout_;
  const bool fifo_;
  const bool may_isolate_;
  const std::chrono::system_clock::time_point started_;

  /// Receives in flight. Each `begin_receive` that returns options is followed by at most one `end_receive`.
  std::size_t receives_ = 0;
  /// The sum of their `max_messages`, so it is 0 exactly if `receives_` is. It does not depend on how many
  /// messages a server returns, and may exceed `capacity` after that has fallen.
  std::size_t requested_ = 0;
  std::stop_source cancellation_;
  bool paused_ = false;
  AttemptLimit limit_;
  bool suspended_ = true;
  bool isolating_ = false;
  /// Messages whose last attempt but one failed in this consumer.
  std::set<MessageId> failed_here_;
};

}  // namespace peerq::detail
