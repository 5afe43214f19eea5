// A leader whose disk is full or stalled, in virtual time. It transfers leadership so that the cluster can
// use the other peers' disks.
#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

struct Leading {
  Leading() {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    first = cluster.leader().value();
    REQUIRE(cluster.node(first).create_queue("orders"));
    cluster.scheduler().run_for(1s);
  }
  Queue queue(std::size_t peer) { return cluster.node(peer).open_queue("orders").value(); }
  /// Triggers a write, so that the leader detects the condition of its disk.
  void send() {
    queue(first).send_async("one", {}, [](const Result<Sent>&) {});
  }

  SimCluster cluster;
  std::size_t first = 0;
};

}  // namespace

TEST_CASE("a leader with a full disk transfers leadership to a peer with free space (S54)") {
  Leading stage;
  stage.cluster.disk(stage.first).set_full(true);
  stage.send();
  stage.cluster.scheduler().run_for(2s);
  const auto second = stage.cluster.leader();
  REQUIRE(second);
  CHECK(*second != stage.first);
  CHECK(stage.queue(*second).send("two"));
}

TEST_CASE("a leader with space refuses sends at once while a majority has none (S54)") {
  Leading stage;
  const Queue queue = stage.queue(stage.first);
  const auto fill = [&](std::size_t follower, bool is_full) {
    stage.cluster.disk((stage.first + follower) % 3).set_full(is_full);
    if (is_full) stage.send();
    stage.cluster.scheduler().run_for(2s);
  };
  fill(1, true);
  CHECK(queue.send("a majority has space"));
  fill(2, true);
  CHECK(queue.send("no majority", {.timeout = 1s}).error() == errc::storage_full);
  fill(1, false);
  CHECK(stage.queue(stage.cluster.leader().value()).send("a majority again"));
}

TEST_CASE("the leader keeps leading when every disk is full (S54)") {
  Leading stage;
  for (std::size_t i = 0; i < 3; ++i) stage.cluster.disk(i).set_full(true);
  stage.send();
  stage.cluster.scheduler().run_for(5s);
  CHECK(stage.cluster.serves(stage.first));
  for (std::size_t i = 0; i < 3; ++i) stage.cluster.disk(i).set_full(false);
  stage.cluster.scheduler().run_for(1s);
  CHECK(stage.queue(stage.cluster.leader().value()).send("two"));
}

TEST_CASE("a leader with a stalled disk is replaced by another peer") {
  Leading stage;
  auto& scheduler = stage.cluster.scheduler();
  stage.cluster.disk(stage.first).set_log_sync({10s, 10s});
  bool has_ended = false;
  std::size_t serving = stage.first;
  scheduler.after(6s, [&] {
    for (std::size_t i = 0; i < 3; ++i) serving = stage.cluster.serves(i) ? i : serving;
    has_ended = true;
  });
  stage.send();
  scheduler.run_for(7s);
  CHECK(has_ended);
  CHECK(serving != stage.first);
  stage.cluster.disk(stage.first).set_log_sync({100us, 1ms});
}
