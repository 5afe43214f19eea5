// A client's send can reach a leader after an earlier leader has stored a later send of that client.
#include <cstdint>
#include <memory>
#include <string>

#include "api/node_state.hpp"
#include "call/later_number.hpp"
#include "harness/sim/made_send.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Gives the leader the sends of one client's session, in any order.
struct NumberedSends : SimRig {
  /// The body is the number.
  std::shared_ptr<node::SendRequest> arrive(const Queue& queue, std::uint64_t number) {
    auto send = made_send(queue, std::to_string(number));
    send->origin = {.session = session, .sequence = number, .principal = {}};
    send->in_order = true;
    service(await_leader())->submit(send);
    run_for(1s);
    return send;
  }
  errc outcome(const Queue& queue, std::uint64_t number) {
    const auto send = arrive(queue, number);
    REQUIRE(send->stage == node::Stage::finished);
    return send->error == errc::ok ? send->reply.items.at(0).code : send->error.code;
  }
  void change_leader() {
    make_leader(follower);
    run_for(1s);
  }

  Session opened = leading().open_session().value();
  SessionId session = opened.id();
};

TEST_CASE("S61 a send is not stored behind a later send that an earlier leader has stored") {
  const bool restarts = GENERATE(false, true);
  CAPTURE(restarts);
  NumberedSends rig;
  const Queue orders = rig.prepare("orders");
  const Queue others = rig.prepare("others");
  for (const std::uint64_t number : {1U, 4U, 5U}) REQUIRE(rig.outcome(orders, number) == errc::ok);
  if (restarts) {
    rig.close_all();
    rig.start_all();
  } else {
    rig.change_leader();
  }

  CHECK(rig.outcome(orders, 1) == errc::ok);
  const auto overtaken = rig.arrive(orders, 2);
  CHECK(overtaken->error == errc::timeout);
  CHECK(node::LaterNumber::of(overtaken->reply).number == 5);
  CHECK(rig.outcome(others, 3) == errc::ok);
  CHECK(rig.outcome(orders, 4) == errc::ok);
  CHECK(rig.outcome(orders, 6) == errc::ok);
  CHECK(receive_bodies(rig.queue("orders")) == Bodies{"1", "4", "5", "6"});
}

TEST_CASE("S61 a send is not stored behind a later send when a third has found the queue full") {
  NumberedSends rig;
  const Queue orders = rig.prepare("orders", {.max_messages = 1});
  REQUIRE(rig.outcome(orders, 2) == errc::ok);
  REQUIRE(rig.outcome(orders, 3) == errc::queue_full);
  REQUIRE(orders.purge());
  CHECK(rig.outcome(orders, 1) == errc::timeout);
  CHECK(rig.counts("orders").ready == 0);
}

TEST_CASE("S61 a later send that has stored nothing does not stop a send at the next leader") {
  NumberedSends rig;
  const Queue orders = rig.prepare("orders", {.max_messages = 1, .content_based_deduplication = true});
  REQUIRE(orders.send("2"));
  REQUIRE(rig.arrive(orders, 2)->reply.items.at(0).deduplicated);
  REQUIRE(rig.outcome(orders, 3) == errc::queue_full);
  REQUIRE(orders.purge());
  rig.change_leader();
  CHECK(rig.outcome(orders, 1) == errc::ok);
}

TEST_CASE("S61 a publish is not stored behind a later publish that an earlier leader has stored") {
  NumberedSends rig;
  const auto subscribed_topic = [&](const std::string& name) {
    const Topic topic = rig.leading().declare_topic(name).value();
    REQUIRE(topic.subscribe(name + "-mail"));
    return detail::Access::target(topic);
  };
  const Queue orders = subscribed_topic("orders");
  const Queue others = subscribed_topic("others");
  REQUIRE(rig.outcome(orders, 4) == errc::ok);
  rig.change_leader();

  CHECK(rig.outcome(orders, 1) == errc::timeout);
  CHECK(rig.outcome(others, 2) == errc::ok);
  // There is no order between a publish and a direct send (S99).
  CHECK(rig.outcome(rig.queue("orders-mail"), 3) == errc::ok);
  CHECK(receive_bodies(rig.queue("orders-mail")) == Bodies{"4", "3"});
}

}  // namespace
}  // namespace peerq::test
