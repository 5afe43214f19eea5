// A receive that its client has repeated may still reach the leader by its first route.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <stop_token>
#include <string>
#include <vector>

#include "harness/sim/one_peer.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// A cluster with an empty queue, and the results of the receives that wait for it.
struct LateCopyScene {
  using Results = std::vector<std::string>;

  LateCopyScene() {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    first = cluster.leader().value();
    REQUIRE(cluster.node(first).create_queue("orders"));
    REQUIRE(cluster.node(first).add_user("alice", {.administrator = true}));
    cluster.scheduler().run_for(1s);
  }

  /// Counts from the first leader.
  std::size_t peer(std::size_t offset) const { return (first + offset) % cluster.size(); }
  Queue orders_at(std::size_t offset) { return cluster.node(peer(offset)).open_queue("orders").value(); }

  void wait(const std::string& name, const Queue& orders, ReceiveOptions options) {
    options.wait = 1h;
    orders.receive_async(options, [this, name](const Result<std::vector<Delivery>>& got) {
      results.push_back(name + ": " + std::string(got ? got->at(0).body() : name_of(got.error().code)));
    });
    cluster.scheduler().run_for(1s);
  }

  void send(const std::string& body) {
    REQUIRE(orders_at(1).send(body));
    cluster.scheduler().run_for(1s);
  }

  Results results;
  testkit::SimCluster cluster{{.full_stack = true}};
  std::size_t first = 0;
};

TEST_CASE("S22 a receive that a deposed leader forwards late does not displace its repeat") {
  const bool is_paused = GENERATE(false, true);
  const bool copy_ends = GENERATE(false, true);
  CAPTURE(is_paused, copy_ends);
  LateCopyScene scene;
  scene.wait("copy", scene.orders_at(0), {.attempt_id = "once"});
  if (is_paused) {
    scene.cluster.set_paused(scene.first, true);
  } else {
    cut_off(scene.cluster, scene.first);
  }
  scene.cluster.scheduler().run_for(3s);
  scene.wait("repeat", scene.orders_at(1), {.attempt_id = "once"});
  scene.wait("other", scene.orders_at(1), {});
  if (is_paused) scene.cluster.set_paused(scene.first, false);
  scene.cluster.heal();
  scene.cluster.scheduler().run_for(10s);
  REQUIRE(scene.results == LateCopyScene::Results{});

  if (copy_ends) {
    REQUIRE(scene.cluster.close(scene.first));
    scene.cluster.scheduler().run_for(1s);
  }
  scene.send("a");
  scene.send("b");
  CHECK(scene.results ==
        LateCopyScene::Results{copy_ends ? "copy: closed" : "copy: a", "repeat: a", "other: b"});
}

TEST_CASE("S21 a cancelled repeat leaves no earlier copy waiting, but outlives a cancelled copy") {
  LateCopyScene scene;
  std::stop_source copy;
  std::stop_source repeat;
  scene.wait("copy", scene.orders_at(1), {.attempt_id = "once", .stop = copy.get_token()});
  scene.wait("other", scene.orders_at(0), {});
  scene.wait("repeat", scene.orders_at(0), {.attempt_id = "once", .stop = repeat.get_token()});
  const bool cancels_repeat = GENERATE(false, true);
  std::stop_source& cancelled = cancels_repeat ? repeat : copy;
  cancelled.request_stop();
  scene.cluster.scheduler().run_for(1s);
  scene.send("a");
  if (cancels_repeat) {
    CHECK(scene.results == LateCopyScene::Results{"repeat: cancelled", "copy: cancelled", "other: a"});
  } else {
    CHECK(scene.results == LateCopyScene::Results{"copy: cancelled", "repeat: a"});
  }
}

// The leader gets both over one connection, and takes the copy for the repeat.
TEST_CASE("S22 a client repeats a receive that a late copy through the same follower has displaced") {
  LateCopyScene scene;
  Client client = scene.cluster.connect("alice", {scene.peer(1), scene.peer(2)}).value();
  scene.cluster.scheduler().run_for(100ms);
  const Queue orders = client.open_queue("orders").value();
  scene.cluster.set_paused(scene.peer(1), true);
  orders.receive_async({.wait = 1h, .attempt_id = "once"},
                       [&scene](const Result<std::vector<Delivery>>& got) {
                         scene.results.emplace_back(name_of(got.error().code));
                       });
  scene.cluster.scheduler().run_for(10ms);
  scene.cluster.kill(scene.peer(1));
  scene.cluster.scheduler().run_for(500ms);
  Client late = scene.cluster.connect("alice", {scene.peer(2)}).value();
  scene.wait("copy", late.open_queue("orders").value(), {.attempt_id = "once"});
  REQUIRE(scene.orders_at(0).send("a"));
  scene.cluster.scheduler().run_for(1s);
  CHECK(scene.results == LateCopyScene::Results{"copy: cancelled", "ok"});
}

}  // namespace
}  // namespace peerq::test
