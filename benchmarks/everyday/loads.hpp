#pragma once
// The workloads of the everyday suite. Each returns messages per second and leaves the queue empty. It throws
// CannotMeasure if a message is lost or duplicated. `counters` are those of an embedded node, or null.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "benchmarks/everyday/rounds.hpp"
#include "benchmarks/peers/workloads.hpp"

namespace peerq::bench::everyday {

struct Shape {
  /// The threads that make calls, or the concurrency of a `Consumer`.
  std::size_t threads = 1;
  std::size_t body_bytes = peers::default_body_bytes;
  /// The processor time that a consumer spends on each message. Jobs never overlap.
  std::chrono::microseconds job{0};
  /// The option of a `Consumer`.
  std::optional<std::uint32_t> prefetch = {};
};

/// Each thread makes blocking sends on a client of its own.
Sample blocking_sends(peers::BlockingContender& contender, const Shape& shape, double seconds,
                      const NodeCounters* counters = nullptr);

/// Each thread sends a message, receives one and deletes it.
Sample blocking_cycles(peers::PeerqContender& contender, const Shape& shape, double seconds);

/// The pipelined producer of the peers suite, and a thread that receives a batch and waits for its delete.
Sample blocking_lifecycle(peers::BlockingContender& contender, std::size_t body_bytes, double seconds,
                          const NodeCounters* counters = nullptr);

/// One thread makes blocking sends, and the contender's own consumer takes the messages.
Sample blocking_sends_with_consumer(peers::Contender& contender, const Shape& shape, double seconds);

/// A `Consumer` empties a backlog. The time runs from its construction until `stop` returns.
Sample consumer_on_backlog(peers::PeerqContender& contender, const Shape& shape, double seconds,
                           const NodeCounters* counters);

/// One thread empties a backlog with `Contender::consume`, which is a loop of batches written by hand.
Sample batches_on_backlog(peers::Contender& contender, const Shape& shape, double seconds);

/// Runs jobs of this length without a queue.
Sample jobs_alone(std::chrono::microseconds job, double seconds);

}  // namespace peerq::bench::everyday
