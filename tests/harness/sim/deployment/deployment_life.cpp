#include "harness/sim/deployment/deployment_life.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

namespace peerq::test {

namespace {

constexpr std::uint64_t episode_steps = 8;
constexpr std::size_t deployment_zones = 3;
/// The interval of the sends, the checks and the requests to leave.
constexpr Milliseconds deployment_tick{400};
/// Short, because nothing but the simulated processes runs while a call blocks.
constexpr Milliseconds deployment_call_timeout{1'000};
constexpr auto rest_timeout = std::chrono::minutes(2);

}  // namespace

DeploymentLife::DeploymentLife(std::uint64_t seed, std::size_t peers)
    : instances_(seed, SimInstances::listed + peers, deployment_call_timeout) {
  for (std::size_t i = 0; i < instances_.size(); ++i) {
    instances_.options(i).zone = fmt::format("zone-{}", i % deployment_zones);
    std::swap(instances_.options(i).zone, instances_.options(random_.below(i + 1)).zone);
  }
}

void DeploymentLife::run(std::uint64_t steps) {
  victims_ = {random_.below(SimInstances::listed)};
  for (std::size_t i = 0; i < SimInstances::listed; ++i) members_.insert(i);
  for (std::uint64_t done = 0; done < steps && violations_.empty(); done += episode_steps) {
    if (done != 0) begin_episode();
    for (std::uint64_t step = done; step < std::min(steps, done + episode_steps); ++step) take_step();
    settle();
    if (violations_.empty() && done == 0) load_.create_queues(*instances_.node(any_of(members_)));
    for (const std::size_t member : members_) {
      if (violations_.empty()) load_.require_service(member);
    }
    if (done == 0) settle();
  }
  if (violations_.empty()) close_all();
}

void DeploymentLife::prove() {
  if (violations_.empty()) start_without_volumes();
  if (violations_.empty()) load_.drain(*instances_.node(any_of(members_)));
  if (!violations_.empty()) return;
  if (*members_.rbegin() >= SimInstances::listed && random_.once_in(2))
    return wipe_all_listed(*members_.rbegin());
  // Empty initial members that no other member reaches cannot tell that from their first start, and form a
  // cluster. So one of them keeps its directory here.
  const std::size_t kept = *members_.begin();
  victims_.clear();
  for (std::size_t i = 0; i < instances_.size(); ++i) {
    if (i != kept) victims_.insert(i);
  }
  for (std::uint64_t step = 0; step < 2 * episode_steps; ++step) take_step();
}

ClusterFacts DeploymentLife::facts() const {
  ClusterFacts facts = facts_;
  facts.acknowledged = load_.acknowledged();
  facts.deliveries = load_.deliveries();
  facts.steps = random_.steps();
  const auto time = std::chrono::duration_cast<std::chrono::seconds>(random_.now() - began_);
  facts.node_seconds = static_cast<std::uint64_t>(time.count()) * members_.size();
  return facts;
}

/// The cluster is at rest, so it survives the loss of any one directory, or those of a zone if it has three.
void DeploymentLife::begin_episode() {
  victims_.clear();
  wiped_.clear();
  const std::uint64_t kind = random_.below(5);
  if (kind < 3 && members_.size() > SimInstances::listed) return choose_leavers();
  if (kind == 3 && checks_.zones_of(members_).size() == deployment_zones) return wipe_zone();
  const std::size_t victim = any_of(members_);
  if (has_listed_member_beside({victim})) victims_ = {victim};
}

void DeploymentLife::choose_leavers() {
  const std::size_t count = members_.size() > SimInstances::listed + 1 && !random_.once_in(3) ? 2 : 1;
  while (leavers_.size() < count) {
    const auto leaver = leavers_.insert(any_of(members_)).first;
    if (!has_listed_member_beside(leavers_)) leavers_.erase(leaver);
  }
  if (count == 2) meet(Sometimes::two_left_at_once);
  if (count == 1 && random_.once_in(2)) victims_ = leavers_;
}

/// All at once, because a replica may later be moving within the zone, and then has two votes there.
void DeploymentLife::wipe_zone() {
  const std::string zone = instances_.options(any_of(members_)).zone;
  InstanceSet lost = members_;
  std::erase_if(lost, [&](std::size_t member) { return instances_.options(member).zone != zone; });
  if (!has_listed_member_beside(lost)) return;
  for (const std::size_t member : lost) wipe(member);
  if (lost.size() > 1) meet(Sometimes::zone_lost_directories);
}

/// A shard may promote a new replica before it drops the old one (R38). Losing both would cost two of its
/// four votes, so an instance is wiped again only while it has no replica.
void DeploymentLife::wipe_victim() {
  if (victims_.empty()) return;
  const std::size_t victim = any_of(victims_);
  if (!wiped_.insert(victim).second && instances_.replica_count(victim) != 0) return;
  wipe(victim);
  if (!random_.once_in(3)) start(victim);
}

/// Two instances that share a shard start with empty directories. Neither may be replaced, because the shard
/// needs one of their volumes.
void DeploymentLife::start_without_volumes() {
  settle();
  const auto status = checks_.leader_status();
  if (!violations_.empty() || !status || status->shards.empty()) return;
  const ShardSummary& shard = status->shards[random_.below(status->shards.size())];
  InstanceSet pair = members_;
  std::erase_if(pair, [&](std::size_t member) {
    const std::uint64_t id = instances_.identity(member)->peer.value;
    return !std::ranges::contains(shard.replicas, id, &ReplicaSummary::peer);
  });
  pair.erase(any_of(pair));
  if (!has_listed_member_beside(pair)) return;
  for (const std::size_t member : pair) {
    kill(member);
    instances_.detach_volume(member);
    start(member);
  }
  pass_time(Milliseconds(1 + random_.below(12'000)));
  for (const std::size_t member : pair) {
    kill(member);
    instances_.attach_volume(member);
  }
  settle();
  meet(Sometimes::started_without_volumes);
}

/// Instances with lasting disks only close. They all return at once, or one of them runs alone for a while.
void DeploymentLife::close_all() {
  for (const std::size_t member : members_) load_.send_through(member);
  instances_.run_for(Milliseconds(random_.below(20)));
  for (InstanceSet open = members_; !open.empty();) {
    const std::size_t member = open.extract(any_of(open)).value();
    if (Node* const node = instances_.node(member)) (void)node->close();
    kill(member);
  }
  pass_time(Milliseconds(1 + random_.below(5'000)));
  const bool scales_to_one = random_.once_in(2);
  if (scales_to_one) {
    start(*members_.begin());
    pass_time(Milliseconds(1 + random_.below(40'000)));
  }
  settle();
  for (const std::size_t member : members_) {
    if (violations_.empty()) load_.require_service(member);
  }
  meet(scales_to_one ? Sometimes::scaled_to_zero_with_disks : Sometimes::all_closed_at_once);
}

void DeploymentLife::take_step() {
  if (!violations_.empty()) return;
  const std::size_t instance = random_.below(instances_.size());
  const std::size_t other = (instance + 1 + random_.below(instances_.size() - 1)) % instances_.size();
  switch (random_.below(14)) {
    case 0: kill(instance); break;
    case 1:
      if (Node* const node = instances_.node(instance)) (void)node->close();
      kill(instance);
      start(instance);
      break;
    case 2: instances_.isolate(instance); break;
    case 3: instances_.network().cut(instance, other); break;
    case 4: cut_both_ways(instance, other); break;
    case 5: instances_.network().heal(); break;
    case 6:
      instances_.network().heal();
      for (const std::size_t member : members_) instances_.start(member);
      break;
    case 7:
    case 8:
    case 9: wipe_victim(); break;
    default: start(instance);
  }
  // Some pauses are as short as a handshake, and some long enough to form a cluster.
  const std::uint64_t longest = random_.once_in(3) ? 20 : random_.once_in(4) ? 8'000 : 2'000;
  pass_time(Milliseconds(1 + random_.below(longest)));
}

void DeploymentLife::settle() {
  instances_.network().heal();
  for (const std::size_t member : members_) instances_.start(member);
  const SteadyTime give_up = random_.now() + rest_timeout;
  while (violations_.empty()) {
    pass_time(2 * deployment_tick);
    const std::string obstacle =
        leavers_.empty() ? checks_.obstacle_to_rest(members_) : "a leave has not ended";
    if (obstacle.empty()) break;
    if (random_.now() >= give_up)
      violations_.push_back(
          fmt::format("long after the last fault, {}; {}", obstacle, instances_.describe()));
  }
  if (checks_.zones_of(members_).size() == deployment_zones) meet(Sometimes::voters_in_three_zones);
}

/// No cluster may form, although `witness` is the only member that runs, and reaches only one initial member.
void DeploymentLife::wipe_all_listed(std::size_t witness) {
  const InstanceSet listed(members_.begin(), members_.lower_bound(SimInstances::listed));
  const std::size_t reached = any_of(listed);
  for (std::size_t i = 0; i < instances_.size(); ++i) {
    if (i == witness) continue;
    if (i < SimInstances::listed) {
      wipe(i);
    } else {
      kill(i);
    }
    if (i != reached) cut_both_ways(witness, i);
  }
  for (InstanceSet stopped{0, 1, 2}; !stopped.empty();) {
    start(stopped.extract(any_of(stopped)).value());
    pass_time(Milliseconds(1 + random_.below(3'000)));
  }
  pass_time(std::chrono::seconds(15));
  meet(Sometimes::all_listed_lost_directories);
}

void DeploymentLife::start(std::size_t instance) {
  if (members_.insert(instance).second) meet(Sometimes::instance_joined);
  instances_.start(instance);
}

void DeploymentLife::kill(std::size_t instance) {
  load_.forget(instance);
  facts_.crashes += instances_.node(instance) != nullptr ? 1U : 0U;
  instances_.kill(instance);
}

/// An instance that has lost its directory has also forgotten that it was leaving.
void DeploymentLife::wipe(std::size_t instance) {
  if (leavers_.erase(instance) != 0) meet(Sometimes::leaver_lost_directory);
  if (members_.contains(instance) && instances_.identity(instance)) meet(Sometimes::instance_replaced_itself);
  kill(instance);
  instances_.wipe(instance);
}

void DeploymentLife::cut_both_ways(std::size_t a, std::size_t b) {
  instances_.network().cut(a, b);
  instances_.network().cut(b, a);
}

void DeploymentLife::pass_time(Milliseconds time) {
  const SteadyTime until = random_.now() + time;
  do {
    for (const std::size_t leaver : InstanceSet(leavers_)) continue_leave(leaver);
    load_.send_through(random_.below(instances_.size()));
    instances_.run_for(std::min(time, deployment_tick));
    checks_.check_invariants(leavers_);
  } while (random_.now() < until && violations_.empty());
}

/// Deletes the directory as soon as the call, or the advice in its error, allows it.
void DeploymentLife::continue_leave(std::size_t instance) {
  Node* const node = instances_.node(instance);
  if (node == nullptr) return;
  const auto left = node->leave_cluster(deployment_tick);
  if (left.error() == errc::timeout) return;
  if (left.error() == errc::peer_rejected) {
    const auto status = checks_.leader_status();
    const std::uint64_t id = instances_.identity(instance)->peer.value;
    if (!status || std::ranges::contains(status->peers, id, &PeerStatus::id)) return;
  } else if (!left) {
    return violations_.push_back(fmt::format("instance {} cannot leave: {}", instance, left.error().text()));
  }
  leavers_.erase(instance);
  members_.erase(instance);
  victims_.erase(instance);
  wipe(instance);
  meet(Sometimes::instance_left);
}

std::size_t DeploymentLife::any_of(const InstanceSet& instances) {
  return *std::next(instances.begin(), static_cast<std::ptrdiff_t>(random_.below(instances.size())));
}

/// Only the instances in `ClusterOptions::peers` are asked for admission.
bool DeploymentLife::has_listed_member_beside(const InstanceSet& lost) const {
  return std::ranges::any_of(
      members_, [&](std::size_t member) { return member < SimInstances::listed && !lost.contains(member); });
}

}  // namespace peerq::test
