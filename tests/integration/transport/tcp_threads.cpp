// The work of a TCP transport's thread: it delivers frames in bursts, and never waits for the disk.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "integration/support/burst_trace.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/tcp.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TracedConnection traced_tcp() { return {make_tcp_transport({.first_byte_time = {}}), "tcp://127.0.0.1:0"}; }

/// Holds the next log commit, as a slow disk would.
struct CommitHolder final : Observer {
  void counter(std::string_view name, std::uint64_t) noexcept override {
    if (name == "log.commits" && holds_next.exchange(false)) released.wait();
  }

  std::atomic<bool> holds_next{false};
  std::promise<void> release;
  const std::future<void> released = release.get_future();
};

TEST_CASE("tcp threads: frames that are sent together arrive as one burst") {
  TracedConnection traced = traced_tcp();
  REQUIRE(traced.send_all({"a", "b", "c"}));
  CHECK(traced.trace.becomes("[abc]"));
  CHECK(traced.send_all({}));
  CHECK(traced.send_all({"d", ""}).error() == errc::invalid_argument);
  REQUIRE(traced.send_all({"e"}));
  CHECK(traced.trace.becomes("[abc][e]"));
  traced.sender->close();
  CHECK(traced.send_all({"f"}).error() == errc::closed);
  CHECK(traced.trace.becomes("[abc][e]."));
}

TEST_CASE("tcp threads: a burst ends when its handler pauses or cancels the connection") {
  TracedConnection traced = traced_tcp();
  REQUIRE(traced.send_all({"a", "p", "b", "x", "c"}));
  REQUIRE(traced.trace.becomes("[ap]"));
  traced.trace.resume();
  CHECK(traced.trace.becomes("[ap][bx]."));
}

TEST_CASE("tcp threads: the server goes on while a commit waits for the disk") {
  const TemporaryDirectory directory;
  const auto holder = std::make_shared<CommitHolder>();
  auto node = Node::open({.data_dir = directory.inside("data"), .observer = holder}).value();
  auto server = Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  auto client = Client::connect(server.addresses()).value();
  const Queue durable = client.create_queue("durable").value();
  const Queue in_memory = client.create_queue("memory", {.durability = Durability::memory}).value();
  REQUIRE(durable.send("opens the session"));

  holder->holds_next = true;
  auto sent = std::async(std::launch::async, [&] { return durable.send("held").has_value(); });
  CHECK(eventually([&] { return !holder->holds_next; }));
  CHECK(in_memory.send("meanwhile"));
  CHECK(Client::connect(server.addresses()));
  CHECK(sent.wait_for(std::chrono::seconds(0)) == std::future_status::timeout);
  holder->release.set_value();
  CHECK(sent.get());
}

}  // namespace
}  // namespace peerq::test
