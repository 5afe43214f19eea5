#pragma once
// One timed run of the peers suite: it makes the message bodies and accounts for every one of them.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <mutex>
#include <string>
#include <string_view>

#include "benchmarks/support/statistics.hpp"

namespace peerq::bench::peers {

/// Sends that may be unacknowledged at once.
inline constexpr std::size_t send_window = 256;
/// Most messages that one receive returns.
inline constexpr std::size_t receive_batch = 128;
/// How long a receive waits on an empty queue before the consumer checks whether the run is over.
inline constexpr std::chrono::milliseconds receive_wait{50};
/// A system that makes no progress for this long fails the measurement.
inline constexpr std::chrono::seconds stall_limit{30};

/// Returns `size` incompressible bytes, the same in every run.
std::string random_body(std::size_t size);

/// Keeps the processor busy for `time`, as a handler would.
inline void run_job(std::chrono::microseconds time) {
  if (time.count() == 0) return;
  for (const Clock::time_point end = Clock::now() + time; Clock::now() < end;) continue;
}

/// Each body starts with its number, so that a lost message and a duplicate do not cancel out in the counts.
/// **Thread** one producer and one consumer call their own methods; `count_deleted`, `stop_sending` and
/// `fail` any thread.
class Traffic {
 public:
  /// Starts the clock. The producer sends for `seconds`, or until it has sent `max_messages`. `body_bytes` is
  /// at least 8.
  Traffic(std::size_t body_bytes, double seconds,
          std::uint64_t max_messages = std::numeric_limits<std::uint64_t>::max());

  // The producer's methods.

  /// Whether to send more.
  bool sending() const { return !failed_ && sent_.count < max_messages_ && Clock::now() < deadline_; }
  /// Counts a message as sent and returns its body, which is valid until the next call.
  std::string_view next_body();
  std::uint64_t sent() const noexcept { return sent_.count; }
  /// Records that every send has been acknowledged.
  void finish_sending();

  // The consumer's methods.

  /// Whether messages are still to come. Fails the run if none arrives within `stall_limit`.
  bool receiving();
  /// Makes `count_received` run a job of this length for each message.
  void set_job(std::chrono::microseconds time) noexcept { job_ = time; }
  void count_received(std::string_view body);
  void count_deleted(std::size_t messages);

  /// Makes the producer stop before its time is up.
  void stop_sending() noexcept { max_messages_ = 0; }
  /// Ends the run. Only the first reason is kept.
  void fail(const std::string& reason);

  // The results, once both threads have ended. **Errors** both throw CannotMeasure if the run failed.

  /// Messages per second, up to the last acknowledged send.
  double send_rate() const;
  /// Messages per second, up to the last delete. Checks that each was received and deleted exactly once.
  double lifecycle_rate() const;

 private:
  /// A set of messages. Each has its own cache line, because different threads update them.
  struct alignas(64) Tally {
    std::uint64_t count = 0;
    /// The sum of the hashes of their numbers.
    std::uint64_t digest = 0;

    void add(std::uint64_t number) noexcept;
    friend bool operator==(const Tally&, const Tally&) = default;
  };

  double rate_until(Clock::time_point end) const;

  Tally sent_;
  Tally received_;
  std::string body_;
  std::chrono::microseconds job_{0};
  Clock::time_point begin_ = Clock::now();
  Clock::time_point deadline_;
  std::atomic<std::uint64_t> max_messages_;
  /// Set before `all_sent_`, which publishes it and `sent_`.
  Clock::time_point last_send_;
  std::atomic<bool> all_sent_{false};
  std::atomic<bool> failed_{false};

  /// Guards the fields below.
  std::mutex mutex_;
  std::uint64_t deleted_ = 0;
  Clock::time_point last_delete_ = begin_;
  std::string failure_;
};

}  // namespace peerq::bench::peers
