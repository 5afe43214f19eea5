#pragma once
// The workloads of the everyday suite. Each returns messages per second and leaves the queue empty. It throws
// CannotMeasure if a message is lost or duplicated. `counters` are those of an embedded node, or null.

#include <cstddef>

#include "benchmarks/everyday/rounds.hpp"
#include "benchmarks/peers/workloads.hpp"

namespace peerq::bench::everyday {

struct Shape {
  /// The threads that make calls, or the concurrency of a `Consumer`.
  std::size_t threads = 1;
  std::size_t body_bytes = peers::default_body_bytes;
};

/// Each thread makes blocking sends on a client of its own.
Sample blocking_sends(peers::BlockingContender& contender, const Shape& shape, double seconds,
                      const NodeCounters* counters = nullptr);

/// Each thread sends a message, receives one and deletes it.
Sample blocking_cycles(peers::PeerqContender& contender, const Shape& shape, double seconds);

/// The pipelined producer of the peers suite, and a thread that receives a batch and waits for its delete.
Sample blocking_lifecycle(peers::BlockingContender& contender, std::size_t body_bytes, double seconds,
                          const NodeCounters* counters = nullptr);

/// A `Consumer` works on a backlog. Its handler only counts the messages. The time runs from its construction
/// until `stop` returns.
Sample consumer_on_backlog(peers::PeerqContender& contender, const Shape& shape, double seconds,
                           const NodeCounters* counters);

/// One thread works on a backlog: it receives one message and acknowledges it.
Sample worker_on_backlog(peers::BlockingContender& contender, double seconds);

}  // namespace peerq::bench::everyday
