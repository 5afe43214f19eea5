// Ending retry delays (S124).

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "harness/sim/rig.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::retry_now {
namespace {

const NackOptions for_an_hour{.delay = 1h, .reason = "the database is down"};

MessageId send_and_fail(const Queue& queue, const SendOptions& options = {}) {
  queue.send("failed", options).value();
  const Delivery delivery = await_delivery(queue);
  delivery.nack(for_an_hour).value();
  return delivery.id();
}

TEST_CASE("S124 retry_now ends the delays of the named jobs, and keeps their attempts", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("q");
  const MessageId first = send_and_fail(queue);
  const MessageId second = send_and_fail(queue, {.group_id = "g"});
  const MessageId planned = queue.send("planned", {.delay = 1h}).value().id;
  CHECK(queue.retry_now({}).value() == 0);
  CHECK(queue.retry_now(std::vector{first, planned, first, MessageId()}).value() == 1);
  const Delivery again = await_delivery(queue);
  CHECK(again.id() == first);
  CHECK(again.receive_count() == 2);
  CHECK(again.failure().last_error == for_an_hour.reason);
  CHECK(queue.retry_now({&first, 1}).value() == 0);  // it is in flight
  CHECK(queue.retry_all_now().value() == 1);
  CHECK(queue.get(second).value().status == MessageStatus::ready);
  CHECK(queue.get(planned).value().status == MessageStatus::delayed);
  CHECK(queue.retry_all_now().value() == 0);
}

TEST_CASE("S124 ending a retry delay opens its FIFO group, in order", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("q", {.type = QueueType::fifo});
  const MessageId head = send_and_fail(queue, {.group_id = "g"});
  const MessageId next = queue.send("next", {.group_id = "g"}).value().id;
  CHECK(queue.retry_now({&next, 1}).value() == 0);
  CHECK(queue.receive().value().empty());
  CHECK((GENERATE(false, true) ? queue.retry_all_now() : queue.retry_now({&head, 1})).value() == 1);
  const auto deliveries = queue.receive({.max_messages = 2, .wait = wait_limit}).value();
  REQUIRE(deliveries.size() == 2);
  CHECK(deliveries[0].id() == head);
  CHECK(deliveries[0].receive_count() == 2);
  CHECK(deliveries[1].id() == next);
}

TEST_CASE("S124 retry_all_now reaches every page, and wakes a waiting receive") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("q").value();
  std::vector<MessageId> ids;
  for (int i = 0; i < 2'100; ++i) ids.push_back(send_and_fail(queue));
  std::size_t received = 0;
  queue.receive_async({.wait = 10min},
                      [&](const Result<std::vector<Delivery>>& result) { received = result.value().size(); });
  const Queue in_session = queue.in(node.open_session().value().request(1));
  CHECK(in_session.retry_now(ids).error() == errc::batch_too_large);
  CHECK(in_session.retry_all_now().error() == errc::not_supported);
  CHECK((GENERATE(false, true) ? queue.retry_all_now() : queue.retry_now(ids)).value() == ids.size());
  simulation.run_for(1ms);
  CHECK(received == 1);
  CHECK(queue.statistics().value().ready == ids.size() - 1);
}

TEST_CASE("S124 retry_all_now works in a cluster") {
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  CAPTURE(placement);
  SimRig rig(SimRig::stopped, {.full_stack = true, .spread = true});
  rig.start_all();
  const Queue queue = rig.node(0).create_queue("q", {.placement = placement}).value();
  send_and_fail(queue);
  CHECK(queue.retry_all_now().value() == 1);
  CHECK(queue.statistics().value().ready == 1);
}

TEST_CASE("S124 an early retry survives a restart") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  Node node = Node::open(options).value();
  const Queue queue = node.create_queue("q").value();
  CHECK(queue.retry_all_now().value() == 0);
  send_and_fail(queue);
  CHECK(queue.retry_all_now().value() == 1);
  REQUIRE(node.close());
  node = Node::open(options).value();
  CHECK(node.open_queue("q").value().receive().value().at(0).receive_count() == 2);
}

}  // namespace
}  // namespace peerq::test::retry_now
