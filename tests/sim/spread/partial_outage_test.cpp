// Which calls succeed, and which fail by their deadline, while one shard or the root has no majority.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "sim/spread/dead_shard.hpp"

namespace peerq::test {

using namespace std::chrono_literals;

TEST_CASE("a target shard without a majority does not delay the dead letters for other shards (S41)",
          "[heavy]") {
  DeadShard test;
  const Queue stuck = test.admin().create_queue("stuck", {.dead_letter_queue = "hit"}).value();
  const Queue moving = test.admin().create_queue("moving", {.dead_letter_queue = "healthy"}).value();
  const Queue healthy = test.queue("healthy");
  const auto reject_one = [](const Queue& queue) {
    REQUIRE(queue.send("bad"));
    REQUIRE(queue.reject(queue.receive().value().at(0).receipt()));
  };
  test.kill_majority();
  REQUIRE(test.soon([&] { return healthy.statistics().has_value(); }));
  reject_one(stuck);
  for (std::uint64_t moved = 1; moved <= 20; ++moved) {
    reject_one(moving);
    test.cluster.scheduler().run_for(200ms);
    REQUIRE(healthy.statistics().value().ready == moved);
  }

  REQUIRE(test.cluster.start(test.voter));
  const Queue hit = test.queue("hit");
  CHECK(test.soon([&] {
    const auto statistics = hit.statistics();
    return statistics && statistics->ready == test.ids.size() + 1;
  }));
}

TEST_CASE("a receive in a session needs every part of its queue, and others skip a dead part (S18, S84)",
          "[heavy]") {
  DeadShard test;
  const Queue wide = test.admin().create_queue("wide", spread_over(3)).value();
  REQUIRE(parts_among(send_all(wide, one_per_group(30))) == 3);
  const Session session = test.admin().open_session().value();
  test.kill_majority();
  test.cluster.scheduler().run_for(10s);
  CHECK(wide.receive({.request = session.request(1)}).error() == errc::no_quorum);
  CHECK(wide.receive().value().size() == 1);

  REQUIRE(test.cluster.start(test.voter));
  REQUIRE(test.soon([&] { return wide.statistics().has_value(); }));
  CHECK(wide.receive({.request = session.request(1)}).value().size() == 1);
}

TEST_CASE("a session's first call on a spread shard ends at its deadline while the root has no leader (S48)",
          "[heavy]") {
  DeadShard test;
  const SessionId id = test.admin().open_session().value().id();
  const std::size_t leader = test.status().shards.at(2).leader - 1;
  const Queue hit = test.cluster.node(leader).open_queue("hit").value();
  testkit::SimScheduler& scheduler = test.cluster.scheduler();
  test.cluster.kill(0);
  test.cluster.kill(1);
  scheduler.run_for(2s);
  REQUIRE(hit.send("without a session"));

  std::stop_source stop;
  ReceiveOptions options;
  options.request = {id, 1};
  options.stop = stop.get_token();
  options.timeout = 500ms;
  std::optional<errc> result;
  hit.receive_async(options,
                    [&result](const Result<std::vector<Delivery>>& got) { result = got.error().code; });
  scheduler.run_for(400ms);
  REQUIRE_FALSE(result);
  SECTION("deadline") {
    scheduler.run_for(150ms);
    CHECK(result == errc::no_quorum);
  }
  SECTION("cancellation") {
    stop.request_stop();
    scheduler.run_for(10ms);
    CHECK(result == errc::cancelled);
  }

  REQUIRE(test.cluster.start(0));
  REQUIRE(test.cluster.leader());
  CHECK(hit.receive({.request = {id, 1}}).value().size() == 1);
}

TEST_CASE("a repeated receive from several spread queues returns the same messages (S18, S27)", "[heavy]") {
  testkit::SimCluster cluster({.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  Node& node = cluster.node(cluster.leader().value());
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
