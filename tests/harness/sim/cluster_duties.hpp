#pragma once
// What those who operate a simulated cluster have in common: each does one of his duties at a time, wherever
// that is served.

#include <cstdint>
#include <functional>

#include "harness/sim/cluster_clients.hpp"

namespace peerq::test {

template <class Who>
struct DutyOf {
  std::uint64_t weight;
  Sometimes situation;
  /// Whether it had an effect. Throws BadResult.
  bool (Who::*perform)(Node& node);
};

/// One of them, by a random number and their weights.
template <class Duties>
const auto& drawn(const Duties& duties, std::uint64_t number) {
  std::uint64_t all = 0;
  for (const auto& duty : duties) all += duty.weight;
  std::uint64_t left = number % all;
  auto duty = duties.begin();
  for (; left >= duty->weight; ++duty) left -= duty->weight;
  return *duty;
}

/// Does it at the peer that leads, which may die meanwhile. **Errors** also what `what` throws; no_quorum
/// when nobody leads.
Error at_leader(ClusterWorld& world, const std::function<void(Node&)>& what);

}  // namespace peerq::test
