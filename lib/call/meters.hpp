#pragma once
// The traffic counters of a peer. The main store and the replicas of spread shards share them.
//
// A request that enters through the API or from a client points to its user's `UserMeter`, and is counted
// when it is completed. The node's other metrics are kept by the local shards, and `NodeMonitor` reads them
// on the shards' strands.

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
  /// Adds a duration to the histogram. A negative duration counts as 0.
  void observe(std::chrono::nanoseconds duration) noexcept;

  std::array<std::atomic<std::uint64_t>, bounds_us.size() + 1> buckets{};
  std::atomic<std::uint64_t> sum_us{0};
};

/// The counters for the finished requests of one user. **Thread** any.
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

  /// Returns the user's meter, which lives as long as this object. The call takes a lock, so callers should
  /// keep the reference.
  UserMeter& of(PrincipalId user);
  std::vector<std::pair<PrincipalId, const UserMeter*>> users() const;
  SteadyTime now() const noexcept { return clock_->steady(); }
  /// Records when the certificate of one of the node's servers expires. Passing `never` removes the record.
  void set_certificate_expiry(const void* server, WallTime at);
  /// Returns the earliest expiry that a server has reported, or `never` if there is none.
  WallTime certificate_expiry() const;

  LatencyMeter send_latency;
  std::atomic<std::uint64_t> failed_sends{0};
  LatencyMeter commit_latency;
  LatencyMeter checkpoint_latency;
  /// See `NodeAccess::refused_connections`.
  std::atomic<std::uint64_t> refused_connections{0};
  /// Is called for each command that enters this peer through the API or from a client, and may set the
  /// command's `audit` function. Neither `on_command` nor `audit` may throw. This field is set before the
  /// first request arrives.
  std::function<void(CommandRequest&)> on_command;

 private:
  const std::shared_ptr<const port::Clock> clock_;
  mutable std::mutex mutex_;
  std::map<PrincipalId, UserMeter> users_;
  std::map<const void*, WallTime> certificate_expiries_;
};

/// Returns the user's meter, or null if `meters` is null.
inline UserMeter* meter_of(Meters* meters, PrincipalId user) {
  return meters != nullptr ? &meters->of(user) : nullptr;
}

/// Arranges for the request to be counted in `meter` when it ends. The request is not counted if `meter` is
/// null, or if it is a notification or a session request.
void start_metering(Request& request, UserMeter* meter, SteadyTime now) noexcept;

/// Adds finished requests to their users' meters. Consecutive requests of the same user are added up first,
/// which saves atomic operations. `now` is the time at which the requests ended; if it is 0, the function
/// reads the clock.
void count_finished(std::span<const std::shared_ptr<Request>> requests, SteadyTime now) noexcept;

}  // namespace peerq::node
