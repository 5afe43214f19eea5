#pragma once
// Decides how many messages a consumer asks for.
//
// A receive counts as an attempt whether or not a handler sees the message. If the process crashed while a
// prefetched message was on its last attempt (`max_receives`), that message would be dead-lettered unhandled.
// So prefetching is suspended from the arrival of such a message until ordinary ones arrive again.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <stop_token>
#include <unordered_set>

#include "api/consumer/dispatch_order.hpp"

namespace peerq::detail {

/// **Thread** one at a time: guarded by its pipeline's mutex.
class ConsumerIntake {
 public:
  ConsumerIntake(const ConsumerOptions& options, bool fifo);

  /// The options of the next receive, or none if there is no capacity. `held` messages of `groups` FIFO
  /// groups are in the consumer, and up to `receives_max` receives may be in flight.
  std::optional<ReceiveOptions> begin_receive(std::size_t held, std::size_t groups, std::size_t receives_max);
  void end_receive(const ReceiveOptions& options);
  /// Stopping the returned source cancels the receives now in flight, and no later ones.
  std::stop_source take_cancellation();

  /// While paused, no receive begins.
  void set_paused(bool paused) noexcept { paused_ = paused; }

  /// `arrived` are new; `held` are the messages from before.
  void note_arrival(std::span<const Delivery> arrived, const std::unordered_set<HeldPtr>& held);
  /// Prefetching is suspended, but more is held or requested than the handlers can take. No handler may
  /// start.
  bool has_surplus(std::size_t held) const noexcept { return suspended_ && held + requested_ > concurrency_; }

  /// Whether the queue's `max_receives` should be read now; at most once a second.
  bool should_read_limit(SteadyTime now);
  void set_limit(std::uint32_t max_receives) noexcept;

 private:
  const std::size_t concurrency_;
  const std::size_t prefetch_;
  const std::optional<Milliseconds> visibility_timeout_;
  const bool fifo_;

  /// Receives in flight, and the most messages that they may bring.
  std::size_t receives_ = 0;
  std::size_t requested_ = 0;
  std::stop_source cancellation_;
  bool paused_ = false;
  /// Until the limit is known, any attempt may be the last.
  std::uint32_t max_receives_ = 1;
  bool suspended_ = true;
  std::optional<SteadyTime> limit_read_at_;
};

}  // namespace peerq::detail
