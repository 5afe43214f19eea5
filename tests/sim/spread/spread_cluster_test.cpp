// Spread queues in a simulated cluster: their first use, schedules, and what the status shows.

#include <algorithm>
#include <chrono>
#include <set>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Three initial members, and a fourth peer that may be added.
const testkit::SimClusterOptions with_spare_peer{
    .peers = 4, .founders = 3, .full_stack = true, .spread = true};

TEST_CASE("the first use of spread shards does not wait for a silent member (S84)") {
  SimRig rig(SimRig::stopped, with_spare_peer);
  constexpr std::size_t silent = 2;
  rig.drop_messages([&](std::size_t from, std::size_t, const auto&) { return from == silent; });
  rig.start_all();
  REQUIRE(rig.leader());
  const std::size_t asked = GENERATE(0U, 1U);  // the leader, and a peer that forwards
  CHECK(rig.node(asked).create_queue("jobs", spread_over(1)).error() == errc::ok);
}

TEST_CASE("after ten minutes a cluster rebuilds a lost peer's replicas and retires an unused shard (S84)",
          "[heavy]") {
  SimRig rig(with_spare_peer);
  const Queue queue = rig.create("jobs", spread_over(3));
  rig.create("unused", spread_over(1));
  send_all(queue, one_per_group(30));
  rig.add_and_join(3, {.votes = false, .holds_shards = true});
  rig.run_for(30s);
  REQUIRE(rig.leading().delete_queue("unused"));
  rig.lose(3);

  rig.run_for(9min);
  const ClusterStatus waiting = rig.status();
  CHECK(replicas_on(waiting, 4) == 3);
  CHECK(waiting.shards.size() == 4);

  rig.run_for(2min);
  const ClusterStatus repaired = rig.status();
  CHECK(repaired.is_settled());
  CHECK(repaired.shards.size() == 3);
  for (std::uint64_t peer = 1; peer <= 4; ++peer) CHECK(replicas_on(repaired, peer) == (peer == 4 ? 0 : 3));
  CHECK(drain_bodies(queue).size() == 30);
}

TEST_CASE("a move to a full disk is abandoned and retried after five minutes (S84)", "[heavy]") {
  SimRig rig(with_spare_peer);
  send_all(rig.create("jobs", spread_over(2)), one_per_group(20));
  rig.overhear([&](std::size_t from, const port::PeerEnvelope& word) {
    testkit::SimDisk* const disk = rig.replica_disk(from, {word.shard, word.sender});
    if (from == 3 && disk != nullptr) disk->set_full(true);
  });
  rig.add_and_join(3, {.votes = false, .holds_shards = true});
  const auto replicas_after = [&](std::chrono::seconds time) {
    rig.run_for(time);
    return replicas_on(rig.status(), 4);
  };
  CHECK(replicas_after(20s) == 1);
  rig.overhear({});
  CHECK(replicas_after(40s) == 0);
  CHECK(replicas_after(4min) == 0);
  CHECK(replicas_after(1min) == 1);
  CHECK(rig.status().is_settled());
}

TEST_CASE("batch items for a part without a leader report the cause of their failure (S80)") {
  SimRig rig(with_spare_peer);
  const Queue queue = rig.create("jobs", spread_over(2, {.visibility_timeout = 1h}));
  const Session session = rig.leading().open_session().value();
  send_all(queue, one_per_group(10));
  std::vector<Delivery> held;
  while (held.size() < 10) held.push_back(queue.receive().value().at(0));
  rig.drop_messages_of(ShardId(rig.status().shards.at(0).id));
  rig.run_for(20s);

  const auto check_failure = [](const auto& results) {
    const auto failed = std::ranges::find_if(results, [](const auto& result) { return !result; });
    REQUIRE(failed != results.end());
    CAPTURE(failed->error().detail);
    CHECK(failed->error() == errc::outcome_unknown);
    CHECK(failed->error().detail.starts_with("this part of the batch failed with no_quorum"));
  };
  check_failure(queue.in(session.request(1)).send_each(one_per_group(10)).value());
  check_failure(queue.in(session.request(2)).erase(held).value());
}

TEST_CASE("schedules fire once in each part of a queue, also after a peer has failed (S79, S84)") {
  SimRig rig(with_spare_peer);
  const Queue queue = rig.node(0).create_queue("jobs", spread_over(3)).value();
  std::multiset<std::string> expected;
  for (const Message& message : one_per_group(9)) {
    expected.insert(message.body);
    REQUIRE(
        queue.put_schedule("report" + message.body,
                           {.specification = "every 20s", .body = message.body, .message = message.options}));
  }
  CHECK(queue.receive().value().empty());
  for (const bool has_failure : {false, true}) {
    if (has_failure) rig.kill(1);
    rig.run_for(23s);
    std::multiset<std::string> bodies;
    std::vector<MessageId> ids;
    for (auto got = queue.receive().value(); !got.empty(); got = queue.receive().value()) {
      bodies.emplace(got[0].body());
      ids.push_back(got[0].id());
      REQUIRE(queue.erase(got[0].receipt()));
    }
    CHECK(bodies == expected);
    CHECK(parts_among(ids) == 3);
  }
}

TEST_CASE("the cluster's status shows the load of a shard while it lasts") {
  SimRig rig(with_spare_peer);
  const Queue queue = rig.create("jobs", spread_over(1));
  const auto load = [&] { return rig.status().shards.at(0).operations_per_second; };
  for (int round = 0; round < 12; ++round) {
    send_all(queue, one_per_group(50));
    rig.run_for(500ms);
  }
  CHECK(load() >= 70);
  CHECK(load() <= 130);
  rig.run_for(10s);
  CHECK(load() == 0);
}

TEST_CASE("the cluster's status shows a move from its start to its end (S84)") {
  SimRig rig(with_spare_peer);
  rig.create("jobs", spread_over(2));
  rig.add_and_join(3, {.votes = false, .holds_shards = true});
  ClusterStatus status;
  const auto status_comes_to = [&](const auto& condition) {
    return rig.poll_until([&] {
      status = rig.status();
      return condition();
    });
  };
  REQUIRE(status_comes_to([&] { return std::ranges::any_of(status.shards, &ShardSummary::is_moving); }));
  CHECK_FALSE(status.is_settled());
  const auto replicas = std::ranges::find_if(status.shards, &ShardSummary::is_moving)->replicas;
  REQUIRE(replicas.size() == 4);
  CHECK(std::ranges::count(replicas, ReplicaStage::leaving, &ReplicaSummary::stage) == 1);
  CHECK(replicas.back().stage == ReplicaStage::joining);
  CHECK(replicas.back().peer == 4);

  REQUIRE(status_comes_to([&] { return status.is_settled(); }));
  CHECK(replicas_on(status, 4) > 0);
  for (const ShardSummary& shard : status.shards) CHECK(shard.replicas.size() == 3);
}

}  // namespace
}  // namespace peerq::test
