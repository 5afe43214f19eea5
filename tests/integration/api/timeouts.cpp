// Every call has a timeout, taken from its options, its handle, or its node or client.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"

namespace peerq::test {
namespace {

/// Whether the calls end well before the default timeout of 30 s could end one.
bool end_early(const auto& calls) { return time_of(calls) < 25s; }

TEST_CASE("api timeouts: calls of a handle take the time that it says, unless they say another",
          "[api][ways][every_way]") {
  Opened opened;
  const Queue full = opened.create("full", {.max_messages = 0, .overflow = Overflow::block});
  const Queue hurried = full.within(50ms);
  const std::vector<Message> batch(2);
  // Over a connection the client's own word may come first: `timeout` instead of `queue_full`. The server
  // ends such a wait a little early, so that its word gets there in time.
  CHECK(end_early([&] { CHECK_FALSE(hurried.send("x")); }));
  CHECK(end_early([&] { CHECK_FALSE(hurried.send_each(batch)); }));
  CHECK(end_early([&] { CHECK_FALSE(hurried.request("x")); }));
  CHECK(time_of([&] { CHECK_FALSE(hurried.send("x", {.timeout = 300ms})); }) >= 200ms);
  CHECK(end_early([&] { CHECK_FALSE(full.within(-1ms).send("x")); }));
  CHECK(time_of([&] { CHECK(full.within(1s).receive({.wait = 1'200ms}).value().empty()); }) >= 1'200ms);
  CHECK(full.within(Milliseconds::max()).list().value().messages.empty());
  CHECK(full.within(Milliseconds::max()).list_groups().value().groups.empty());
  const Session session = opened.node.open_session().value();
  for (const Queue& both : {hurried.in(session.request(1)), full.in(session.request(2)).within(50ms)}) {
    CHECK(end_early([&] { CHECK_FALSE(both.send("x")); }));
  }
}

TEST_CASE("api timeouts: a node has a timeout for all of its calls", "[api]") {
  const TemporaryDirectory directory;
  NodeOptions options{.data_dir = directory.inside("data"), .call_timeout = 0ms};
  CHECK(Node::open(options).error() == errc::invalid_argument);
  options.call_timeout = limits::timeout_default;
  {
    auto node = Node::open(options).value();
    REQUIRE(node.create_queue("full", {.max_messages = 0, .overflow = Overflow::block}));
    REQUIRE(node.close());
  }
  options.call_timeout = 1s;
  auto node = Node::open(options).value();
  const Queue full = node.open_queue("full").value();
  CHECK(end_early([&] { CHECK(full.send("x").error() == errc::queue_full); }));
}

TEST_CASE("api timeouts: without a server every call of a client ends in its time", "[api]") {
  OpenedNode opened;
  const auto transport = make_inproc_transport();
  auto server = Server::start(opened.node, {"inproc://timeouts"}, {.transports = {transport}}).value();
  auto patient = Client::connect(server.addresses(), {.transports = {transport}}).value();
  auto client =
      Client::connect(server.addresses(), {.call_timeout = 50ms, .transports = {transport}}).value();
  const Queue queue = patient.create_queue("q", {}).value().within(50ms);
  REQUIRE(queue.send("x", {.timeout = wait_limit}));
  const Delivery delivery = queue.receive({.timeout = wait_limit}).value().at(0);
  server.close();
  const bool are_early = end_early([&] {
    CHECK_FALSE(delivery.erase());
    CHECK_FALSE(delivery.done("result"));
    CHECK_FALSE(queue.erase(delivery.receipt()));
    CHECK_FALSE(queue.nack(std::span(&delivery, 1)));
    CHECK_FALSE(queue.statistics());
    CHECK_FALSE(queue.options());
    CHECK_FALSE(queue.list());
    CHECK_FALSE(queue.list_groups());
    CHECK_FALSE(queue.explain(delivery.id()));
    CHECK_FALSE(queue.cancel(delivery.id()));
    CHECK_FALSE(queue.purge());
    CHECK_FALSE(queue.kick_all());
    CHECK_FALSE(queue.pause_group("a"));
    CHECK_FALSE(queue.schedules());
    CHECK_FALSE(queue.redrive_status());
    CHECK_FALSE(queue.redrive_dry_run());
    CHECK_FALSE(client.open_queue("q"));
    CHECK_FALSE(client.list_users());
    CHECK_FALSE(client.statistics());
    CHECK_FALSE(client.open_session());
    CHECK_FALSE(client.transact(Transaction().erase(delivery)));
  });
  CHECK(are_early);
}

}  // namespace
}  // namespace peerq::test
