// The wait for an empty queue never ends early, whatever happens to the parts of the queue (S113).
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>
#include <vector>

#include "sim/spread/outage_cluster.hpp"
#include "sim/spread/spreading_cluster.hpp"
#include "sim/spread/three_parts.hpp"

namespace peerq::test::drain_in_cluster {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S113 a job that passes to a part that was already read is not missed") {
  OutageCluster sim(3);
  std::vector<std::string> group_led_by(3);
  const auto shards = sim.admin().cluster_status().value().shards;
  for (std::size_t part = 0; part < 3; ++part)
    group_led_by.at(shards.at(part).leader - 1) = sim.groups.at(part);
  const Queue waiting = sim.wide();
  const Queue worker = sim.cluster.node(2).open_queue("wide").value();
  worker.send("first", {.group_id = group_led_by[1]}).value();
  const Delivery first = worker.receive({.wait = 5s}).value().at(0);
  waiting.statistics().value();

  // Peer 0 reads its own part at once, and that of peer 1 after the job has gone from there to its own.
  sim.cluster.cut(0, 1);
  auto& scheduler = sim.cluster.scheduler();
  scheduler.after(20ms, [&] { worker.send_async("follow-up", {.group_id = group_led_by[0]}, {}); });
  scheduler.after(70ms, [&] { worker.erase_async(first, {}); });
  scheduler.after(120ms, [&] { sim.cluster.heal(); });
  SECTION("one reading misses it") {
    const QueueStatistics seen = waiting.statistics().value();
    CHECK(seen.ready + seen.in_flight == 0);
  }
  SECTION("the wait does not") { CHECK(waiting.wait_until_empty({.timeout = 1s}).error() == errc::timeout); }
}

TEST_CASE("S113 a leader that is cut off does not confirm that a queue is empty") {
  SpreadingCluster sim({.placement = QueuePlacement::shared});
  const std::size_t leader = sim.cluster.leader().value();
  Client client = sim.cluster.connect("admin", {leader}).value();
  const Queue queue = GENERATE(false, true) ? client.open_queue("q").value() : sim.queue();
  cut_off(sim.cluster, leader);
  CHECK(queue.statistics().value().ready == 0);
  std::stop_source stop;
  auto& scheduler = sim.cluster.scheduler();
  const SteadyTime began = scheduler.now();
  scheduler.after(30ms, [&] { stop.request_stop(); });
  CHECK(queue.wait_until_empty({.stop = stop.get_token()}).error() == errc::cancelled);
  CHECK(scheduler.now() - began < 40ms);
  scheduler.after(2s, [&] { sim.cluster.heal(); });
  CHECK(queue.wait_until_empty({.timeout = 10s}));
  CHECK(scheduler.now() - began > 2s);
}

TEST_CASE("S113 the wait writes nothing until the work ends, and then returns promptly") {
  ThreeParts sim;
  const Queue queue = sim.node().open_queue("q").value();
  queue.send("a").value();
  const Delivery job = queue.receive({.wait = 5s}).value().at(0);
  sim.run_for(1s);
  const auto before = sim.logs();
  CHECK(queue.wait_until_empty({.timeout = 2s}).error() == errc::timeout);
  CHECK(sim.logs() == before);
  sim.cluster.scheduler().after(2s, [&] { queue.erase_async(job, {}); });
  CHECK(queue.wait_until_empty({.timeout = 2150ms}));
}

TEST_CASE("S113 a drain through a client survives a failover") {
  ThreeParts sim;
  Client client = sim.connect();
  const Queue queue = client.open_queue("q").value();
  for (int i = 0; i < 6; ++i) queue.send("x", {.delay = 500ms * i, .group_id = std::to_string(i)}).value();
  Consumer consumer(queue, [](const Delivery&) {});
  sim.cluster.scheduler().after(700ms, [&] { sim.cluster.kill(sim.peer); });
  CHECK(consumer.drain({.timeout = 10s}));
  CHECK(consumer.statistics().handled == 6);
}

TEST_CASE("S113 a part that does not answer is awaited, also with allow_partial") {
  OutageCluster sim;
  const Queue queue = sim.wide().allow_partial().within(500ms);
  sim.choose_victims();
  sim.unplug_victims();
  CHECK(queue.wait_until_empty({.timeout = 4s}).error() == errc::timeout);
  sim.cluster.scheduler().after(1s, [&] { sim.cluster.heal(); });
  CHECK(queue.wait_until_empty({.timeout = 20s}));
}

TEST_CASE("S113 a chain of jobs is drained while its queue is spread") {
  SpreadingCluster sim({.type = QueueType::fifo, .placement = QueuePlacement::shared});
  Client client = sim.connect();
  const Queue queue = client.open_queue("q").value();
  queue.send("x", {.group_id = "0"}).value();
  REQUIRE(sim.node().spread_queue("q", {.deduplicate_by_group = true}));
  std::uint64_t sent = 1;
  int left_after_handover = 5;
  Consumer consumer(queue, [&](const Delivery&) {
    if (sim.stage_at(0) >= SpreadStage::forwarding && left_after_handover-- == 0) return;
    queue.send("x", {.group_id = std::to_string(sent++)}).value();
  });
  CHECK(consumer.drain({.timeout = 60s}));
  CHECK(left_after_handover == -1);
  CHECK(consumer.statistics().handled == sent);
}

TEST_CASE("S113 a group that is parked during a handover is reported with its messages in both parts") {
  SpreadingCluster sim({.type = QueueType::fifo,
                        .max_receives = 1,
                        .poison = Poison::park_group,
                        .placement = QueuePlacement::shared});
  const Queue queue = sim.queue();
  queue.send("old", {.group_id = "g"}).value();
  sim.spread(SpreadStage::forwarding, {.deduplicate_by_group = true});
  queue.send("new", {.group_id = "g"}).value();
  queue.receive({.wait = 5s}).value().at(0).nack().value();
  CHECK(queue.wait_until_empty({.timeout = 5s}).value().parked == 2);
}

TEST_CASE("S113 on a single node, the wait follows a send that is still being written") {
  testkit::Simulation sim;
  Node node = testkit::open_node(sim).value();
  const Queue queue = node.declare_queue("q").value();
  queue.send_async("a", SendOptions(), {});
  CHECK(queue.wait_until_empty({.timeout = 1s}).error() == errc::timeout);
}

}  // namespace
}  // namespace peerq::test::drain_in_cluster
