// Which calls succeed, and which fail by their deadline, while one shard or the root has no majority.

#include <cstddef>
#include <cstdint>
#include <stop_token>
#include <string>
#include <vector>

#include "sim/spread/dead_shard.hpp"

namespace peerq::test {

TEST_CASE("a target shard without a majority does not delay the dead letters for other shards (S41)",
          "[heavy]") {
  DeadShard rig;
  const Queue stuck = rig.node(0).create_queue("stuck", {.dead_letter_queue = "hit"}).value();
  const Queue moving = rig.node(0).create_queue("moving", {.dead_letter_queue = "healthy"}).value();
  const Queue healthy = rig.queue("healthy");
  const auto reject_one = [](const Queue& queue) {
    REQUIRE(queue.send("bad"));
    REQUIRE(queue.reject(queue.receive().value().at(0).receipt()));
  };
  rig.kill_majority();
  REQUIRE(rig.poll_until([&] { return healthy.statistics().has_value(); }));
  reject_one(stuck);
  for (std::uint64_t moved = 1; moved <= 20; ++moved) {
    reject_one(moving);
    rig.run_for(200ms);
    REQUIRE(healthy.statistics().value().ready == moved);
  }

  REQUIRE(rig.start(rig.voter));
  const Queue hit = rig.queue("hit");
  CHECK(rig.poll_until([&] {
    const auto statistics = hit.statistics();
    return statistics && statistics->ready == rig.ids.size() + 1;
  }));
}

TEST_CASE("a receive in a session needs every part of its queue, and others skip a dead part (S18, S84)",
          "[heavy]") {
  DeadShard rig;
  const Queue wide = rig.node(0).create_queue("wide", spread_over(3)).value();
  REQUIRE(parts_among(send_all(wide, one_per_group(30))) == 3);
  const Session session = rig.node(0).open_session().value();
  rig.kill_majority();
  rig.run_for(10s);
  CHECK(wide.receive({.request = session.request(1)}).error() == errc::no_quorum);
  CHECK(wide.receive().value().size() == 1);

  REQUIRE(rig.start(rig.voter));
  REQUIRE(rig.poll_until([&] { return wide.statistics().has_value(); }));
  CHECK(wide.receive({.request = session.request(1)}).value().size() == 1);
}

TEST_CASE("a session's first call on a spread shard ends at its deadline while the root has no leader (S48)",
          "[heavy]") {
  DeadShard rig;
  const SessionId id = rig.node(0).open_session().value().id();
  const std::size_t leader = rig.shard_leader(2);
  const Queue hit = rig.queue_at(leader, "hit");
  rig.kill(0);
  rig.kill(1);
  rig.run_for(2s);
  REQUIRE(hit.send("without a session"));

  std::stop_source stop;
  const Outcomes outcomes;
  hit.receive_async({.request = {id, 1}, .stop = stop.get_token(), .timeout = 500ms}, outcomes);
  rig.run_for(400ms);
  REQUIRE(outcomes.codes().empty());
  SECTION("deadline") {
    rig.run_for(150ms);
    CHECK(outcomes.codes() == std::vector{errc::no_quorum});
  }
  SECTION("cancellation") {
    stop.request_stop();
    rig.run_for(10ms);
    CHECK(outcomes.codes() == std::vector{errc::cancelled});
  }

  REQUIRE(rig.start(0));
  REQUIRE(rig.leader());
  CHECK(hit.receive({.request = {id, 1}}).value().size() == 1);
}

TEST_CASE("a repeated receive from several spread queues returns the same messages (S18, S27)", "[heavy]") {
  SimRig rig({.full_stack = true, .spread = true});
  Node& node = rig.leading();
  std::vector<WeightedQueue> queues;
  for (const char* name : {"first", "second"}) {
    queues.push_back({node.create_queue(name, spread_over(6)).value(), 1});
    send_all(queues.back().queue, one_per_group(60));
  }
  const Session session = node.open_session().value();
  for (std::uint64_t number = 1; number <= 12; ++number) {
    const auto first = node.receive_from(queues, {.request = session.request(number)}).value();
    const auto again = node.receive_from(queues, {.request = session.request(number)});
    INFO(again.error().text());
    REQUIRE(again);
    REQUIRE(again->size() == 1);
    CHECK(again->front().id() == first.at(0).id());
  }
}

}  // namespace peerq::test
