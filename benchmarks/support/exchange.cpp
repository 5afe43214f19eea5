#include "benchmarks/support/exchange.hpp"

#include <algorithm>

namespace peerq::bench {

SharedBytes make_frame(std::size_t size) {
  auto [frame, room] = SharedBytes::allocate(size);
  std::fill(room.begin(), room.end(), std::byte{'f'});
  return frame;
}

Pace pace_of(const Exchange& exchange, Clock::time_point begin, Latencies round_trips) {
  return {.per_s = static_cast<double>(exchange.frames) / seconds_since(begin),
          .p50_us = round_trips.percentile_us(50),
          .p99_us = round_trips.percentile_us(99)};
}

Pace begin_exchange(End& end, const Exchange& exchange) {
  const SharedBytes frame = make_frame(exchange.frame_bytes);
  Latencies round_trips(exchange.there_and_back ? exchange.frames : 0);
  const auto begin = Clock::now();
  if (!exchange.there_and_back) {
    end.send(frame, exchange.frames);
    end.receive(answer_bytes, 1);
    return pace_of(exchange, begin, round_trips);
  }
  for (std::uint64_t i = 0; i < exchange.frames; ++i) {
    const auto sent_at = Clock::now();
    end.send(frame, 1);
    end.receive(exchange.frame_bytes, 1);
    round_trips.add(Clock::now() - sent_at);
  }
  return pace_of(exchange, begin, round_trips);
}

void answer_exchange(End& end, const Exchange& exchange) {
  const SharedBytes answer = make_frame(exchange.there_and_back ? exchange.frame_bytes : answer_bytes);
  if (!exchange.there_and_back) {
    end.receive(exchange.frame_bytes, exchange.frames);
    return end.send(answer, 1);
  }
  for (std::uint64_t i = 0; i < exchange.frames; ++i) {
    end.receive(exchange.frame_bytes, 1);
    end.send(answer, 1);
  }
}

}  // namespace peerq::bench
