#pragma once
// Simulated instances that have formed their cluster.

#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>

#include "harness/sim/deployment/instances.hpp"

namespace peerq::test {

struct SettledInstances : SimInstances {
  SettledInstances(std::uint64_t seed, std::size_t count) : SimInstances(seed, count) { settle(); }

  /// Starts all instances, and runs until they are ready and nothing moves.
  void settle() {
    for (std::size_t i = 0; i < size(); ++i) start(i);
    if (!run_until([this] { return is_settled(); })) FAIL(describe());
  }
  bool is_settled() const {
    for (std::size_t i = 0; i < size(); ++i) {
      if (node(i) == nullptr || !is_ready(i)) return false;
    }
    const auto status = node(0)->cluster_status();
    return status && status->is_settled() && status->peers.size() == size();
  }
};

}  // namespace peerq::test
