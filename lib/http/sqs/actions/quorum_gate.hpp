#pragma once
// Refuses calls while this peer has no quorum. They would otherwise wait until their timeout, for longer than
// clients and load balancers do.

#include <atomic>
#include <chrono>
#include <functional>
#include <mutex>
#include <utility>

#include "peerq/metrics.hpp"

namespace peerq::http::sqs {

/// **Thread** any.
class QuorumGate {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  explicit QuorumGate(std::function<Readiness()> readiness) : readiness_(std::move(readiness)) {}

  enum class State {
    open,
    /// The quorum was lost so recently that this may be an ordinary election, which callers should not
    /// notice.
    electing,
    closed
  };

  /// Never blocks.
  State state(TimePoint now = std::chrono::steady_clock::now());
  /// Blocks while the state is `electing`, and returns whether the gate is then open.
  bool await_election();

 private:
  const std::function<Readiness()> readiness_;
  /// Until then the node is not asked again.
  std::atomic<TimePoint> open_until_{TimePoint::min()};
  /// Guards the next two fields.
  std::mutex mutex_;
  /// A check that finds no quorum before then belongs to the same outage as the last check.
  TimePoint same_outage_until_ = TimePoint::min();
  /// When the gate closes in that outage.
  TimePoint closes_at_;
};

}  // namespace peerq::http::sqs
