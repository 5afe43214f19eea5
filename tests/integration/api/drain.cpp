// Queue::wait_until_empty and Consumer::drain (S113).

#include <atomic>
#include <boost/asio/use_awaitable.hpp>
#include <catch2/catch_test_macros.hpp>
#include <future>
#include <optional>
#include <string>

#include "integration/support/acting_user.hpp"
#include "integration/support/opened.hpp"
#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test::draining {
namespace {

bool keeps_waiting(const Queue& queue, std::string_view detail) {
  // On a loaded machine, the timeout can come before the first answer.
  return eventually([&] {
    const Error error = queue.wait_until_empty({.timeout = 30ms}).error();
    REQUIRE(error == errc::timeout);
    return error.detail.contains(detail);
  });
}

TEST_CASE("S113 ready, leased and delayed messages are work, and parked ones are reported", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  CHECK(queue.wait_until_empty().value().parked == 0);
  CHECK(queue.wait_until_empty({.timeout = 0ms}).error() == errc::invalid_argument);
  queue.send("a").value();
  CHECK(keeps_waiting(queue, "1 ready"));
  const Delivery delivery = await_delivery(queue);
  CHECK(keeps_waiting(queue, "1 in flight"));
  delivery.reject("bad").value();
  const MessageId later = queue.send("b", {.delay = 1h}).value().id;
  CHECK(keeps_waiting(queue, "1 delayed"));
  queue.cancel(later).value();
  CHECK(queue.wait_until_empty().value().parked == 1);
}

TEST_CASE("S113 the messages of a parked group are reported, and those of a paused one are work",
          "[api][ways]") {
  Opened opened;
  const Queue queue =
      opened.node
          .declare_queue("jobs", {.type = QueueType::fifo, .max_receives = 1, .poison = Poison::park_group})
          .value();
  queue.pause_group("good").value();
  for (const char* group : {"bad", "bad", "bad", "good"}) queue.send("x", {.group_id = group}).value();
  Consumer consumer(queue, [](const Delivery& job) { return job.group_id() == "good"; });
  REQUIRE(eventually([&] { return queue.statistics().value().parked_groups == 1; }));
  CHECK(keeps_waiting(queue, "paused groups: 1"));
  queue.resume_group("good").value();
  CHECK(consumer.drain({.timeout = wait_limit}).value().parked == 3);
}

TEST_CASE("S113 a consumer drains the follow-up jobs too, and then stops", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs", {.partitions = 3}).value();
  queue.send("").value();
  Consumer consumer(queue, {.concurrency = 3, .prefetch = 2}, [&](const Delivery& job) {
    const std::string path(job.body());
    if (path.size() == 4) return;
    for (const char* side : {"l", "r"}) queue.send(path + side, {.group_id = path + side}).value();
  });
  CHECK(consumer.drain().value().parked == 0);
  CHECK(consumer.statistics().handled == 31);
  CHECK(consumer.drain());
  queue.send("late").value();
  CHECK(consumer.drain().error() == errc::cancelled);
  CHECK(queue.statistics().value().ready == 1);
}

TEST_CASE("S113 a drain ends when it is stopped, or its consumer, queue or node ends", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  queue.send("a", {.delay = 1h}).value();
  Consumer consumer(queue, [](const Delivery&) {});
  std::stop_source stop;
  auto drained = std::async(std::launch::async, [&] { return consumer.drain({.stop = stop.get_token()}); });
  CHECK(consumer.drain({.timeout = 20ms}).error() == errc::timeout);
  SECTION("the token, like the timeout, leaves the consumer running") {
    stop.request_stop();
    CHECK(drained.get().error() == errc::cancelled);
    CHECK(queue.request("b").value().kind == OutcomeKind::done);
  }
  SECTION("the consumer") {
    consumer.stop();
    CHECK(drained.get().error() == errc::cancelled);
  }
  SECTION("the queue") {
    opened.node.delete_queue("jobs", {.force = true}).value();
    CHECK(drained.get().error() == errc::queue_deleted);
  }
  SECTION("the node") {
    opened.leave();
    CHECK(drained.get().error() == errc::closed);
    CHECK(queue.wait_until_empty().error() == errc::closed);
  }
}

TEST_CASE("S113 a drain returns the error that ends its consumer", "[api]") {
  OpenedNode opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  const auto handle = [](const Delivery&) {};
  CHECK(Consumer(queue, {.concurrency = 0}, handle).drain().error() == errc::invalid_argument);
  queue.send("a", {.delay = 30ms}).value();
  Consumer refused(queue, {.executor = [](const Task&) { throw std::runtime_error("full"); }}, handle);
  CHECK(refused.drain().error() == errc::limit_exceeded);
}

TEST_CASE("S113 the timeout of a drain covers a handler that outlives its message", "[api]") {
  OpenedNode opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  queue.send("a").value();
  std::atomic<bool> may_end = false;
  Consumer consumer(queue, [&](const Delivery& job) {
    job.erase().value();
    may_end.wait(false);
  });
  CHECK(queue.wait_until_empty());
  CHECK(consumer.drain({.timeout = 50ms}).error() == errc::timeout);
  may_end = true;
  may_end.notify_all();
  CHECK(consumer.drain());
  CHECK(consumer.statistics().handled == 1);
}

TEST_CASE("S113 a handler can wait for another queue, but not for its own", "[api]") {
  OpenedNode opened;
  const Queue queue = opened.node.declare_queue("jobs").value();
  const Queue other = opened.node.declare_queue("other").value();
  ItemCodes codes;
  Consumer consumer(queue, [&](const Delivery&) {
    codes = {queue.wait_until_empty().error().code, consumer.drain().error().code,
             other.wait_until_empty().error().code};
  });
  queue.send("a").value();
  CHECK(consumer.drain());
  CHECK(codes == ItemCodes{errc::invalid_argument, errc::invalid_argument, errc::ok});
  std::atomic<errc> in_callback = errc::ok;
  queue.statistics_async([&](const auto&) { in_callback = queue.wait_until_empty().error().code; });
  CHECK(eventually([&] { return in_callback == errc::invalid_argument; }));
}

TEST_CASE("S113 the wait needs the right to look, and warns of a paused queue", "[api]") {
  const auto log = std::make_shared<RecordedLog>();
  Node node = Node::open_in_memory({.observer = log}).value();
  const Queue queue = node.declare_queue("jobs").value();
  const NodeAccess access(node);
  const auto wait_as = [&](const std::string& name, Rights rights) {
    return access.as(enrol_user(node, access, name, "jobs", rights)).open_queue("jobs")->wait_until_empty();
  };
  CHECK(wait_as("worker", Right::receive).error() == errc::permission_denied);
  CHECK(wait_as("viewer", Right::look));
  queue.pause().value();
  CHECK(queue.wait_until_empty());
  queue.send("a").value();
  CHECK(keeps_waiting(queue, "is paused"));
  CHECK(log->warnings().contains("is paused"));
}

TEST_CASE("S113 a coroutine handler cannot wait for its own queue either", "[api][asio]") {
  Node node = Node::open_in_memory().value();
  const Queue queue = node.declare_queue("jobs").value();
  const Queue other = node.declare_queue("other").value();
  ItemCodes codes;
  Consumer consumer(queue, [&](const Delivery&) -> boost::asio::awaitable<void> {
    co_await boost::asio::post(boost::asio::use_awaitable);
    codes.push_back(queue.wait_until_empty({.timeout = 1s}).error().code);
    codes.push_back(other.wait_until_empty().error().code);
  });
  queue.send("a").value();
  CHECK(consumer.drain());
  CHECK(codes == ItemCodes{errc::invalid_argument, errc::ok});
}

TEST_CASE("S113 the test kit drains a consumer of coroutines", "[api][asio]") {
  testkit::Simulation sim;
  Node node = testkit::open_node(sim).value();
  const Queue queue = node.declare_queue("jobs").value();
  Consumer consumer(queue, [](const Delivery&) -> boost::asio::awaitable<void> { co_return; });
  queue.send("a").value();
  CHECK(queue.wait_until_empty());
  queue.send("b", {.delay = 5s}).value();
  CHECK(consumer.drain().error().code == errc::ok);
  CHECK(consumer.statistics().handled == 2);
}

TEST_CASE("S113 a client waits through a restart of its server, and logs why", "[api]") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  const std::string address = "shm://" + directory.inside("socket");
  Node node = Node::open(options).value();
  std::optional<Server> server = Server::start(node, {address}).value();
  const auto log = std::make_shared<RecordedLog>();
  Client client = Client::connect({address}, {.observer = log}).value();
  const Queue queue = client.declare_queue("jobs").value();
  node.close().value();
  auto drained =
      std::async(std::launch::async, [&] { return queue.wait_until_empty({.timeout = wait_limit}); });
  while (!log->warnings().contains("waiting for queue \"jobs\" to be empty")) {
    if (drained.wait_for(10ms) == std::future_status::ready) FAIL(drained.get().error().text());
  }
  server.reset();
  node = Node::open(options).value();
  server.emplace(Server::start(node, {address}).value());
  CHECK(drained.get());
}

TEST_CASE("S113 a queue can be drained while the disk is full", "[api][disk]") {
  const TemporaryDirectory directory;
  Node node = Node::open({.data_dir = directory.path(), .max_disk_bytes = 3 << 20}).value();
  const Queue queue = node.declare_queue("jobs").value();
  const Queue filler = node.declare_queue("filler").value();
  queue.send("a").value();
  Error error;
  while (error == errc::ok) error = filler.send(std::string(50'000, 'x')).error();
  REQUIRE(error == errc::storage_full);
  CHECK(Consumer(queue, [](const Delivery&) {}).drain({.timeout = wait_limit}));
}

}  // namespace
}  // namespace peerq::test::draining
