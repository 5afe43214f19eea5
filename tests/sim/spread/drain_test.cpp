// The wait for an empty queue never ends early, whatever happens to the parts of the queue (S113).
#include <string>
#include <vector>

#include "peerq/consumer.hpp"
#include "sim/node_rig.hpp"
#include "sim/spread/outage_cluster.hpp"
#include "sim/spread/spreading_cluster.hpp"
#include "sim/spread/three_parts.hpp"

namespace peerq::test::drain_in_cluster {

TEST_CASE("S113 a job that passes to a part that was already read is not missed") {
  OutageCluster rig(3);
  std::vector<std::string> group_led_by(3);
  const auto shards = rig.status().shards;
  for (std::size_t part = 0; part < 3; ++part)
    group_led_by.at(shards.at(part).leader - 1) = rig.groups.at(part);
  const Queue waiting = rig.queue_at(0, "wide");
  const Queue worker = rig.queue_at(2, "wide");
  worker.send("first", {.group_id = group_led_by[1]}).value();
  const Delivery first = worker.receive({.wait = 5s}).value().at(0);
  waiting.statistics().value();

  // Peer 0 reads its own part at once, and that of peer 1 after the job has gone from there to its own.
  rig.cut(0, 1);
  rig.after(20ms, [&] { worker.send_async("follow-up", {.group_id = group_led_by[0]}, {}); });
  rig.after(70ms, [&] { worker.erase_async(first, {}); });
  rig.after(120ms, [&] { rig.heal(); });
  SECTION("one reading misses it") {
    const QueueStatistics seen = waiting.statistics().value();
    CHECK(seen.ready + seen.in_flight == 0);
  }
  SECTION("the wait does not") { CHECK(waiting.wait_until_empty({.timeout = 1s}).error() == errc::timeout); }
}

TEST_CASE("S113 a leader that is cut off does not confirm that a queue is empty") {
  SpreadingCluster rig({.placement = QueuePlacement::shared});
  const Queue queue = GENERATE(false, true) ? rig.client_queue("q", {rig.first}) : rig.queue("q");
  rig.isolate(rig.first);
  CHECK(queue.statistics().value().ready == 0);
  std::stop_source stop;
  const SteadyTime began = rig.now();
  rig.after(30ms, [&] { stop.request_stop(); });
  CHECK(queue.wait_until_empty({.stop = stop.get_token()}).error() == errc::cancelled);
  CHECK(rig.now() - began < 40ms);
  rig.after(2s, [&] { rig.heal(); });
  CHECK(queue.wait_until_empty({.timeout = 10s}));
  CHECK(rig.now() - began > 2s);
}

TEST_CASE("S113 the wait writes nothing until the work ends, and then returns promptly") {
  ThreeParts rig;
  const Queue queue = rig.queue("q");
  queue.send("a").value();
  const Delivery job = queue.receive({.wait = 5s}).value().at(0);
  rig.run_for(1s);
  const auto before = rig.logs();
  CHECK(queue.wait_until_empty({.timeout = 2s}).error() == errc::timeout);
  CHECK(rig.logs() == before);
  rig.after(2s, [&] { queue.erase_async(job, {}); });
  CHECK(queue.wait_until_empty({.timeout = 2150ms}));
}

TEST_CASE("S113 a drain through a client survives a failover") {
  ThreeParts rig;
  const Queue queue = rig.client_queue("q");
  for (int i = 0; i < 6; ++i) queue.send("x", {.delay = 500ms * i, .group_id = std::to_string(i)}).value();
  Consumer consumer(queue, [](const Delivery&) {});
  rig.after(700ms, [&] { rig.kill(rig.first); });
  CHECK(consumer.drain({.timeout = 10s}));
  CHECK(consumer.statistics().handled == 6);
}

TEST_CASE("S113 a part that does not answer is awaited, also with allow_partial") {
  OutageCluster rig;
  const Queue queue = rig.queue_at(0, "wide").allow_partial().within(500ms);
  rig.choose_victims();
  rig.unplug_victims();
  CHECK(queue.wait_until_empty({.timeout = 4s}).error() == errc::timeout);
  rig.after(1s, [&] { rig.heal(); });
  CHECK(queue.wait_until_empty({.timeout = 20s}));
}

TEST_CASE("S113 a chain of jobs is drained while its queue is spread") {
  SpreadingCluster rig({.type = QueueType::fifo, .placement = QueuePlacement::shared});
  const Queue queue = rig.client_queue("q");
  queue.send("x", {.group_id = "0"}).value();
  REQUIRE(rig.leading().spread_queue("q", {.deduplicate_by_group = true}));
  std::uint64_t sent = 1;
  int left_after_handover = 5;
  Consumer consumer(queue, [&](const Delivery&) {
    if (stage_at(rig, 0) >= SpreadStage::forwarding && left_after_handover-- == 0) return;
    queue.send("x", {.group_id = std::to_string(sent++)}).value();
  });
  CHECK(consumer.drain({.timeout = 60s}));
  CHECK(left_after_handover == -1);
  CHECK(consumer.statistics().handled == sent);
}

TEST_CASE("S113 a group that is parked during a handover is reported with its messages in both parts") {
  SpreadingCluster rig({.type = QueueType::fifo,
                        .max_receives = 1,
                        .poison = Poison::park_group,
                        .placement = QueuePlacement::shared});
  const Queue queue = rig.queue("q");
  queue.send("old", {.group_id = "g"}).value();
  rig.spread(SpreadStage::forwarding, {.deduplicate_by_group = true});
  queue.send("new", {.group_id = "g"}).value();
  queue.receive({.wait = 5s}).value().at(0).nack().value();
  CHECK(queue.wait_until_empty({.timeout = 5s}).value().parked == 2);
}

TEST_CASE("S113 on a single node, the wait follows a send that is still being written") {
  NodeRig rig;
  const Queue queue = rig.node->declare_queue("q").value();
  queue.send_async("a", SendOptions(), {});
  CHECK(queue.wait_until_empty({.timeout = 1s}).error() == errc::timeout);
}

}  // namespace peerq::test::drain_in_cluster
