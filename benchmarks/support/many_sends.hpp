#pragma once
// Single sends of 1 KiB, either sequential or with many in flight.

#include <cstddef>

#include "benchmarks/support/statistics.hpp"
#include "peerq/queue.hpp"

namespace peerq::bench {

/// One thread sends and waits for each acknowledgement.
Latencies send_singly(const Queue& queue, std::size_t messages);

/// Sends that are in flight at once from several threads.
struct ManySends {
  std::size_t threads = 4;
  std::size_t outstanding = 256;
  std::size_t messages = 0;
};

/// Sends that many, as many by each thread, then removes them. Messages per second.
/// **Errors** throws CannotMeasure when a send failed, or not all were there.
double send_many(const Queue& queue, const ManySends& many, Latencies& latencies);

}  // namespace peerq::bench
