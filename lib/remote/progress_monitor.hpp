#pragma once
// Measures the progress and the round-trip time of an outgoing connection. The functions in os/patience.hpp
// derive the connection's timeouts from the round-trip time.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "os/patience.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

/// A reading of a connection's counters.
struct LinkSample {
  /// A counter that changes whenever input arrives. Its value has no other meaning.
  std::uint64_t input = 0;
  std::size_t unsent_bytes = 0;
  std::optional<port::ConnectionProgress> network = {};

  static LinkSample of(const port::Connection& connection) noexcept {
    const auto network = connection.progress();
    return {connection.received_bytes() + (network ? network->received_packets : 0),
            connection.unsent_bytes(), network};
  }
};

/// Returns the transport's estimate of the round-trip time. Returns 0 if the transport has no estimate, or if
/// `connection` is null.
inline std::chrono::nanoseconds round_trip_of(const port::Connection* connection) noexcept {
  if (connection == nullptr) return {};
  return connection->progress().value_or(port::ConnectionProgress()).round_trip;
}

/// Tracks when a connection last made progress. Two things count as progress:
/// - Any new input arrives.
/// - The remote side acknowledges (in TCP) bytes that were queued before the oldest unanswered ping.
///
/// Acknowledgements of bytes before the ping show that the ping is still moving towards the remote side.
/// Acknowledgements of later bytes prove nothing, because the remote kernel sends them even if the remote
/// process is frozen.
/// **Thread** one at a time.
class ProgressMonitor {
 public:
  /// Resets the monitor for a new connection. The previous connection's round-trip time remains the estimate
  /// until `add_exchange` is first called for the new connection.
  void restart(SteadyTime now) noexcept {
    const auto estimate = fastest_exchange_;
    *this = {};
    fastest_exchange_ = estimate;
    progress_at_ = sampled_at_ = now;
  }

  /// Records that a ping is about to be sent. Call `sample` first.
  void expect_answer(SteadyTime now) noexcept {
    if (owes_answer()) return;
    asked_at_ = now;
    if (last_.network) backlog_end_ = last_.network->acknowledged_bytes + last_.network->pending_bytes;
  }

  void received(SteadyTime now) noexcept {
    progress_at_ = std::max(progress_at_, now);
    asked_at_ = SteadyTime::never();
  }

  /// Compares the counters with the previous sample. Any progress is dated to the previous sample, which is
  /// the earliest time at which it can have happened. A later date would make the connection look healthier
  /// than it is, and so could delay a failover.
  void sample(const LinkSample& next, SteadyTime now) noexcept {
    if (next.input != last_.input) received(sampled_at_);
    if (has_backlog_moved(next)) progress_at_ = std::max(progress_at_, sampled_at_);
    last_ = next;
    sampled_at_ = now;
  }

  /// Records the duration of an exchange, which is the time between a request and its answer. Only the
  /// shortest duration is kept, because a longer exchange may include a pause of the remote process. The
  /// transport's own estimate of the round trip is not enough, because it does not cover the path behind a
  /// proxy.
  void add_exchange(std::chrono::nanoseconds time) noexcept {
    time = std::clamp(time, {}, os::patience_max);
    fastest_exchange_ = exchanges_ == 0 ? time : std::min(fastest_exchange_, time);
    ++exchanges_;
  }

  std::uint64_t exchanges() const noexcept { return exchanges_; }
  std::chrono::nanoseconds fastest_exchange() const noexcept { return fastest_exchange_; }
  /// Returns the larger of the fastest exchange and the transport's latest estimate. The transport's estimate
  /// can be the larger value, because it includes the time that packets currently spend in the network's
  /// buffers.
  std::chrono::nanoseconds round_trip() const noexcept {
    if (!last_.network) return fastest_exchange_;
    return std::max<std::chrono::nanoseconds>(fastest_exchange_, last_.network->round_trip);
  }

  bool owes_answer() const noexcept { return asked_at_ != SteadyTime::never(); }
  /// Returns the time at which the oldest unanswered ping was sent, or `never` if there is none. Any input
  /// counts as an answer.
  SteadyTime asked_at() const noexcept { return asked_at_; }
  SteadyTime progress_at() const noexcept { return progress_at_; }
  SteadyTime sampled_at() const noexcept { return sampled_at_; }

 private:
  bool has_backlog_moved(const LinkSample& next) const noexcept {
    if (!next.network || !last_.network) return next.unsent_bytes < last_.unsent_bytes;
    const std::uint64_t before = last_.network->acknowledged_bytes;
    return before < backlog_end_ && next.network->acknowledged_bytes > before;
  }

  LinkSample last_;
  SteadyTime sampled_at_;
  SteadyTime progress_at_;
  SteadyTime asked_at_ = SteadyTime::never();
  /// The position in the outgoing byte stream at which the oldest unanswered ping begins. Only
  /// acknowledgements of bytes before this position count as progress.
  std::uint64_t backlog_end_ = 0;
  std::chrono::nanoseconds fastest_exchange_{0};
  std::uint64_t exchanges_ = 0;
};

}  // namespace peerq::remote
