// The events of `ServiceLife` in which all instances get SIGTERM at once.

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "harness/sim/deployment/service_life.hpp"

namespace peerq::test {

namespace {

/// The instances take turns, because nothing but the simulated processes runs while a call blocks.
constexpr Milliseconds recipe_turn{100};

}  // namespace

void ServiceLife::stop_all() {
  if (needs_replacement_) scale_out(1);
  if (!violations_.empty()) return;
  is_ending_ = true;
  terminate_all();
  switch (random_.below(3)) {
    case 0:
      follow_recipe_for(Milliseconds(random_.below(6'000)));
      meet(Sometimes::all_replaced_late);
      break;
    case 1: scale_to_zero(); break;
    default: restart_leavers();
  }
  if (violations_.empty()) recover_from_ending();
  is_ending_ = false;
}

/// The last voter waits. Either one successor comes, or the voter is killed and later restarts with its disk.
void ServiceLife::scale_to_zero() {
  await("more than the last voter remains", [this] {
    follow_recipe();
    return running_.size() == 1;
  });
  follow_recipe_for(Milliseconds(random_.below(40'000)));
  if (!violations_.empty()) return;
  if (random_.once_in(2)) {
    add_instance();
    meet(Sometimes::scaled_to_zero_and_one);
  } else {
    restart_by_service_name(*running_.begin());
    meet(Sometimes::last_voter_restarted);
  }
  await("the last voter has not left", [this] {
    follow_recipe();
    return terminating_.empty();
  });
  await_ready();
  if (violations_.empty()) load_.require_service(*running_.begin());
}

/// The instances are killed at any stage of their leaves, and restart with their disks.
void ServiceLife::restart_leavers() {
  for (const std::size_t instance : running_) {
    if (Node* const node = instances_.node(instance))
      (void)node->leave_cluster(Milliseconds(1 + random_.below(40)));
  }
  if (random_.once_in(2)) follow_recipe_for(Milliseconds(random_.below(1'000)));
  for (const std::size_t instance : running_) restart_by_service_name(instance);
}

void ServiceLife::terminate_all() {
  for (const std::size_t instance : running_) load_.send_through(instance);
  terminating_ = running_;
  stopped_.insert(running_.begin(), running_.end());
}

/// One turn of examples/service/run_and_leave.hpp, for each running instance.
void ServiceLife::follow_recipe() {
  for (const std::size_t instance : InstanceSet(running_)) {
    Node* const node = instances_.node(instance);
    if (node == nullptr) continue;
    const bool is_terminating = terminating_.contains(instance);
    if (!node->has_left_cluster() && !(is_terminating && node->leave_cluster(recipe_turn))) continue;
    if (running_.size() == 1)
      return violations_.push_back(fmt::format("the last instance has left; {}", instances_.describe()));
    (void)node->close();
    kill(instance);
    instances_.wipe(instance);
    if (is_terminating) {
      terminating_.erase(instance);
      running_.erase(instance);
    } else {
      instances_.start(instance);
      meet(Sometimes::rejoined_after_leave);
    }
  }
}

void ServiceLife::follow_recipe_for(Milliseconds time) {
  const SteadyTime until = random_.now() + time;
  while (violations_.empty() && random_.now() < until) {
    follow_recipe();
    pass_time(recipe_turn);
  }
}

/// It gets the arguments of examples/service.yaml.
void ServiceLife::restart_by_service_name(std::size_t instance) {
  kill(instance);
  terminating_.erase(instance);
  instances_.options(instance).peers = {SimInstances::service};
  instances_.start(instance);
}

/// Scales to three instances, and waits until all leaves have ended and the cluster has three voters again.
void ServiceLife::recover_from_ending() {
  while (running_.size() - terminating_.size() < SimInstances::listed) add_instance();
  await("the cluster has not recovered from the stop of all instances", [this] {
    follow_recipe();
    const auto status = checks_.leader_status();
    if (!terminating_.empty() || !status || !status->is_settled()) return false;
    const auto is_member = [&](std::size_t instance) {
      if (instances_.node(instance) == nullptr || !instances_.is_ready(instance)) return false;
      const std::uint64_t id = instances_.identity(instance)->peer.value;
      const auto peer = std::ranges::find(status->peers, id, &PeerStatus::id);
      return peer != status->peers.end() && peer->stage == PeerStage::member;
    };
    return std::ranges::all_of(running_, is_member) &&
           std::ranges::count(status->peers, true, &PeerStatus::votes) >= 3;
  });
  for (const std::size_t instance : running_) {
    stopped_.erase(instance);
    if (violations_.empty()) load_.require_service(instance);
  }
}

}  // namespace peerq::test
