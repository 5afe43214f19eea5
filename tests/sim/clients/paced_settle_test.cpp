// A client's or a session's nack of deep FIFO groups, which takes several entries (S44).

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Ten leased groups, of which two use up an entry.
struct DeepNack {
  static constexpr std::uint32_t depth = limits::followers_per_paced_entry / 2 + 1;

  explicit DeepNack(bool uses_client) {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    REQUIRE(cluster.leader());
    Node& node = cluster.node(0);
    REQUIRE(node.add_user("admin", {.administrator = true}));
    REQUIRE(node.create_queue("q", {.type = QueueType::fifo, .visibility_timeout = 1h}));
    cluster.scheduler().run_for(1s);
    leader = cluster.leader().value();
    if (uses_client) client = cluster.connect("admin", {0, 1, 2}).value();
    queue = (client ? client->open_queue("q") : cluster.node(leader).open_queue("q")).value();
    for (int group = 0; group < 10; ++group) {
      REQUIRE(queue->send_all(std::vector<Message>(depth, {"x", {.group_id = std::to_string(group)}})));
      heads.push_back(queue->receive({.max_messages = depth}).value().at(0));
    }
    nacking = client ? *queue : queue->in(cluster.node(leader).open_session().value().request(1));
    cluster.scheduler().run_for(100ms);
    start = applied();
  }

  std::uint64_t applied() const { return cluster.progress(leader, data_shard).applied.value; }
  /// Returns when the first entry is applied.
  void begin() {
    returned.reset();
    nacking->nack_async(heads, {.delay = 0ms}, [this](const Result<std::vector<Result<Returned>>>& results) {
      const auto is_first = [](const Result<Returned>& one) { return one && !one->already_returned; };
      returned = results ? std::ranges::count_if(*results, is_first) : -1;
    });
    run_until([this] { return applied() > start; });
  }
  void finish() {
    run_until([this] { return returned.has_value(); });
    CHECK(returned == 10);
  }
  void run_until(const std::function<bool()>& reached) {
    REQUIRE(cluster.scheduler().run_until(reached, cluster.scheduler().now() + 20s));
  }

  std::optional<std::ptrdiff_t> returned;
  testkit::SimCluster cluster{{.full_stack = true}};
  std::size_t leader = 0;
  std::optional<Client> client;
  std::optional<Queue> queue;
  std::optional<Queue> nacking;
  std::vector<Delivery> heads;
  std::uint64_t start = 0;
};

TEST_CASE("a nack of deep groups takes several entries (S44)") {
  const bool uses_client = GENERATE(true, false);
  CAPTURE(uses_client);
  DeepNack test(uses_client);
  test.begin();
  test.finish();
  CHECK(test.applied() - test.start == 5);
  CHECK(test.queue->statistics().value().in_flight == 0);
  test.cluster.scheduler().run_for(1s);
  CHECK(test.cluster.progress(2, data_shard).applied.value == test.applied());
}

TEST_CASE("other calls proceed during a session's nack, and a repeat gets the same reply (S18, S44)") {
  DeepNack test(false);
  test.begin();
  REQUIRE(test.queue->receive().value().size() == 1);
  CHECK(test.applied() - test.start < 5);
  test.finish();
  test.begin();
  test.finish();
  CHECK(test.queue->statistics().value().in_flight == 1);
}

TEST_CASE("a client's retry finishes a nack that a crash has interrupted (S18, S44)") {
  const bool all_crash = GENERATE(false, true);
  CAPTURE(all_crash);
  DeepNack test(true);
  test.begin();
  REQUIRE(test.applied() - test.start < 3);
  for (std::size_t peer = 0; peer < 3; ++peer) {
    if (all_crash || peer == test.leader) test.cluster.cut_power(peer);
  }
  for (std::size_t peer = 0; all_crash && peer < 3; ++peer) REQUIRE(test.cluster.start(peer));
  test.finish();
  CHECK(test.queue->statistics().value().in_flight == 0);
}

TEST_CASE("extending every lease of a large FIFO group takes one entry (S44, S54)") {
  constexpr std::uint32_t count = limits::followers_per_paced_entry + 1;
  const bool uses_client = GENERATE(false, true);
  DeepNack test(uses_client);
  REQUIRE(test.queue->send_all(std::vector<Message>(count, {"x", {.group_id = "large"}})));
  const std::vector<Delivery> leased = test.queue->receive({.max_messages = count}).value();
  REQUIRE(leased.size() == count);
  test.cluster.scheduler().run_for(100ms);
  const std::uint64_t before = test.applied();
  CHECK(all_succeeded(test.queue->extend(leased, 5min)));
  test.cluster.scheduler().run_for(100ms);
  CHECK(test.applied() == before + 1);
}

}  // namespace
}  // namespace peerq::test
