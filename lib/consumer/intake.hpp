#pragma once
// Decides how many messages a consumer asks for.
//
// It asks for one message for each handler, and for those of its `ReceiveWindow`.
//
// A crash ends the attempts of all running handlers, again and again if one of their messages causes it.
// So a last attempt that may follow a crash runs alone: from its arrival until an ordinary message arrives,
// the consumer holds one message at a time. The same applies to a message that `is_crash_suspect`.

#include <cstddef>
#include <optional>
#include <set>
#include <span>
#include <stop_token>

#include "consumer/dispatch_order.hpp"
#include "consumer/receive_window.hpp"
#include "peerq/port/clock.hpp"

namespace peerq::detail {

struct PlannedReceive {
  ReceiveOptions options;
  /// No handler was free for the messages from this position on. A fixed window has none of them.
  std::size_t ahead_from = 0;
  Overtakes::Mark mark = 0;
};

/// **Thread** one at a time: guarded by its pipeline's mutex.
class ConsumerIntake {
 public:
  ConsumerIntake(const Queue& queue, const ConsumerOptions& options, WallTime now);

  ReceiveWindow& window() noexcept { return window_; }
  const ReceiveWindow& window() const noexcept { return window_; }

  /// The next receive, or none if there is no capacity. `held` messages of `groups` FIFO
  /// groups are in the consumer, and up to `receives_max` receives may be in flight.
  std::optional<PlannedReceive> begin_receive(std::size_t held, std::size_t groups, std::size_t receives_max);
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
  /// How many messages the consumer should hold or request now.
  std::size_t wanted() const noexcept { return with_handlers(window_.size()); }
  /// How many messages may have reached a handler whose settlements are not durable.
  std::size_t undeleted_max() const noexcept { return with_handlers(window_.undeleted_max()); }
  /// More is held or requested than the risk of a crash allows. No handler may start.
  bool has_surplus(std::size_t held) const noexcept {
    return held + requested_ > with_handlers(window_.tolerated());
  }

  /// Whether the queue's options should now be read for the window; at most once a second.
  bool should_read_options(const port::Clock& clock);

 private:
  std::size_t with_handlers(std::size_t more) const noexcept { return isolating_ ? 1 : concurrency_ + more; }
  bool is_last(const Delivery& delivery) const noexcept;

  const std::size_t concurrency_;
  const std::optional<Milliseconds> visibility_timeout_;
  const bool fifo_;
  const bool may_isolate_;
  const std::chrono::system_clock::time_point started_;

  /// Receives in flight. Each `begin_receive` that returns options is followed by at most one `end_receive`.
  std::size_t receives_ = 0;
  /// The sum of their `max_messages`, so it is 0 exactly if `receives_` is. It does not depend on how many
  /// messages a server returns, and may exceed `wanted` after that has fallen.
  std::size_t requested_ = 0;
  std::stop_source cancellation_;
  bool paused_ = false;
  ReceiveWindow window_;
  bool isolating_ = false;
  /// Messages whose last attempt but one failed in this consumer.
  std::set<MessageId> failed_here_;
};

}  // namespace peerq::detail
