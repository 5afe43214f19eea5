#pragma once
// The workload of the transport suite: frames between two ends, over any kind of connection. The initiating
// end measures; the other end replies to each frame, or to the last of a series.

#include <cstddef>
#include <cstdint>

#include "benchmarks/support/statistics.hpp"
#include "peerq/base/bytes.hpp"

namespace peerq::bench {

struct Exchange {
  std::size_t frame_bytes = 0;
  std::uint64_t frames = 0;
  /// Each frame comes back before the next one is sent. Else they go one way, and the last one is answered.
  bool there_and_back = false;
};

/// Size of the answer to frames that go one way.
inline constexpr std::size_t answer_bytes = 8;

/// How fast it went.
struct Pace {
  double per_s = 0;
  // Of what is waited for singly:
  double p50_us = 0;
  double p99_us = 0;
};

/// One end of a connection, for one thread that waits.
/// **Errors** the members throw CannotMeasure when the other end is gone, sends something else, or nothing
/// for ten seconds.
class End {
 public:
  virtual ~End() = default;
  /// Sends the same frame so many times.
  virtual void send(const SharedBytes& frame, std::uint64_t times) = 0;
  /// Returns when so many frames of this size have come.
  virtual void receive(std::size_t frame_bytes, std::uint64_t frames) = 0;
};

inline constexpr auto silence_max = std::chrono::seconds(10);

SharedBytes make_frame(std::size_t size);

/// Out of what was noted since `begin`.
Pace pace_of(const Exchange& exchange, Clock::time_point begin, Latencies round_trips);

Pace begin_exchange(End& end, const Exchange& exchange);
void answer_exchange(End& end, const Exchange& exchange);

}  // namespace peerq::bench
