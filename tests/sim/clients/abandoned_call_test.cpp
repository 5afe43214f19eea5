// A copy of a call that its client has abandoned must not affect the client's later calls.
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/made_send.hpp"
#include "harness/sim/one_peer.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// A cluster whose queue holds one message, sent by a client of a follower.
struct ClientOfFollower {
  ClientOfFollower() {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    leader = cluster.leader().value();
    follower = (leader + 1) % cluster.size();
    REQUIRE(cluster.node(leader).create_queue("orders"));
    REQUIRE(cluster.node(leader).add_user("alice", {.administrator = true}));
    cluster.scheduler().run_for(1s);
    client = cluster.connect("alice", {follower}).value();
    orders = client->open_queue("orders").value();
    REQUIRE(orders->send("first"));
  }

  QueueStatistics statistics() {
    return cluster.node(leader).open_queue("orders").value().statistics().value();
  }

  testkit::SimCluster cluster{{.full_stack = true}};
  std::size_t leader = 0;
  std::size_t follower = 0;
  std::optional<Client> client;
  std::optional<Queue> orders;
};

TEST_CASE("S21 a late reply to a receive does not release the leases held by its retry") {
  ClientOfFollower scene;
  const Queue orders = scene.cluster.node(scene.follower).open_queue("orders").value();
  scene.cluster.cut(scene.leader, scene.follower);
  REQUIRE_FALSE(orders.within(50ms).receive({.attempt_id = "once"}));
  const Queue at_leader = scene.cluster.node(scene.leader).open_queue("orders").value();
  REQUIRE(at_leader.receive({.attempt_id = "once"}).value().size() == 1);
  scene.cluster.heal();
  scene.cluster.scheduler().run_for(1s);
  CHECK(scene.statistics().in_flight == 1);
}

TEST_CASE("S21 a forwarded receive keeps its leases when its client and then its peer disconnect") {
  ClientOfFollower scene;
  for (std::size_t i = 0; i < scene.cluster.size(); ++i) scene.cluster.disk(i).set_log_sync({100ms, 100ms});
  scene.orders->receive_async({.attempt_id = "once"}, [](const Result<std::vector<Delivery>>&) {});
  scene.cluster.scheduler().after(20ms, [&] { scene.client.reset(); });
  scene.cluster.scheduler().after(40ms, [&] { scene.cluster.kill(scene.follower); });
  scene.cluster.scheduler().run_for(2s);
  CHECK(scene.statistics().in_flight == 1);
}

TEST_CASE("S21 a forwarded receive keeps its leases when its peer closes") {
  ClientOfFollower scene;
  for (std::size_t i = 0; i < scene.cluster.size(); ++i) scene.cluster.disk(i).set_log_sync({100ms, 100ms});
  const Queue orders = scene.cluster.node(scene.follower).open_queue("orders").value();
  orders.receive_async({.attempt_id = "once"}, [](const Result<std::vector<Delivery>>&) {});
  scene.cluster.scheduler().run_for(20ms);
  REQUIRE(scene.cluster.close(scene.follower));
  scene.cluster.scheduler().run_for(2s);
  CHECK(scene.statistics().in_flight == 1);
}

// The client may retry such sends at another peer, where their deadlines differ. If they stayed here, one
// could expire while the next was stored ahead of its retry.
TEST_CASE("S61 sends that wait for a leader end with their client's connection") {
  ClientOfFollower scene;
  cut_off(scene.cluster, scene.follower);
  scene.cluster.scheduler().run_for(1s);
  scene.orders->send_async("second", {}, [](const Result<Sent>&) {});
  scene.cluster.scheduler().run_for(100ms);
  scene.client.reset();
  scene.cluster.scheduler().run_for(100ms);
  scene.cluster.heal();
  scene.cluster.scheduler().run_for(5s);
  CHECK(scene.statistics().ready == 1);
}

TEST_CASE("S61 a copy of a send that a later send has overtaken is not stored") {
  ClientOfFollower scene;
  Node& leader = scene.cluster.node(scene.leader);
  const Session session = leader.open_session().value();
  const Queue orders = leader.open_queue("orders").value();
  const auto arrive = [&](std::uint64_t number, bool in_order = true) {
    auto send = made_send(orders, std::to_string(number));
    send->origin = {.session = SessionId(session.id()), .sequence = number, .principal = {}};
    send->in_order = in_order;
    detail::Access::state(leader)->service()->submit(send);
    return send;
  };
  // One route has lost send 2. The other still has all three, and delivers them before any is applied.
  const std::vector sends{arrive(1), arrive(3), arrive(1), arrive(2), arrive(3)};
  scene.cluster.scheduler().run_for(1s);
  std::vector<errc> outcomes;
  for (const auto& send : sends) outcomes.push_back(send->error.code);
  CHECK(outcomes == std::vector{errc::ok, errc::ok, errc::ok, errc::timeout, errc::ok});
  CHECK(sends[0]->reply.items.at(0).id == sends[2]->reply.items.at(0).id);

  // An application that numbers its own requests may use the numbers in any order.
  arrive(5, false);
  arrive(4, false);
  scene.cluster.scheduler().run_for(1s);
  std::vector<std::string> bodies;
  for (const auto& one : orders.receive({.max_messages = 10}).value()) bodies.emplace_back(one.body());
  CHECK(bodies == std::vector<std::string>{"first", "1", "3", "5", "4"});
}

}  // namespace
}  // namespace peerq::test
