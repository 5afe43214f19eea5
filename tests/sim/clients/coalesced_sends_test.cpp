// Coalesced sends in a cluster (S120).
#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "call/batches.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

struct BurstSender : SimRig {
  BurstSender(const QueueOptions& options, bool is_at_leader)
      : SimRig({.full_stack = true, .spread = true}),
        orders(client_queue(prepare("orders", options).name(),
                            is_at_leader ? std::vector{first, follower} : std::vector{follower})) {
    send_burst(1, {.group_id = "g"});  // opens the session
    run_for(1s);
  }

  void send_burst(int count, const SendOptions& options = {}) {
    node::SubmitBatch batch;
    for (int i = 0; i < count; ++i)
      orders.send_async(sent.emplace_back(std::to_string(1'000 + sent.size())), options, outcomes);
    batch.end();
  }

  Bodies sent;
  Outcomes outcomes;
  Queue orders;
};

TEST_CASE("S120 coalesced sends are stored once and in order when the leader dies") {
  const bool is_at_leader = GENERATE(false, true);
  const bool is_spread = GENERATE(false, true);
  CAPTURE(is_at_leader, is_spread);
  BurstSender rig(
      is_spread ? spread_over(4) : QueueOptions{.type = QueueType::fifo, .placement = QueuePlacement::shared},
      is_at_leader);
  for (int burst = 0; burst < 20; ++burst) {
    if (burst == 15) rig.kill(rig.first);
    rig.send_burst(20, {.group_id = is_spread ? "" : "g"});
    rig.run_for(300us);
  }
  rig.run_for(10s);
  CHECK(rig.outcomes.codes() == std::vector(rig.sent.size(), errc::ok));
  std::vector<std::string> stored = drain_bodies(rig.orders, 1s);
  if (is_spread) std::ranges::sort(stored);
  CHECK(stored == rig.sent);
}

TEST_CASE("S120 a follower lets no coalesced send reach a queue that has begun to block") {
  QueueOptions options{.placement = QueuePlacement::shared};
  BurstSender rig(options, false);
  options.max_messages = 4;
  options.overflow = Overflow::block;
  REQUIRE(rig.node(rig.first).update_queue("orders", options));
  rig.run_for(1s);
  rig.send_burst(20, {.group_id = "g"});
  rig.run_for(1s);
  CHECK(rig.outcomes.codes() == std::vector(4, errc::ok));
  CHECK(drain_bodies(rig.orders, 1s) == rig.sent);
}

TEST_CASE("S120 a burst of sends is divided among parts that share a limit on deliveries (S84)") {
  const QueueOptions options = GENERATE(QueueOptions{.max_in_flight = 8},
                                        QueueOptions{.rate = {.per_second_thousandths = 8'000, .burst = 8}});
  BurstSender rig(spread_over(4, options), true);
  std::set<QueueId> parts;
  const auto note_part = [&parts](const Result<Sent>& sent) { parts.insert(sent.value().id.incarnation); };
  node::SubmitBatch batch;
  for (int i = 0; i < 16; ++i) rig.orders.send_async("x", {}, note_part);
  batch.end();
  rig.run_for(1s);
  CHECK(parts.size() > 1);
}

TEST_CASE("S120 after a queue was spread, a message that it refuses fails alone") {
  BurstSender rig({.placement = QueuePlacement::shared}, true);
  REQUIRE(rig.node(rig.first).spread_queue("orders", {.shards = 2}));
  rig.run_for(5s);
  node::SubmitBatch batch;
  for (const char* id : {"", "id", ""})
    rig.orders.send_async("x", {.group_id = "g", .deduplication_id = id}, rig.outcomes);
  batch.end();
  rig.run_for(1s);
  CHECK(std::ranges::count(rig.outcomes.codes(), errc::cross_shard) == 1);
  CHECK(drain_bodies(rig.orders, 1s).size() == 3);
}

}  // namespace
}  // namespace peerq::test
