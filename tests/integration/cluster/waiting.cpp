// Stopping an open, and the calls that wait for a server or a quorum.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <stop_token>
#include <string>

#include "adapters/storage/directory_lock.hpp"
#include "api/calls.hpp"
#include "integration/support/clustered.hpp"
#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/server.hpp"
#include "support/eventually.hpp"
#include "support/net/fault_proxy.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::test {
namespace {

/// Returns the error of a call that is stopped shortly after it has begun.
Error error_when_stopped(const std::function<Error(const std::stop_token&)>& call) {
  std::stop_source source;
  const auto stopper = soon([&source] { source.request_stop(); }, 100ms);
  return call(source.get_token());
}

template <class Service>
Error error_of_stopped_open(NodeOptions options) {
  return error_when_stopped([&options](const std::stop_token& stop) {
    options.stop = stop;
    return Service::open(options).error();
  });
}

bool logs_wait_to(const RecordedLog& log, const std::string& goal) {
  return eventually([&] { return log.count(LogLevel::warning, "waiting to " + goal) != 0; });
}

}  // namespace

TEST_CASE("S116: a stop ends the wait for other peers, and the directories can then form a cluster") {
  Clustered cluster(3, 2, "tcp");
  for (std::size_t peer = 0; peer < 3; ++peer) {
    NodeOptions options = cluster.options(peer);
    options.cluster->forming_timeout = 1h;
    CHECK(error_of_stopped_open<Node>(options) == errc::cancelled);
  }
  cluster.open();
  REQUIRE(cluster.node(0).add_peer(cluster.address(2)));
  CHECK(cluster.open(2));
}

TEST_CASE("S116: a peer logs whom it is waiting for") {
  const Clustered cluster(2, 2, "inproc");
  const auto log = std::make_shared<RecordedLog>();
  std::stop_source source;
  NodeOptions options = cluster.options(0);
  options.observer = log;
  options.stop = source.get_token();
  options.cluster->on_waiting = [&](const Readiness&) {
    if (log->count(LogLevel::info, "still waiting for " + cluster.address(1)) != 0) source.request_stop();
  };
  CHECK(Node::open(options).error() == errc::cancelled);
}

TEST_CASE("S116: a stop ends the wait for a directory whose host does not answer") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.path(), .call_timeout = 1h, .shared = true};
  REQUIRE(Node::open(options).value().close());
  auto lock = storage::DirectoryLock::take(directory.path(), storage::Sharing::client).value();
  CHECK(error_of_stopped_open<Client>(options) == errc::cancelled);
  CHECK(error_of_stopped_open<Node>(options) == errc::cancelled);
  std::stop_source source;
  source.request_stop();
  CHECK(storage::DirectoryLock::take(directory.path(), storage::Sharing::node, source.get_token()).error() ==
        errc::cancelled);
  lock.reset();
  CHECK(Client::open(options));
}

TEST_CASE("S116: a stop after the open has no effect, and one before it creates nothing") {
  const TemporaryDirectory directory;
  std::stop_source source;
  NodeOptions options{.data_dir = directory.inside("data"), .shared = true, .stop = source.get_token()};
  auto node = Node::open(options).value();
  auto client = Client::open(options).value();
  source.request_stop();
  REQUIRE(node.declare_queue_when_ready("jobs").value().send("one"));
  REQUIRE(node.close());
  CHECK(next_body(client.open_queue("jobs").value()) == "one");  // the client has become the host
  CHECK(node.declare_queue_when_ready("jobs").error() == errc::closed);

  options.data_dir = directory.inside("other");
  CHECK(Node::open(options).error() == errc::cancelled);
  CHECK(Client::open(options).error() == errc::cancelled);
  CHECK(!std::filesystem::exists(options.data_dir));
}

TEST_CASE("S116: connect_when_ready waits for a server, but not with a wrong login or option") {
  OpenedNode opened;
  const std::string key = opened.directory.inside("key");
  REQUIRE(opened.node.add_user("ann", {.keys = {create_login_key(key).value()}}));
  const std::string address = "tcp://127.0.0.1:" + free_port();
  const std::string down = "shm://" + opened.directory.inside("down");
  const auto log = std::make_shared<RecordedLog>();
  auto client = std::async(std::launch::async, [&] {
    return Client::connect_when_ready({address, down},
                                      {.credentials = {.user = "ann", .key_file = key}, .observer = log});
  });
  CHECK(logs_wait_to(*log, "connect to " + address));
  const auto server = Server::start(opened.node, {address}).value();
  CHECK(client.get());
  CHECK(log->count(LogLevel::info, "has now succeeded") == 1);

  const ClientOptions unknown{.credentials = {.user = "bob", .key_file = key}};
  CHECK(Client::connect_when_ready({address}, unknown).error() == errc::auth_failed);
  CHECK(Client::connect_when_ready({address, down}, unknown).error() == errc::auth_failed);
  CHECK(Client::connect_when_ready({"tcp://127.0.0.1:70000", down}).error() == errc::invalid_argument);
  CHECK(Client::connect_when_ready({}).error() == errc::invalid_argument);
  CHECK(Client::connect_when_ready({down}, {.connect_timeout = 0ms}).error() == errc::invalid_argument);
  CHECK(error_when_stopped([&](const auto& stop) {
          return Client::connect_when_ready({down}, {}, stop).error();
        }) == errc::cancelled);
}

TEST_CASE("S116: a stop ends an attempt that a frozen server does not answer") {
  const TemporaryDirectory directory;
  const auto node = Node::open({.data_dir = directory.path()}).value();
  const auto server = Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  FaultProxy proxy(server.addresses().front());
  auto client = Client::connect({proxy.address()}).value();
  const Topic topic = client.declare_topic("orders").value();
  proxy.become(FaultProxy::Network::black_hole);
  CHECK(error_when_stopped([&](const auto& stop) {
          return Client::connect_when_ready({proxy.address()}, {}, stop).error();
        }) == errc::cancelled);
  CHECK(error_when_stopped([&](const auto& stop) {
          return client.declare_queue_when_ready("jobs", {}, stop).error();
        }) == errc::cancelled);
  CHECK(error_when_stopped([&](const auto& stop) {
          return client.declare_topic_when_ready("news", {}, stop).error();
        }) == errc::cancelled);
  CHECK(error_when_stopped([&](const auto& stop) {
          return topic.subscribe_when_ready("mail", {}, stop).error();
        }) == errc::cancelled);
  CHECK(error_when_stopped([&](const auto& stop) {
          return peerq::detail::find_queue(*peerq::detail::Access::state(client), "jobs", 1h, false, stop)
              .error();
        }) == errc::cancelled);
  CHECK(client.close());
}

TEST_CASE("S116: declarations wait for a quorum, but not with a wrong option") {
  OpenedCluster cluster(2, 2, "inproc");
  REQUIRE(cluster.node(0).declare_topic_when_ready("orders"));
  cluster.close(0);
  const auto log = std::make_shared<RecordedLog>();
  NodeOptions options = cluster.options(0);
  options.observer = log;
  options.call_timeout = 100ms;
  REQUIRE(cluster.open(0, options));
  Node& node = cluster.node(0);
  const Topic topic = node.declare_topic_when_ready("orders").value();
  cluster.abandon(1);

  CHECK(node.declare_queue_when_ready("a b").error() == errc::invalid_name);
  CHECK(node.declare_queue_when_ready("jobs", {.delay = -1ms}).error() == errc::invalid_argument);
  CHECK(node.declare_topic_when_ready("news", {.partitions = 0}).error() == errc::invalid_argument);
  CHECK(topic.subscribe_when_ready("mail", {.queue = {.delay = -1ms}}).error() == errc::invalid_argument);

  const std::stop_source source;
  const std::stop_token stop = GENERATE(false, true) ? source.get_token() : std::stop_token();
  auto jobs = std::async(std::launch::async, [&] { return node.declare_queue_when_ready("jobs", {}, stop); });
  auto news = std::async(std::launch::async, [&] { return node.declare_topic_when_ready("news", {}, stop); });
  auto mail = std::async(std::launch::async, [&] { return topic.subscribe_when_ready("mail", {}, stop); });
  for (const char* goal : {"declare queue jobs", "declare topic news", "subscribe queue mail"})
    CHECK(logs_wait_to(*log, goal));
  CHECK(cluster.open(1));
  CHECK(jobs.get());
  CHECK(news.get());
  CHECK(mail.get());
  CHECK(cluster.node(1).open_topic("orders").value().publish("paid").value().queues == 1);
}

}  // namespace peerq::test
