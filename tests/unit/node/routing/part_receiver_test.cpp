// Receives from a queue with two parts, as a server submits them for its clients.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "harness/sim/virtual_spread_node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct TwoParts : VirtualSpreadNode {
  std::shared_ptr<node::ReceiveRequest> make_receive() const {
    auto receive = std::make_shared<node::ReceiveRequest>();
    receive->queue = detail::Access::handle(queue)->id;
    receive->shard = data_shard;
    receive->deadline = service().clock().steady() + 60s;
    receive->is_first_try = true;
    return receive;
  }

  std::shared_ptr<node::ReceiveRequest> start_waiting(Milliseconds wait) const {
    auto receive = make_receive();
    receive->wait_until = service().clock().steady() + wait;
    service().submit(receive);
    return receive;
  }

  const Queue queue = create_spread("jobs", {.partitions = 2});
};

TEST_CASE("a revocation ends a receive that waits for several parts") {
  TwoParts test;
  REQUIRE(test.node.add_user("ann"));
  REQUIRE(test.node.grant("ann", "jobs", Right::receive));
  const auto receive = test.make_receive();
  receive->origin.principal = test.service().permissions()->find("ann")->principal();
  receive->wait_until = test.service().clock().steady() + 20s;
  test.service().submit(receive);
  test.simulation.run_for(1s);
  REQUIRE_FALSE(receive->finished());
  SECTION("of the right") { REQUIRE(test.node.revoke("ann", "jobs", Right::receive)); }
  SECTION("of the user") { REQUIRE(test.node.remove_user("ann")); }
  test.simulation.run_for(100ms);
  REQUIRE(receive->finished());
  CHECK(receive->error == errc::permission_denied);
}

TEST_CASE("a message left by a shard's own waiter wakes a receive that waits on several shards (S22, S27)") {
  TwoParts test;
  const Queue single = test.create_spread("single", {.partitions = 1});
  const QueueId single_id = detail::Access::handle(single)->id;
  // Both messages are promised to this receive, but only one fits.
  const auto at_shard = test.make_receive();
  at_shard->queue = single_id;
  at_shard->max_messages = 2;
  at_shard->max_bytes = 1;
  const auto at_router = test.make_receive();
  at_router->several.push_back({at_router->queue});
  at_router->several.push_back({single_id});
  for (const auto& receive : {at_shard, at_router}) {
    receive->wait_until = test.service().clock().steady() + 15s;
    test.service().submit(receive);
  }
  // With a delay, the messages become ready in one entry and are received in the next.
  REQUIRE(single.send_each(std::vector<Message>(2, Message{"job", {.delay = 1s}})));
  test.simulation.run_for(2s);
  for (const auto& receive : {at_shard, at_router}) {
    REQUIRE(receive->finished());
    CHECK(receive->error == errc::ok);
    CHECK(receive->reply.grants.size() == 1);
  }
}

TEST_CASE("waits that end together share one query to each part (S84)") {
  TwoParts test;
  const auto first = test.start_waiting(1s);
  const auto close_behind = test.start_waiting(1100ms);
  const auto much_later = test.start_waiting(2s);
  test.simulation.run_for(1050ms);
  REQUIRE(first->finished());
  // From now on, a receive that asks this part cannot finish.
  test.executors.at(1)->set_paused(true);
  const auto begun_after_question = test.start_waiting(50ms);
  test.simulation.run_for(1500ms);
  CHECK(close_behind->finished());
  CHECK_FALSE(much_later->finished());
  CHECK_FALSE(begun_after_question->finished());
  test.executors.at(1)->set_paused(false);
  test.simulation.run_for(100ms);
  for (const auto& receive : {first, close_behind, much_later, begun_after_question}) {
    REQUIRE(receive->finished());
    CHECK(receive->error == errc::ok);
    CHECK(receive->reply.grants.empty());
  }
}

TEST_CASE("a wait that ends during another wait's query shares the reply, unless the reply is slow (S84)") {
  TwoParts test;
  const bool is_slow = GENERATE(false, true);
  const auto first = test.start_waiting(1s);
  const auto second = test.start_waiting(1100ms);
  test.simulation.run_for(900ms);
  test.executors.at(1)->set_paused(true);
  test.simulation.run_for(150ms);
  // This part has answered the first receive. One that asks it again cannot finish.
  test.executors.at(2)->set_paused(true);
  test.simulation.run_for(is_slow ? 500ms : 100ms);
  CHECK_FALSE(second->finished());
  test.executors.at(1)->set_paused(false);
  test.simulation.run_for(100ms);
  CHECK(first->finished());
  CHECK(second->finished() == !is_slow);
  test.executors.at(2)->set_paused(false);
  test.simulation.run_for(100ms);
  REQUIRE(second->finished());
  CHECK(second->error == errc::ok);
  CHECK(second->reply.grants.empty());
}

TEST_CASE("a receive of a session stays with a slow part, while another one moves on (S18)") {
  TwoParts test;
  for (int group = 0; group < 16; ++group)
    REQUIRE(test.queue.send("job", {.group_id = std::to_string(group)}));
  const auto open = std::make_shared<node::SessionRequest>();
  open->session = SessionId(77);
  open->shard = data_shard;
  test.service().call(open);
  REQUIRE(open->error == errc::ok);
  const bool has_session = GENERATE(false, true);
  const auto receive = test.make_receive();
  if (has_session) receive->origin = {open->session, 1, {}};
  test.executors.at(1)->set_paused(true);
  test.service().submit(receive);
  test.simulation.run_for(4s);
  test.executors.at(1)->set_paused(false);
  test.simulation.run_for(1s);
  REQUIRE(receive->finished());
  REQUIRE(receive->error == errc::ok);
  CHECK(receive->reply.grants.size() == 1);
  CHECK(receive->shard.load() == ShardId(has_session ? 4 : 5));
}

}  // namespace
}  // namespace peerq::test
