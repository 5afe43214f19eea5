// Coalesced sends in a cluster (S120).
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/call/batches.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct BurstScene {
  BurstScene(const QueueOptions& options, bool is_at_leader) {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    leader = cluster.leader().value();
    follower = (leader + 1) % cluster.size();
    cluster.scheduler().run_for(1s);
    REQUIRE(cluster.node(leader).create_queue("orders", options));
    REQUIRE(cluster.node(leader).add_user("alice", {.administrator = true}));
    cluster.scheduler().run_for(1s);
    client = cluster.connect("alice", is_at_leader ? std::vector{leader, follower} : std::vector{follower})
                 .value();
    orders = client->open_queue("orders").value();
    send_burst(1, {.group_id = "g"});  // opens the session
    cluster.scheduler().run_for(1s);
  }

  void send_burst(int count, const SendOptions& options = {}) {
    node::SubmitBatch batch;
    for (int i = 0; i < count; ++i) {
      sent.push_back(std::to_string(1'000 + sent.size()));
      orders->send_async(sent.back(), options,
                         [this](const Result<Sent>& result) { codes.push_back(result.error().code); });
    }
    batch.end();
  }

  std::vector<std::string> drain() {
    std::vector<std::string> stored;
    for (;;) {
      const auto deliveries = orders->receive({.max_messages = 1'000, .wait = 1s}).value();
      if (deliveries.empty()) return stored;
      for (const Delivery& delivery : deliveries) stored.emplace_back(delivery.body());
      REQUIRE(orders->erase(deliveries));
    }
  }

  std::vector<std::string> sent;
  std::vector<errc> codes;
  testkit::SimCluster cluster{{.full_stack = true, .spread = true}};
  std::size_t leader = 0;
  std::size_t follower = 0;
  std::optional<Client> client;
  std::optional<Queue> orders;
};

TEST_CASE("S120 coalesced sends are stored once and in order when the leader dies") {
  const bool is_at_leader = GENERATE(false, true);
  const bool is_spread = GENERATE(false, true);
  CAPTURE(is_at_leader, is_spread);
  QueueOptions options;
  options.type = is_spread ? QueueType::standard : QueueType::fifo;
  options.placement = is_spread ? QueuePlacement::spread : QueuePlacement::shared;
  options.partitions = is_spread ? 4 : 1;
  BurstScene scene(options, is_at_leader);
  for (int burst = 0; burst < 20; ++burst) {
    if (burst == 15) scene.cluster.kill(scene.leader);
    scene.send_burst(20, {.group_id = is_spread ? "" : "g"});
    scene.cluster.scheduler().run_for(300us);
  }
  scene.cluster.scheduler().run_for(10s);
  CHECK(scene.codes == std::vector(scene.sent.size(), errc::ok));
  std::vector<std::string> stored = scene.drain();
  if (is_spread) std::ranges::sort(stored);
  CHECK(stored == scene.sent);
}

TEST_CASE("S120 a follower lets no coalesced send reach a queue that has begun to block") {
  QueueOptions options{.placement = QueuePlacement::shared};
  BurstScene scene(options, false);
  options.max_messages = 4;
  options.overflow = Overflow::block;
  REQUIRE(scene.cluster.node(scene.leader).update_queue("orders", options));
  scene.cluster.scheduler().run_for(1s);
  scene.send_burst(20, {.group_id = "g"});
  scene.cluster.scheduler().run_for(1s);
  CHECK(scene.codes == std::vector(4, errc::ok));
  CHECK(scene.drain() == scene.sent);
}

TEST_CASE("S120 a burst of sends is divided among parts that share a limit on deliveries (S84)") {
  QueueOptions options = GENERATE(QueueOptions{.max_in_flight = 8},
                                  QueueOptions{.rate = {.per_second_thousandths = 8'000, .burst = 8}});
  options.placement = QueuePlacement::spread;
  options.partitions = 4;
  BurstScene scene(options, true);
  std::set<QueueId> parts;
  const auto note_part = [&parts](const Result<Sent>& sent) { parts.insert(sent.value().id.incarnation); };
  node::SubmitBatch batch;
  for (int i = 0; i < 16; ++i) scene.orders->send_async("x", {}, note_part);
  batch.end();
  scene.cluster.scheduler().run_for(1s);
  CHECK(parts.size() > 1);
}

TEST_CASE("S120 after a queue was spread, a message that it refuses fails alone") {
  BurstScene scene({.placement = QueuePlacement::shared}, true);
  REQUIRE(scene.cluster.node(scene.leader).spread_queue("orders", {.shards = 2}));
  scene.cluster.scheduler().run_for(5s);
  node::SubmitBatch batch;
  for (const char* id : {"", "id", ""}) {
    scene.orders->send_async("x", {.group_id = "g", .deduplication_id = id},
                             [&](const Result<Sent>& result) { scene.codes.push_back(result.error().code); });
  }
  batch.end();
  scene.cluster.scheduler().run_for(1s);
  CHECK(std::ranges::count(scene.codes, errc::cross_shard) == 1);
  CHECK(scene.drain().size() == 3);
}

}  // namespace
}  // namespace peerq::test
