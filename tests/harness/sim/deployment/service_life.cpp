#include "harness/sim/deployment/service_life.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>

namespace peerq::test {

namespace {

constexpr std::uint64_t steps_per_instance = 3;
/// The last episode, and `prove`, may go beyond `joining_max`.
constexpr std::size_t spare_instances = 16;
constexpr Milliseconds service_tick{500};
/// Short, because nothing but the simulated processes runs while a call blocks.
constexpr Milliseconds service_call_timeout{1'000};
/// At the limit of peers, a new one waits until a standby has been dead for ten minutes.
constexpr auto service_patience = std::chrono::minutes(3);
constexpr auto patience_at_limit = std::chrono::minutes(15);
/// If only dead standbys could take a leaver's replicas, each of two leaders may wait ten minutes for them.
constexpr auto patience_of_ending = std::chrono::minutes(25);

/// Empty if there are enough voters and replicas, and all of them work.
std::string lack_of_redundancy(const ClusterStatus& status) {
  const auto is_working_voter = [](const PeerStatus& peer) { return peer.votes && peer.reachable == true; };
  if (std::ranges::count_if(status.peers, is_working_voter) < 3) return "fewer than three voters work";
  for (const ShardSummary& shard : status.shards) {
    const auto works = [](const ReplicaSummary& replica) { return replica.reachable == true; };
    if (std::ranges::count_if(shard.replicas, works) < 3)
      return fmt::format("fewer than three replicas of shard {} work", shard.id);
  }
  return {};
}

}  // namespace

ServiceLife::ServiceLife(std::uint64_t seed, std::size_t peers)
    : running_max_(2 * peers),
      has_spread_queue_(seed % 2 == 1),
      instances_(seed, SimInstances::listed + joining_max + spare_instances, service_call_timeout) {
  const bool has_zones = random_.once_in(2);
  for (std::size_t i = 0; has_zones && i < instances_.size(); ++i)
    instances_.options(i).zone = fmt::format("zone-{}", random_.below(3));
}

void ServiceLife::run(std::uint64_t steps) {
  for (; next_instance_ < SimInstances::listed; ++next_instance_) {
    running_.insert(next_instance_);
    instances_.start(next_instance_);
  }
  await_ready();
  if (!violations_.empty()) return;
  load_.create_queues(*instances_.node(0),
                      has_spread_queue_ ? QueuePlacement::spread : QueuePlacement::shared);
  const std::size_t end = next_instance_ + std::min<std::uint64_t>(steps / steps_per_instance, joining_max);
  if (random_.once_in(4)) reboot_lasting_peers();
  while (next_instance_ < end && violations_.empty()) {
    run_episode();
    for (const std::size_t instance : running_) {
      if (violations_.empty()) load_.require_service(instance);
    }
  }
  if (violations_.empty()) stop_all();
}

void ServiceLife::prove() {
  if (violations_.empty()) scale_out(1);
  if (!violations_.empty()) return;
  // The links recover from the last partition, in much less time than a takeover needs.
  pass_time(std::chrono::seconds(5));
  const auto status = checks_.leader_status();
  const std::string lack = status ? lack_of_redundancy(*status) : "";
  if (!lack.empty())
    violations_.push_back(fmt::format("a new instance is ready, but {}; {}", lack, instances_.describe()));
  load_.drain(*instances_.node(any_of(running_)));
}

ClusterFacts ServiceLife::facts() const {
  ClusterFacts facts = facts_;
  facts.acknowledged = load_.acknowledged();
  facts.deliveries = load_.deliveries();
  facts.steps = random_.steps();
  facts.node_seconds = node_ms_ / 1'000;
  return facts;
}

/// All running instances are ready before and after it.
void ServiceLife::run_episode() {
  if (needs_replacement_) return scale_out(1);
  if (*running_.begin() >= SimInstances::listed && random_.once_in(6)) return roll_back();
  if (random_.once_in(10)) return lose_two_voters();
  const std::size_t room = running_max_ - std::min(running_max_, running_.size());
  switch (random_.below(8)) {
    case 0:
      if (room != 0) scale_out(1 + random_.below(room));
      break;
    case 1: scale_in(); break;
    case 2: deploy_blue_green(); break;
    case 3: restart_slowly(); break;
    case 4: {
      const std::size_t lost = any_of(running_);
      instances_.isolate(lost);
      stop_for_good(lost);
      pass_time(Milliseconds(1'000 + random_.below(5'000)));
      scale_out(1);
      meet(Sometimes::machine_lost);
      break;
    }
    default: {
      if (running_.size() == SimInstances::listed) scale_out(1);
      if (!violations_.empty()) return;
      const std::size_t oldest = *running_.begin();
      (void)instances_.node(oldest)->close();
      stop_for_good(oldest);
      meet(Sometimes::instance_only_closed);
    }
  }
}

void ServiceLife::scale_out(std::size_t count) {
  for (std::size_t i = 0; i < count; ++i) add_instance();
  needs_replacement_ = false;
  if (random_.once_in(2)) inject_faults();
  await_ready();
}

void ServiceLife::scale_in() {
  InstanceSet leavers;
  InstanceSet staying = running_;
  while (staying.size() > SimInstances::listed && (leavers.empty() || !random_.once_in(3)))
    leavers.insert(staying.extract(any_of(staying)));
  leave(leavers);
}

/// The replicas of a killed instance would hold up the leaves for ten minutes, so only a run without a spread
/// queue kills one.
void ServiceLife::deploy_blue_green() {
  InstanceSet old = running_;
  scale_out(SimInstances::listed);
  if (!has_spread_queue_ && violations_.empty() && random_.once_in(2)) {
    stop_for_good(old.extract(any_of(old)).value());
    meet(Sometimes::killed_while_others_leave);
  }
  leave(old);
  meet(Sometimes::all_old_instances_left);
}

void ServiceLife::restart_slowly() {
  const std::size_t slow = any_of(running_);
  kill(slow);
  running_.erase(slow);
  pass_time(Milliseconds(1 + random_.below(3'000)));
  scale_out(1);
  running_.insert(slow);
  instances_.start(slow);
  await_ready();
  meet(Sometimes::returned_after_takeover);
}

void ServiceLife::stop_for_good(std::size_t instance) {
  kill(instance);
  running_.erase(instance);
  stopped_.insert(instance);
  needs_replacement_ = true;
}

void ServiceLife::leave(InstanceSet instances) {
  stopped_.insert(instances.begin(), instances.end());
  const auto has_left = [this](std::size_t instance) {
    Node* const node = instances_.node(instance);
    if (node == nullptr || !node->leave_cluster(Milliseconds(100))) return false;
    kill(instance);
    running_.erase(instance);
    return true;
  };
  await("a leave has not ended", [&] {
    std::erase_if(instances, has_left);
    return instances.empty();
  });
  await_ready();
}

/// The instance lists the newest ones that run, as a service name would.
void ServiceLife::add_instance() {
  const std::size_t instance = next_instance_++;
  std::vector<std::string>& peers = instances_.options(instance).peers;
  peers.clear();
  for (const std::size_t other : running_) peers.push_back(instances_.options(other).address);
  for (auto other = stopped_.rbegin(); peers.size() < SimInstances::listed && other != stopped_.rend();
       ++other) {
    if (!running_.contains(*other)) peers.push_back(instances_.options(*other).address);
  }
  for (std::size_t founder = 0; peers.size() < SimInstances::listed; ++founder) {
    if (!running_.contains(founder)) peers.push_back(instances_.options(founder).address);
  }
  running_.insert(instance);
  instances_.start(instance);
}

/// Some of the pauses are longer than a new instance waits for a silent member.
void ServiceLife::inject_faults() {
  for (std::uint64_t left = 1 + random_.below(4); left > 0 && violations_.empty(); --left) {
    pass_time(Milliseconds(1 + random_.below(random_.once_in(4) ? 35'000 : 2'000)));
    const std::size_t instance = any_of(running_);
    const std::size_t other = any_of(running_);
    switch (random_.below(5)) {
      case 0: kill(instance); break;
      case 1: instances_.isolate(instance); break;
      case 2:
        if (instance != other) instances_.network().cut(instance, other);
        break;
      case 3:
        kill(instance);
        instances_.start(instance);
        break;
      default: end_faults();
    }
  }
  pass_time(Milliseconds(1 + random_.below(5'000)));
  end_faults();
  meet(Sometimes::fault_while_joining);
}

void ServiceLife::end_faults() {
  instances_.network().heal();
  for (const std::size_t instance : running_) instances_.start(instance);
}

void ServiceLife::await_ready() {
  await("an instance is not ready", [this] {
    return std::ranges::all_of(running_, [this](std::size_t instance) {
      return instances_.node(instance) != nullptr && instances_.is_ready(instance);
    });
  });
}

void ServiceLife::await(const std::string& what, const std::function<bool()>& condition) {
  const bool may_be_at_limit = next_instance_ > limits::peers_max;
  auto patience = may_be_at_limit ? patience_at_limit : service_patience;
  if (is_ending_ && has_spread_queue_) patience = patience_of_ending;
  const SteadyTime give_up = random_.now() + patience;
  while (violations_.empty() && !condition()) {
    if (random_.now() >= give_up)
      violations_.push_back(fmt::format("long after the last fault, {}; {}", what, instances_.describe()));
    pass_time(service_tick);
  }
  checks_.check_invariants(stopped_);
}

void ServiceLife::pass_time(Milliseconds time) {
  for (; time > Milliseconds(0); time -= service_tick) {
    const std::size_t sender = any_of(running_);
    if (!stopped_.contains(sender)) load_.send_through(sender);
    instances_.run_for(std::min(time, service_tick));
    node_ms_ += static_cast<std::uint64_t>(std::min(time, service_tick).count()) * running_.size();
  }
}

void ServiceLife::kill(std::size_t instance) {
  load_.forget(instance);
  facts_.crashes += instances_.node(instance) != nullptr ? 1U : 0U;
  instances_.kill(instance);
}

std::size_t ServiceLife::any_of(const InstanceSet& instances) {
  return *std::next(instances.begin(), static_cast<std::ptrdiff_t>(random_.below(instances.size())));
}

}  // namespace peerq::test
