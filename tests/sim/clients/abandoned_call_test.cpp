// A copy of a call that its client has abandoned must not affect the client's later calls.
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/made_send.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// A cluster whose queue holds one message, sent by a client of a follower.
struct ClientOfFollower : SimRig {
  ClientOfFollower() : SimRig({.full_stack = true}) { REQUIRE(orders.send("first")); }

  Queue at_leader = prepare("orders");
  std::optional<Client> client = connect("admin", {follower}).value();
  Queue orders = client->open_queue("orders").value();
};

TEST_CASE("S21 a late reply to a receive does not release the leases held by its retry") {
  ClientOfFollower rig;
  const Queue orders = rig.queue_at(rig.follower, "orders");
  rig.cut(rig.first, rig.follower);
  REQUIRE_FALSE(orders.within(50ms).receive({.attempt_id = "once"}));
  REQUIRE(rig.at_leader.receive({.attempt_id = "once"}).value().size() == 1);
  rig.heal();
  rig.run_for(1s);
  CHECK(rig.counts("orders").in_flight == 1);
}

TEST_CASE("S21 a forwarded receive keeps its leases when its client and then its peer disconnect") {
  ClientOfFollower rig;
  for (std::size_t i = 0; i < rig.size(); ++i) rig.disk(i).set_log_sync({100ms, 100ms});
  rig.orders.receive_async({.attempt_id = "once"}, [](const Result<std::vector<Delivery>>&) {});
  rig.after(20ms, [&] { rig.client.reset(); });
  rig.after(40ms, [&] { rig.kill(rig.follower); });
  rig.run_for(2s);
  CHECK(rig.counts("orders").in_flight == 1);
}

TEST_CASE("S21 a forwarded receive keeps its leases when its peer closes") {
  ClientOfFollower rig;
  for (std::size_t i = 0; i < rig.size(); ++i) rig.disk(i).set_log_sync({100ms, 100ms});
  const Queue orders = rig.queue_at(rig.follower, "orders");
  orders.receive_async({.attempt_id = "once"}, [](const Result<std::vector<Delivery>>&) {});
  rig.run_for(20ms);
  REQUIRE(rig.close(rig.follower));
  rig.run_for(2s);
  CHECK(rig.counts("orders").in_flight == 1);
}

// The client may retry such sends at another peer, where their deadlines differ. If they stayed here, one
// could expire while the next was stored ahead of its retry.
TEST_CASE("S61 sends that wait for a leader end with their client's connection") {
  ClientOfFollower rig;
  rig.isolate(rig.follower);
  rig.run_for(1s);
  rig.orders.send_async("second", {}, [](const Result<Sent>&) {});
  rig.run_for(100ms);
  rig.client.reset();
  rig.run_for(100ms);
  rig.heal();
  rig.run_for(5s);
  CHECK(rig.counts("orders").ready == 1);
}

TEST_CASE("S61 a copy of a send that a later send has overtaken is not stored") {
  ClientOfFollower rig;
  const Session session = rig.leading().open_session().value();
  const auto arrive = [&](std::uint64_t number, bool in_order = true) {
    auto send = made_send(rig.at_leader, std::to_string(number));
    send->origin = {.session = SessionId(session.id()), .sequence = number, .principal = {}};
    send->in_order = in_order;
    rig.service(rig.first)->submit(send);
    return send;
  };
  // One route has lost send 2. The other still has all three, and delivers them before any is applied.
  const std::vector sends{arrive(1), arrive(3), arrive(1), arrive(2), arrive(3)};
  rig.run_for(1s);
  std::vector<errc> outcomes;
  for (const auto& send : sends) outcomes.push_back(send->error.code);
  CHECK(outcomes == std::vector{errc::ok, errc::ok, errc::ok, errc::timeout, errc::ok});
  CHECK(sends[0]->reply.items.at(0).id == sends[2]->reply.items.at(0).id);

  // An application that numbers its own requests may use the numbers in any order.
  arrive(5, false);
  arrive(4, false);
  rig.run_for(1s);
  CHECK(receive_bodies(rig.at_leader) == Bodies{"first", "1", "3", "5", "4"});
}

}  // namespace
}  // namespace peerq::test
