#pragma once

#include <atomic>
#include <cstdint>

namespace peerq::node {

/// The next value for `Request::arrival`; never 0. The process has one counter, because a request keeps its
/// number when it passes from a client or a former replica to a new replica.
inline std::uint64_t next_arrival() noexcept {
  static std::atomic<std::uint64_t> last{0};
  return last.fetch_add(1, std::memory_order_relaxed) + 1;
}

}  // namespace peerq::node
