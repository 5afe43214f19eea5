// The episode of `ServiceLife` in which the platform rolls back to the first arguments.

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>

#include "harness/sim/deployment/service_life.hpp"

namespace peerq::test {

namespace {

/// Longer than a member's dial that began during a partition may last.
constexpr auto founder_call_time = std::chrono::seconds(12);

bool acknowledges_sends(Node& node) {
  const auto queue = node.create_queue("probe");
  return queue && queue->send("probe");
}

}  // namespace

/// The founders, which have all stopped for good, start with their first names and empty disks. The running
/// instances then leave.
void ServiceLife::roll_back() {
  // A founder whose machine was lost is still isolated.
  instances_.network().heal();
  pass_time(founder_call_time);
  const InstanceSet newer = running_;
  const bool are_reachable = !random_.once_in(3);
  const std::pair open_path{any_of(newer), static_cast<std::size_t>(random_.below(SimInstances::listed))};
  for (std::size_t founder = 0; founder < SimInstances::listed; ++founder) {
    for (const std::size_t member : newer) {
      if (are_reachable && (std::pair(member, founder) == open_path || random_.once_in(3))) continue;
      instances_.network().cut(member, founder);
      instances_.network().cut(founder, member);
    }
  }
  // A random delay, so that a founder sometimes starts while a dial is in progress.
  pass_time(Milliseconds(1 + random_.below(3'000)));
  start_empty_founders();
  pass_time(Milliseconds(5'000 + random_.below(10'000)));
  if (are_reachable) check_one_acknowledging_cluster();
  instances_.network().heal();
  if (!are_reachable) {
    pass_time(founder_call_time);
    check_one_acknowledging_cluster();
    const auto& formed = instances_.identity(0);
    if (formed && formed->cluster != instances_.identity(*newer.begin())->cluster)
      meet(Sometimes::second_cluster_yielded);
    start_empty_founders();
  }
  for (std::size_t founder = 0; founder < SimInstances::listed; ++founder) {
    stopped_.erase(founder);
    running_.insert(founder);
  }
  await_ready();
  if (!violations_.empty()) return;
  // `await_ready` has checked that there is only one cluster.
  if (are_reachable) meet(Sometimes::founders_joined_caller);
  leave(newer);
  meet(Sometimes::rolled_back);
}

void ServiceLife::start_empty_founders() {
  for (std::size_t founder = 0; founder < SimInstances::listed; ++founder) instances_.wipe(founder);
  for (std::size_t founder = 0; founder < SimInstances::listed; ++founder) {
    instances_.start(founder);
    if (random_.once_in(2)) pass_time(Milliseconds(random_.below(2'000)));
  }
}

/// One service name never has two clusters that acknowledge sends, unless no member can reach the founders.
void ServiceLife::check_one_acknowledging_cluster() {
  std::set<decltype(ClusterId::bytes)> acknowledging;
  for (std::size_t i = 0; i < next_instance_; ++i) {
    Node* const node = instances_.node(i);
    if (node == nullptr || acknowledging.contains(instances_.identity(i)->cluster.bytes)) continue;
    if (acknowledges_sends(*node)) acknowledging.insert(instances_.identity(i)->cluster.bytes);
  }
  if (acknowledging.size() > 1)
    violations_.push_back(fmt::format("two clusters acknowledge sends; {}", instances_.describe()));
}

}  // namespace peerq::test
