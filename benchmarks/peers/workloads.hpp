#pragma once
// The workloads of the peers suite. Each leaves the queue empty, and throws CannotMeasure if it fails or if
// the queue holds other messages than it should.

#include <cstddef>
#include <filesystem>

#include "benchmarks/peers/contender.hpp"

namespace peerq::bench::peers {

inline constexpr std::size_t default_body_bytes = 1024;

struct Measurement {
  double value = 0;
  /// For a rate: what the whole machine has used for each message.
  double cpu_us_per_message = 0;
  double bytes_per_message = 0;
};

/// The median latency in microseconds of blocking sends, one at a time.
Measurement measure_latency(Contender& contender, double seconds);
/// Messages sent per second by one producer.
Measurement measure_sends(Contender& contender, double seconds);
/// Messages per second through one producer and one consumer, until the last one is deleted.
Measurement measure_lifecycle(Contender& contender, double seconds);
/// The same with the caller's traffic, which gives the results.
void run_producer_and_consumer(Contender& contender, Traffic& traffic);

/// The latencies of writing `bytes` to the next position of a preallocated file and calling `fdatasync`.
Latencies measure_disk(const std::filesystem::path& parent, double seconds,
                       std::size_t bytes = default_body_bytes);

/// Waits up to a second for the processors to become idle, so that the background work of one contender does
/// not slow the next.
void await_idle_machine();

}  // namespace peerq::bench::peers
