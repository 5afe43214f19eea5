#pragma once
// Measures the progress and the round trip of a dialled connection, for the rule in os/patience.hpp.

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
  /// Changes whenever input arrives.
  std::uint64_t input = 0;
  std::size_t unsent_bytes = 0;
  std::optional<port::ConnectionProgress> network = {};

  static LinkSample of(const port::Connection& connection) noexcept {
    const auto network = connection.progress();
    return {connection.received_bytes() + (network ? network->received_packets : 0),
            connection.unsent_bytes(), network};
  }
};

/// The transport's estimate; 0 if it has none, or if `connection` is null.
inline std::chrono::nanoseconds round_trip_of(const port::Connection* connection) noexcept {
  if (connection == nullptr) return {};
  return connection->progress().value_or(port::ConnectionProgress()).round_trip;
}

/// Progress is any input, and the acknowledgement of bytes that were queued before the oldest unanswered
/// ping. Later bytes do not count, because the kernel of a frozen process acknowledges them too.
/// **Thread** one at a time.
class ProgressMonitor {
 public:
  /// Begins a new connection. The last round trip serves as an estimate until it has its own.
  void restart(SteadyTime now) noexcept {
    const auto estimate = fastest_exchange_;
    *this = {};
    fastest_exchange_ = estimate;
    progress_at_ = sampled_at_ = now;
  }

  /// A ping is about to be sent. Call `sample` first.
  void expect_answer(SteadyTime now) noexcept {
    if (owes_answer()) return;
    asked_at_ = now;
    if (last_.network) backlog_end_ = last_.network->acknowledged_bytes + last_.network->pending_bytes;
  }

  void received(SteadyTime now) noexcept {
    progress_at_ = std::max(progress_at_, now);
    asked_at_ = SteadyTime::never();
  }

  /// Progress is dated at the previous sample, so that sampling never delays a failover.
  void sample(const LinkSample& next, SteadyTime now) noexcept {
    if (next.input != last_.input) received(sampled_at_);
    if (has_backlog_moved(next)) progress_at_ = std::max(progress_at_, sampled_at_);
    last_ = next;
    sampled_at_ = now;
  }

  /// Takes the time from a request to its answer. Only the shortest counts: the others may include a pause of
  /// the remote process. Unlike the transport's estimate, it covers the path beyond a proxy.
  void add_exchange(std::chrono::nanoseconds time) noexcept {
    time = std::clamp(time, {}, os::patience_max);
    fastest_exchange_ = exchanges_ == 0 ? time : std::min(fastest_exchange_, time);
    ++exchanges_;
  }

  std::uint64_t exchanges() const noexcept { return exchanges_; }
  std::chrono::nanoseconds fastest_exchange() const noexcept { return fastest_exchange_; }
  /// Includes the time that packets now spend in the network's buffers.
  std::chrono::nanoseconds round_trip() const noexcept {
    if (!last_.network) return fastest_exchange_;
    return std::max<std::chrono::nanoseconds>(fastest_exchange_, last_.network->round_trip);
  }

  bool owes_answer() const noexcept { return asked_at_ != SteadyTime::never(); }
  /// The oldest ping since the last input; never if there is none.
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
  /// The count of acknowledged bytes at which the ping of `asked_at_` begins.
  std::uint64_t backlog_end_ = 0;
  std::chrono::nanoseconds fastest_exchange_{0};
  std::uint64_t exchanges_ = 0;
};

}  // namespace peerq::remote
