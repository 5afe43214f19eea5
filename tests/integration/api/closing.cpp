// What a stop and a close promise: they are bounded, store what was accepted, and leave no thread behind.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>

#include "integration/support/clustered.hpp"
#include "integration/support/interposed.hpp"
#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "support/eventually.hpp"
#include "support/latch.hpp"

namespace peerq::test {
namespace {

/// A new directory, opened as a "node", or by a client that is its "host", a "guest" or "remote".
struct ServiceToClose {
  explicit ServiceToClose(const std::string& way) {
    if (way == "guest") host = Client::open(options).value();
    if (way == "remote") {
      node = Node::open(options).value();
      server = Server::start(*node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
      service.emplace(Client::connect(server->addresses(), {.call_timeout = 1h}).value());
    } else if (way == "node") {
      service.emplace(Node::open(options).value());
    } else {
      service.emplace(Client::open(options).value());
    }
  }

  void close() {
    CHECK(service->close(wait_limit).error() == Error());
    if (server) server->close();
    if (node) CHECK(node->close(wait_limit));
    if (host) CHECK(host->close(wait_limit));
  }

  TemporaryDirectory directory;
  NodeOptions options{.data_dir = directory.inside("data")};
  std::optional<Node> node;
  std::optional<Server> server;
  std::optional<Client> host;
  std::optional<Reached> service;
};

TEST_CASE("close stores the sends that were started before it (S93)", "[api]") {
  constexpr unsigned sends = 2'000;
  const std::string way = GENERATE("node", "host", "guest", "remote");
  INFO(way);
  std::atomic<unsigned> stored = 0;
  ServiceToClose opened(way);
  const Queue queue = opened.service->create_queue("jobs").value();
  for (unsigned i = 0; i < sends; ++i)
    queue.send_async("job", {}, [&](const Result<Sent>& sent) { stored += sent ? 1 : 0; });
  opened.close();
  CHECK(stored == sends);
  Node reopened = Node::open(opened.options).value();
  CHECK(reopened.open_queue("jobs").value().statistics().value().ready == sends);
}

TEST_CASE("a destructor completes the sends and deletes that were started before it (S56)", "[api]") {
  constexpr unsigned sends = 200;
  const std::string way = GENERATE("node", "host", "guest", "remote");
  INFO(way);
  const FaultsUntilEnd end;
  std::atomic<unsigned> stored = 0;
  ServiceToClose opened(way);
  const Queue queue = opened.service->create_queue("jobs").value();
  REQUIRE(queue.send("old"));
  const Delivery old = queue.receive().value().at(0);
  faults().sync_delay = 10ms;
  for (unsigned i = 0; i < sends; ++i)
    queue.send_async("job", {}, [&](const Result<Sent>& sent) { stored += sent ? 1 : 0; });
  queue.erase_async(old, {});
  opened.service.reset();
  faults().sync_delay = 0ms;
  if (opened.server) opened.server->close();
  opened.node.reset();
  opened.host.reset();
  Node reopened = Node::open(opened.options).value();
  const QueueStatistics counts = reopened.open_queue("jobs").value().statistics().value();
  REQUIRE(counts.ready == sends);
  CHECK(counts.in_flight == 0);
  CHECK(eventually([&] { return stored == sends; }));
}

TEST_CASE("a destructor gives up on a send that cannot end, and says so (S56)", "[api]") {
  const TemporaryDirectory directory;
  const auto log = std::make_shared<RecordedLog>();
  std::promise<Error> answer;
  {
    Node node = Node::open({.data_dir = directory.inside("data"), .observer = log}).value();
    const Queue queue = node.create_queue("jobs", {.max_messages = 1, .overflow = Overflow::block}).value();
    REQUIRE(queue.send("first"));
    queue.send_async("second", {.timeout = 1h},
                     [&](const Result<Sent>& sent) { answer.set_value(sent.error()); });
  }
  CHECK(answer.get_future().get() == errc::closed);
  CHECK(log->count(LogLevel::warning, "given up on 1 asynchronous") == 1);
}

TEST_CASE("no thread is left after a successful close (S93)", "[api][consumer]") {
  const std::string way = GENERATE("node", "host", "guest", "remote");
  INFO(way);
  const FaultsUntilEnd end;
  faults().watches_threads = true;
  ServiceToClose opened(way);
  const Queue queue = opened.service->create_queue("jobs", {.visibility_timeout = 100ms}).value();
  REQUIRE(queue.send("job"));
  // The loss of the lease starts one more thread.
  const Consumer consumer(queue, {.concurrency = 2, .extend = false},
                          [](const Delivery&, const std::stop_token& stop) { return await_stop(stop); });
  REQUIRE(eventually([&] { return consumer.statistics().handled != 0; }));
  opened.close();
  CHECK(faults().watched_threads == 0);
}

TEST_CASE("no thread is left after all peers have closed (S93)", "[api]") {
  const FaultsUntilEnd end;
  faults().watches_threads = true;
  OpenedCluster cluster(3, 0, "tcp");
  REQUIRE(cluster.node(cluster.follower()).create_queue("jobs").value().send("job"));
  for (std::size_t peer = 0; peer < 3; ++peer) CHECK(cluster.node(peer).close(wait_limit));
  CHECK(faults().watched_threads == 0);
}

TEST_CASE("close does not succeed while a handler still occupies a thread (S93)", "[api][consumer]") {
  OpenedNode opened;
  const Queue queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  Latch began(1);
  Latch may_finish(1);
  const Consumer consumer(queue, [&](const Delivery&) {
    began.count_down();
    may_finish.wait();
  });
  began.wait();
  CHECK(opened.node.close(1s).error() == errc::timeout);
  may_finish.count_down();
}

TEST_CASE("a consumer's destructor destroys the handler and returns while a sync hangs (S93)",
          "[api][consumer]") {
  OpenedNode opened;
  const FaultsUntilEnd end;
  const Queue queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  const auto capture = std::make_shared<int>();
  {
    const Consumer consumer(queue, [capture](const Delivery&) {
      std::this_thread::sleep_for(50ms);  // the log becomes idle, so this thread commits the delete
      faults().syncs_hang = true;
    });
    REQUIRE(eventually([] { return faults().hanging_syncs != 0; }));
  }
  CHECK(faults().syncs_hang);
  CHECK(capture.use_count() == 1);
  faults().syncs_hang = false;
  CHECK(opened.node.close(wait_limit));
}

TEST_CASE("stop and close do not wait for the call timeout when the server is gone (S93)",
          "[api][consumer]") {
  ServiceToClose opened("remote");
  const Queue queue = opened.service->create_queue("jobs", {.visibility_timeout = 1h}).value();
  REQUIRE(queue.send("job"));
  Latch server_gone(1);
  Consumer consumer(queue, [&](const Delivery&) {
    opened.server->close();
    server_gone.count_down();
  });
  server_gone.wait();
  const auto took = time_of([&] {
    consumer.stop(2s);
    CHECK(opened.service->close(1h));
  });
  CHECK(took < limits::timeout_default);  // the simulation checks the exact limit
  CHECK(opened.node->open_queue("jobs").value().statistics().value().in_flight == 1);
}

}  // namespace
}  // namespace peerq::test
