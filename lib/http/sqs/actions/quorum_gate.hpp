#pragma once
// Refuses calls while this peer has no quorum. They would otherwise wait until their timeout, for longer than
// clients and load balancers do.

#include <atomic>
#include <chrono>

#include "peerq/node_access.hpp"

namespace peerq::http::sqs {

/// **Thread** any.
class QuorumGate {
 public:
  explicit QuorumGate(const NodeAccess& node) noexcept : node_(node) {}

  enum class State {
    open,
    /// The quorum was lost so recently that this may be an ordinary election, which callers should not
    /// notice.
    electing,
    closed
  };

  /// Never blocks.
  State state();
  /// Blocks while the state is `electing`, and returns whether the gate is then open.
  bool await_election();

 private:
  using TimePoint = std::chrono::steady_clock::time_point;

  const NodeAccess& node_;
  /// Until then the node is not asked again.
  std::atomic<TimePoint> open_until_{TimePoint::min()};
  /// `max` unless the last check found no quorum.
  std::atomic<TimePoint> closes_at_{TimePoint::max()};
};

}  // namespace peerq::http::sqs
