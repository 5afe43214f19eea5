// What a cluster writes while its consumers wait, and why its reads are current all the same.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "sim/spread/three_parts.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct IdleParts : ThreeParts {
  /// Of all stores of all peers.
  std::uint64_t commits() const {
    std::uint64_t sum = 0;
    for (std::size_t each = 0; each < cluster.size(); ++each) {
      sum += cluster.disk(each).facts().commits;
      for (const port::ReplicaName replica : cluster.replicas(each))
        sum += cluster.replica_disk(each, replica)->facts().commits;
    }
    return sum;
  }
};

TEST_CASE("S119 waiting consumers cause no write, on any kind of queue and by any route") {
  IdleParts test;
  REQUIRE(test.node().create_queue("one-part", spread_over(1)));
  REQUIRE(test.node().create_queue("shared"));
  REQUIRE(test.node().create_queue("fifo", {.type = QueueType::fifo}));
  REQUIRE(test.node().create_queue("interval", {.durability = Durability::interval}));
  REQUIRE(test.node().create_queue("memory", {.durability = Durability::memory}));
  const Queue paused = test.node().create_queue("paused", spread_over(3)).value();
  REQUIRE(paused.pause());
  REQUIRE(paused.send("held"));
  Client client = test.connect();
  REQUIRE(client.open_queue("q").value().send("opens the client's session", {.delay = 10min}));
  Node& follower = test.cluster.node((test.peer + 1) % 3);
  test.run_for(5s);

  const std::uint64_t before = test.commits();
  int handled = 0;
  std::vector<Consumer> consumers;
  for (const char* name : {"q", "one-part", "shared", "fifo", "interval", "memory", "paused"}) {
    for (auto& queue : {test.node().open_queue(name), follower.open_queue(name), client.open_queue(name)})
      consumers.emplace_back(queue.value(), [&handled](const Delivery&) { ++handled; });
  }
  test.run_for(65s);
  CHECK(test.commits() == before);
  REQUIRE(follower.open_queue("q").value().send("job"));
  test.run_for(100ms);
  CHECK(handled == 1);
}

TEST_CASE("S119 polling an idle shard causes no write") {
  IdleParts test;
  const Queue queue = test.node().create_queue("polled", spread_over(GENERATE(1U, 3U))).value();
  test.run_for(5s);
  const std::uint64_t before = test.commits();
  CHECK(queue.receive().value().empty());
  test.run_for(5s);
  CHECK(queue.statistics().value().ready == 0);
  CHECK(test.commits() == before);
}

TEST_CASE("R32: the replaced leader of an idle shard serves no read, whatever old answers it gets") {
  IdleParts test;
  std::vector<Queue> at_peer;
  for (std::size_t peer = 0; peer < 3; ++peer)
    at_peer.push_back(test.cluster.node(peer).open_queue("q").value());
  const ShardSummary shard = test.node().cluster_status().value().shards.at(0);
  const std::size_t former = shard.leader - 1;
  std::optional<port::StatusReport> old_answer;
  bool is_replaying = false;
  test.cluster.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& message) {
    if (to != former || message.shard.value != shard.id) return;
    const auto* report = std::get_if<port::StatusReport>(&message.what);
    if (!old_answer && report != nullptr && report->round != 0) old_answer = *report;
    if (is_replaying) message.what = *old_answer;
  }});
  test.run_for(4s);
  REQUIRE(at_peer[former].statistics());
  REQUIRE(old_answer.has_value());
  test.run_for(4s);

  is_replaying = true;
  for (std::size_t peer = 0; peer < 3; ++peer) {
    if (peer != former) test.cluster.cut(former, peer);
  }
  send_all(at_peer[(former + 1) % 3], one_per_group(30));
  const auto read = node::make_query(node::ReadStats{});
  read->queue = detail::Access::handle(at_peer[former])->id;
  read->shard = ShardId(shard.id);
  node::Service& service = detail::Access::state(test.cluster.node(former))->core();
  read->deadline = service.clock().steady() + 100ms;
  service.call(read);
  CHECK(read->error == errc::timeout);  // a peer that knew of its replacement would report `no_quorum`
}

TEST_CASE("R32: a read of an idle shard takes an entry if the followers return no round") {
  IdleParts test;
  const Queue queue = test.node().open_queue("q").value();
  test.cluster.set_links({.alter = [&](std::size_t /*to*/, port::PeerEnvelope& message) {
    auto* report = std::get_if<port::StatusReport>(&message.what);
    if (report == nullptr) return;
    report->round = 0;
  }});
  test.run_for(5s);
  const std::uint64_t before = test.commits();
  const auto began = test.cluster.scheduler().now();
  CHECK(queue.statistics());
  CHECK(test.cluster.scheduler().now() - began < 1s);
  CHECK(test.commits() > before);
}

}  // namespace
}  // namespace peerq::test
