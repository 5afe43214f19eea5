// Leaves that must wait, and what becomes of the queues on a peer that has left.

#include <algorithm>
#include <string>
#include <vector>

#include "sim/deployment/deployed_service.hpp"

namespace peerq::test {
namespace {

std::uint64_t home_of_queue(Node& node, const std::string& name) {
  return node.open_queue(name).value().options().value().home;
}

TEST_CASE("leaving: the last voter serves until its timeout, and leaves if a successor comes") {
  DeployedService service(1, 4);
  for (const std::size_t instance : {std::size_t{1}, std::size_t{2}}) {
    REQUIRE(service.node(instance)->leave_cluster(60s));
    service.close(instance);
  }
  const SteadyTime began = service.scheduler().now();
  CHECK(service.node(0)->leave_cluster(20s).error() == errc::invalid_argument);
  CHECK(service.scheduler().now() - began >= 19s);
  CHECK(service.count_logged(0, "this peer is the last voter") == 1);
  CHECK_FALSE(service.node(0)->has_left_cluster());
  service.pass(1s);

  service.add_ready({3});
  REQUIRE(service.node(0)->leave_cluster(60s));
  service.close(0);
  service.await_voters({3});
  service.check_messages();
}

TEST_CASE("leaving: the only successor becomes ready beside a dead standby", "[heavy]") {
  DeployedService service(4, 5);
  REQUIRE(service.sender().create_queue("events", {.partitions = 2, .placement = QueuePlacement::spread}));
  service.add_ready({3});
  service.make_leader(0);
  service.kill(3);
  service.run_for(11min);
  for (const std::size_t old : {std::size_t{1}, std::size_t{2}}) {
    service.node(old)->leave_cluster(5min).value();
    service.close(old);
  }
  service.add(4);
  service.await([&] { return service.node(4) != nullptr; });
  service.node(0)->leave_cluster(5min).value();
  service.close(0);
  service.await_ready(4);
}

TEST_CASE("leaving: a peer learns that a leave from before its restart has ended") {
  DeployedService service(2, 4);
  service.add_ready({3});
  service.leavers = {3};
  CHECK_FALSE(service.node(3)->has_left_cluster());
  REQUIRE(service.node(3)->leave_cluster(5ms).error() == errc::timeout);
  service.kill(3);
  service.pass(5s);
  service.start(3);
  service.await([&] { return service.node(3) != nullptr && service.node(3)->has_left_cluster(); });
  REQUIRE(service.node(3)->close());
  CHECK_FALSE(service.node(3)->has_left_cluster());
}

TEST_CASE("leaving: peers whose replicas are still moving have no vote, so they can stop (R19)") {
  DeployedService service(3, 6);
  REQUIRE(service.sender().create_queue("events", {.partitions = 8, .placement = QueuePlacement::spread}));
  service.add_ready({3, 4, 5});
  service.make_leader(0);
  service.leavers = {0, 1, 2};
  for (std::size_t old = 0; old < 3; ++old) {
    // The last voter is refused until a successor has been promoted.
    REQUIRE(service.run_until([&] { return service.node(5)->remove_peer(service.id(old)).has_value(); }));
  }
  for (int turns = 0; service.voters() != InstanceSet{3, 4, 5}; ++turns) {
    REQUIRE(turns < 6'000);
    service.run_for(10ms);
  }

  const ClusterStatus status = service.node(5)->cluster_status().value();
  CHECK(std::ranges::count(status.peers, PeerStage::leaving, &PeerStatus::stage) >= 2);
  service.run_for(200ms);
  for (std::size_t old = 0; old < 3; ++old) service.kill(old);
  CHECK(service.queue_at(5, "orders").send("after"));
}

TEST_CASE("leaving: a memory queue continues empty on another member, with its dead-letter queue (S82)") {
  DeployedService service(4, 4);
  service.add_ready({3});
  service.make_leader(0);
  const QueueOptions options{
      .durability = Durability::memory, .max_receives = 1, .dead_letter_queue = "spoilt"};
  REQUIRE(service.node(3)->create_queue("cache", options));
  REQUIRE(service.node(3)->create_queue("idle", {.durability = Durability::memory}));
  const Queue cache = service.queue_at(1, "cache");
  const Queue idle = service.queue_at(2, "idle");
  REQUIRE(cache.send("before"));
  const LongPolls polls;
  polls.begin(idle);

  const std::string ending = GENERATE("leaves", "is removed", "is replaced");
  CAPTURE(ending);
  const std::uint64_t old_home = service.id(3);
  if (ending == "leaves") REQUIRE(service.node(3)->leave_cluster(60s));
  service.wipe(3);
  if (ending == "is removed") REQUIRE(service.node(0)->remove_peer(old_home));
  if (ending == "is replaced") {
    service.start_ready(3);
  }

  REQUIRE(idle.send("awaited"));
  REQUIRE(service.run_until([&] { return !polls.ended().empty(); }, 2s));
  CHECK(polls.ended() == Bodies{"awaited"});
  CHECK(cache.statistics().value().ready == 0);
  REQUIRE(cache.send("after"));
  const auto received = cache.receive().value();
  REQUIRE(received.size() == 1);
  REQUIRE(received.front().reject());
  const Queue spoilt = service.queue_at(1, "spoilt");
  CHECK(spoilt.receive({.wait = 5s}).value().size() == 1);
  CHECK(home_of_queue(*service.node(1), "cache") == service.id(0));
  CHECK(home_of_queue(*service.node(1), "spoilt") == service.id(0));
  CHECK(service.count_logged(0, "continues empty") == 3);

  // A handle from before the move has the same home as one from after it.
  CHECK(service.node(1)->transact(Transaction().send(cache, "a").send(spoilt, "b")));
  const Queue other = service.node(1)->create_queue("other", {.durability = Durability::memory}).value();
  CHECK(service.node(1)->transact(Transaction().send(cache, "a").send(other, "b")).error() ==
        errc::cross_shard);
  const Session session = service.node(1)->open_session().value();
  const auto receive_with = [&](const Queue& second, std::uint64_t number) {
    const std::vector<WeightedQueue> both{{cache}, {second}};
    return service.node(1)->receive_from(both, {.max_messages = 2, .request = session.request(number)});
  };
  CHECK(receive_with(spoilt, 1).value().size() == 2);
  CHECK(receive_with(other, 2).error() == errc::cross_shard);

  service.kill_and_restart(0);
  service.await_ready(0);
  CHECK(cache.send("after a restart"));
}

}  // namespace
}  // namespace peerq::test
