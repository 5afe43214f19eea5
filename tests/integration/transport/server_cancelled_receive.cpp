// A receive that is cancelled after the node has granted it messages whose bodies are only on disk.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <stop_token>
#include <thread>

#include "integration/support/awaited.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TEST_CASE("server: a cancelled receive of checkpointed messages is answered, and loses nothing") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  constexpr std::size_t count = 200;
  {
    auto node = Node::open(options).value();
    node.create_queue("orders").value().send_each(std::vector<Message>(count, {.body = "order"})).value();
    node.close().value();
  }
  auto node = Node::open(options).value();
  const auto server = Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  auto client = Client::connect(server.addresses()).value();
  const Queue queue = client.open_queue("orders").value();

  // The cancellation must arrive while the lease is being written, so the pause before it varies.
  for (std::size_t i = 0; i < count; ++i) {
    std::stop_source stop;
    const Awaited<std::vector<Delivery>> answered;
    queue.receive_async({.stop = stop.get_token()}, answered);
    std::this_thread::sleep_for(std::chrono::microseconds(i % 20 * 25));
    stop.request_stop();
    const auto result = answered.get();
    if (!result) REQUIRE(result.error() == errc::cancelled);
  }
  const QueueStatistics statistics = queue.statistics().value();
  CHECK(statistics.ready + statistics.in_flight == count);
}

}  // namespace
}  // namespace peerq::test
