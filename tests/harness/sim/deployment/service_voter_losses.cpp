// The episodes of `ServiceLife` in which standbys get the votes of silent voters, and give them back.

#include <chrono>

#include "harness/sim/deployment/service_life.hpp"

namespace peerq::test {

/// No instance is started meanwhile, so only a standby that has long been ready can take the first vote.
void ServiceLife::lose_two_voters() {
  constexpr std::size_t wanted = 2 * SimInstances::listed;
  if (running_.size() < wanted) scale_out(wanted - running_.size());
  InstanceSet lost;
  for (const auto pause : {std::chrono::seconds(60), std::chrono::seconds(5)}) {
    InstanceSet voters;
    await("fewer than three voters work", [&] {
      voters = working_voters();
      return voters.size() >= SimInstances::listed;
    });
    if (!violations_.empty()) return;
    const std::size_t voter = any_of(voters);
    instances_.isolate(voter);
    kill(voter);
    running_.erase(voter);
    lost.insert(voter);
    pass_time(pause);
  }
  await_ready();
  if (has_spread_queue_) {
    // The two may have been the majority of a shard, whose replicas move only after ten minutes.
    running_.insert(lost.begin(), lost.end());
    end_faults();
    await_ready();
  } else {
    for (const std::size_t instance : lost) stop_for_good(instance);
  }
  meet(Sometimes::two_voters_lost);
}

/// While each initial member is down, a worker joins by the name of the service, and leads if it gets a vote.
/// Then the workers go away. Only the initial members may be running at the start.
void ServiceLife::reboot_lasting_peers() {
  InstanceSet workers;
  for (std::size_t lasting = 0; lasting < SimInstances::listed && violations_.empty(); ++lasting) {
    kill(lasting);
    running_.erase(lasting);
    const std::size_t worker = next_instance_++;
    instances_.options(worker).peers = {SimInstances::service};
    instances_.start(worker);
    running_.insert(worker);
    workers.insert(worker);
    await_ready();
    if (!violations_.empty()) return;
    (void)instances_.node(worker)->transfer_leadership(instances_.identity(worker)->peer.value);
    running_.insert(lasting);
    instances_.start(lasting);
    await_ready();
  }
  // Workers rightly keep replicas, and votes that spread the voters over the zones.
  if (has_spread_queue_ || !instances_.options(0).zone.empty()) {
    leave(workers);
  } else {
    for (const std::size_t worker : workers) stop_for_good(worker);
  }
  for (const std::size_t lasting : running_) {
    if (violations_.empty()) load_.require_service(lasting);
  }
  meet(Sometimes::lasting_peers_rebooted);
}

/// The running instances that vote. Empty if there is no leader.
InstanceSet ServiceLife::working_voters() {
  InstanceSet voters;
  const auto status = checks_.leader_status();
  if (!status) return voters;
  for (const PeerStatus& peer : status->peers) {
    for (const std::size_t instance : running_) {
      if (peer.votes && peer.address == instances_.options(instance).address) voters.insert(instance);
    }
  }
  return voters;
}

}  // namespace peerq::test
