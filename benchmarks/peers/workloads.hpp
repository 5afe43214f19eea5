#pragma once
// The workloads of the peers suite. Each leaves the queue empty, and throws CannotMeasure if it fails or if
// the queue holds other messages than it should.

#include <cstddef>
#include <cstdio>
#include <filesystem>
#include <functional>

#include "benchmarks/peers/contender.hpp"
#include "benchmarks/support/scratch.hpp"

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
/// The same with the caller's producer and consumer.
void run_producer_and_consumer(Contender& contender, Traffic& traffic, const std::function<void()>& produce,
                               const std::function<void()>& consume);

/// Waits until the queue holds `expected` messages.
void expect_depth(Contender& contender, std::uint64_t expected);
/// Checks that the queue holds `sent` messages, and removes them.
void verify_and_purge(Contender& contender, std::uint64_t sent);

/// A preallocated file in the scratch directory `name`, which is written in pieces of `bytes`, as a ring.
class SyncedFile {
 public:
  SyncedFile(const std::filesystem::path& parent, std::string_view name, std::size_t bytes);

  /// Writes the next piece and calls `fdatasync`.
  void write_and_sync();

 private:
  void write_next();
  void sync();

  ScratchFolder folder_;
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_;
  std::string piece_;
  std::size_t offset_ = 0;
};

/// The latencies of writing `bytes` to the next position of a preallocated file and calling `fdatasync`.
Latencies measure_disk(const std::filesystem::path& parent, double seconds,
                       std::size_t bytes = default_body_bytes);

/// Waits up to `limit` for the processors to become idle, so that the background work of one contender does
/// not slow the next.
void await_idle_machine(std::chrono::milliseconds limit = std::chrono::seconds(1));

}  // namespace peerq::bench::peers
