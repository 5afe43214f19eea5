#pragma once
// Shared by the operator and the admin workload: each performs one action at a time, at the leader.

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

/// Picks a duty by weight, using the random `number`.
template <class Duties>
const auto& drawn(const Duties& duties, std::uint64_t number) {
  std::uint64_t all = 0;
  for (const auto& duty : duties) all += duty.weight;
  std::uint64_t left = number % all;
  auto duty = duties.begin();
  for (; left >= duty->weight; ++duty) left -= duty->weight;
  return *duty;
}

/// Runs `what` at the leader, which may crash meanwhile.
/// **Errors** those that `what` throws; no_quorum if there is no leader.
Error at_leader(ClusterWorld& world, const std::function<void(Node&)>& what);

}  // namespace peerq::test
