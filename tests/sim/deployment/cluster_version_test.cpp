// A cluster never forgets the entry version that it has reached, whichever of its members are down.

#include <vector>

#include "harness/sim/played_releases.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Early retries need entry version 10, and nothing in the catalog shows that the cluster has it.
errc retry_early(Node& node) {
  const auto queue = node.declare_queue("jobs").value();
  return queue.retry_now(std::vector{queue.send("job").value().id}).error().code;
}

void start_all_peers(SimRig& rig, const engine::EntryVersions& versions) {
  for (std::size_t peer = 0; peer < rig.size(); ++peer) {
    if (rig.runs(peer)) REQUIRE(rig.close(peer));
    rig.set_versions(peer, versions);
    REQUIRE(rig.start(peer));
    rig.run_for(2s);
  }
}

}  // namespace

TEST_CASE("cluster version: followers remember what a feature has reached") {
  SimRig rig(SimRig::stopped, {.full_stack = true});
  start_all_peers(rig, older_release);
  CHECK(retry_early(rig.node(0)) == errc::not_supported);
  start_all_peers(rig, newer_release);
  REQUIRE(retry_early(rig.node(0)) == errc::ok);
  rig.run_for(2s);
  const std::size_t leader = rig.await_leader();
  rig.kill_all();
  for (const std::size_t step : {1U, 2U}) REQUIRE(rig.start((leader + step) % 3));
  CHECK(retry_early(rig.node((leader + 1) % 3)) == errc::ok);
}

TEST_CASE("cluster version: a leader that joined later has it, although it never met one of the members") {
  SimRig rig(SimRig::stopped, {.peers = 5, .founders = 3, .full_stack = true});
  for (std::size_t peer = 0; peer < rig.size(); ++peer) rig.set_versions(peer, newer_release);
  rig.form();
  rig.add_and_join(3, {.votes = false});  // a voter that is down would hold up the next promotion
  rig.run_for(5s);
  REQUIRE(retry_early(rig.leading()) == errc::ok);
  rig.run_for(2s);
  rig.crash(3, false);
  rig.add_and_join(4);
  REQUIRE(rig.poll_until([&] { return rig.row(4).votes; }));
  rig.make_leader(4);
  CHECK(retry_early(rig.node(4)) == errc::ok);
}

TEST_CASE("cluster version: a later release does not raise it by itself, so a peer can be rolled back") {
  SimRig rig(SimRig::stopped, {.full_stack = true});
  start_all_peers(rig, newer_release);
  REQUIRE(rig.node(0).create_queue("jobs").value().send("job"));
  const std::size_t follower = (rig.await_leader() + 1) % 3;
  rig.set_versions(follower, older_release);
  rig.restart(follower);
  std::uint16_t highest = 0;
  rig.overhear([&highest](std::size_t, const port::PeerEnvelope& message) {
    if (const auto* report = std::get_if<port::StatusReport>(&message.what))
      highest = std::max(highest, report->cluster_version);
  });
  rig.run_for(2s);
  CHECK(highest == 9);
  CHECK(rig.queue_at(follower, "jobs").send("job"));
  for (const PeerStatus& peer : rig.status_at(follower).peers) CHECK(peer.problem == PeerProblem::none);
}

TEST_CASE("cluster version: a refused feature names the peer in its way, and the remedy") {
  const bool is_down = GENERATE(false, true);
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  CAPTURE(is_down, placement);
  SimRig rig(SimRig::stopped, {.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < rig.size(); ++peer)
    rig.set_versions(peer, peer == 2 ? older_release : newer_release);
  rig.start_all();
  // The replicas of the second queue have other numbers than their peers.
  for (const char* name : {"first", "second"}) {
    const QueueOptions options{
        .partitions = 3, .placement = placement, .deduplication_mode = DeduplicationMode::keep_last};
    rig.node(0).create_queue(name, options).value();
  }
  rig.run_for(2s);
  if (is_down) {
    rig.kill_all();
    for (std::size_t peer = 0; peer < 2; ++peer) REQUIRE(rig.start(peer));
  }
  const Queue queue = rig.queue_at(0, "second");
  const std::string reason = is_down ? "peer 3 has not reported its version; start or remove it"
                                     : "peer 3 has reported an older one; upgrade it";
  CHECK(queue.retry_now(std::vector{queue.send("job").value().id}).error().text() ==
        "not_supported: early retries need a version that supports them on every peer, but " + reason);
}

}  // namespace peerq::test
