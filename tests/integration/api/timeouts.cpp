// Every call has a timeout, taken from its options, its handle, or its node or client.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// How long `call` took. The default timeout is 30 s, so what takes less than 10 s had another one.
auto duration_of(const auto& call) {
  const auto begin = std::chrono::steady_clock::now();
  call();
  return std::chrono::steady_clock::now() - begin;
}

TEST_CASE("api timeouts: calls of a handle take the time that it says, unless they say another",
          "[api][ways][every_way]") {
  Opened opened;
  const Queue full = opened.create("full", {.max_messages = 0, .overflow = Overflow::block});
  const Queue hurried = full.within(50ms);
  const std::vector<Message> batch(2);
  // Over a connection the client's own word may come first: `timeout` instead of `queue_full`. The server
  // ends such a wait a little early, so that its word gets there in time.
  CHECK(duration_of([&] { CHECK_FALSE(hurried.send("x")); }) < 10s);
  CHECK(duration_of([&] { CHECK_FALSE(hurried.send_each(batch)); }) < 10s);
  CHECK(duration_of([&] { CHECK_FALSE(hurried.request("x")); }) < 10s);
  CHECK(duration_of([&] { CHECK_FALSE(hurried.send("x", {.timeout = 300ms})); }) >= 200ms);
  CHECK(duration_of([&] { CHECK_FALSE(full.within(-1ms).send("x")); }) < 10s);
  CHECK(duration_of([&] { CHECK(full.within(1s).receive({.wait = 1'200ms}).value().empty()); }) >= 1'200ms);
  CHECK(full.within(Milliseconds::max()).list().value().messages.empty());
  CHECK(full.within(Milliseconds::max()).list_groups().value().groups.empty());
  const Session session = opened.node.open_session().value();
  for (const Queue& both : {hurried.in(session.request(1)), full.in(session.request(2)).within(50ms)}) {
    CHECK(duration_of([&] { CHECK_FALSE(both.send("x")); }) < 10s);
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
  CHECK(duration_of([&] { CHECK(full.send("x").error() == errc::queue_full); }) < 10s);
}

TEST_CASE("api timeouts: without a server every call of a client ends in its time", "[api]") {
  OpenedNode opened;
  const auto transport = make_inproc_transport();
  auto server = Server::start(opened.node, {"inproc://timeouts"}, {.transports = {transport}}).value();
  auto patient = Client::connect(server.addresses(), {.transports = {transport}}).value();
  auto client =
      Client::connect(server.addresses(), {.call_timeout = 50ms, .transports = {transport}}).value();
  const Queue queue = patient.create_queue("q", {}).value().within(50ms);
  REQUIRE(queue.send("x", {.timeout = 30s}));
  const Delivery delivery = queue.receive({.timeout = 30s}).value().at(0);
  server.close();
  const auto late = duration_of([&] {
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
  CHECK(late < 20s);
}

}  // namespace
}  // namespace peerq::test
