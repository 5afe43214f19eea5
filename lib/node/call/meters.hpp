#pragma once
// The counters of a peer's traffic, which its root and its replicas of spread shards share.
//
// A request that enters through the API or from a client carries its user's `UserMeter`, and is counted when
// it is completed. `NodeMonitor` reads all other figures on the strands of the local shards, without an
// entry.

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <utility>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/port/clock.hpp"

namespace peerq::node {

struct CommandRequest;
struct Request;
class Meters;

/// A histogram of durations. **Thread** any.
struct LatencyMeter {
  /// The inclusive upper bounds of all buckets but the last, in microseconds.
  static constexpr std::array<std::int64_t, 16> bounds_us{
      100,    250,     500,     1'000,   2'500,     5'000,     10'000,    25'000,
      50'000, 100'000, 250'000, 500'000, 1'000'000, 2'500'000, 5'000'000, 10'000'000};

  static std::size_t bucket_of(std::int64_t us) noexcept {
    std::size_t bucket = 0;
    while (bucket < bounds_us.size() && us > bounds_us[bucket]) ++bucket;
    return bucket;
  }
  /// A negative duration counts as 0.
  void observe(std::chrono::nanoseconds duration) noexcept;

  std::array<std::atomic<std::uint64_t>, bounds_us.size() + 1> buckets{};
  std::atomic<std::uint64_t> sum_us{0};
};

/// The finished requests of one user. **Thread** any.
struct UserMeter {
  explicit UserMeter(Meters& owner) noexcept : meters(owner) {}

  Meters& meters;
  std::atomic<std::uint64_t> requests{0};
  std::atomic<std::uint64_t> bytes_in{0};
  std::atomic<std::uint64_t> bytes_out{0};
};

/// **Thread** any.
class Meters {
 public:
  explicit Meters(std::shared_ptr<const port::Clock> clock) noexcept : clock_(std::move(clock)) {}

  /// The result lives as long as this object. It takes a lock, so callers keep the result.
  UserMeter& of(PrincipalId user);
  std::vector<std::pair<PrincipalId, const UserMeter*>> users() const;
  SteadyTime now() const noexcept { return clock_->steady(); }
  /// Each server of the node reports when its certificate expires. `never` removes its report.
  void set_certificate_expiry(const void* server, WallTime at);
  /// The earliest of those times, or `never`.
  WallTime certificate_expiry() const;

  LatencyMeter send_latency;
  std::atomic<std::uint64_t> failed_sends{0};
  LatencyMeter commit_latency;
  /// See `NodeAccess::refused_connections`.
  std::atomic<std::uint64_t> refused_connections{0};
  /// Sees each command that enters this peer through the API or from a client, and may set its `audit`.
  /// Neither function may throw. It is set before the first request.
  std::function<void(CommandRequest&)> on_command;

 private:
  const std::shared_ptr<const port::Clock> clock_;
  mutable std::mutex mutex_;
  std::map<PrincipalId, UserMeter> users_;
  std::map<const void*, WallTime> certificate_expiries_;
};

/// Null if `meters` is.
inline UserMeter* meter_of(Meters* meters, PrincipalId user) {
  return meters != nullptr ? &meters->of(user) : nullptr;
}

/// Makes the request count for a user when it ends, unless `meter` is null or the request is housekeeping.
void start_metering(Request& request, UserMeter* meter, SteadyTime now) noexcept;

/// Counts finished requests. Consecutive ones of one user share their atomic operations. `now` is when they
/// ended; if it is 0, the clock is read.
void count_finished(std::span<const std::shared_ptr<Request>> requests, SteadyTime now) noexcept;

}  // namespace peerq::node
