// What can be done to a machine of a simulated cluster.
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <set>

#include "api/node_state.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;

TEST_CASE("a simulated cluster reports a call that does not suit its options or the peer's state") {
  CHECK_THROWS_AS(testkit::SimCluster({.spread = true}), BadResult);
  testkit::SimCluster cluster;
  CHECK_THROWS_AS(cluster.set_rate(0, 1), BadResult);
  CHECK_THROWS_AS(cluster.node(0), BadResult);
  CHECK_THROWS_AS(cluster.progress(0, data_shard), BadResult);
  REQUIRE(cluster.start(0));
  CHECK(cluster.start(0).error() == errc::invalid_argument);
  CHECK(cluster.state(0, data_shard).error() == errc::invalid_argument);
  CHECK_THROWS_AS(cluster.lose_replica(0, {}), BadResult);
}

TEST_CASE("a paused peer does nothing, is replaced, and follows when it goes on") {
  testkit::SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  REQUIRE(cluster.node(first).create_queue("orders"));
  cluster.scheduler().run_for(1s);
  const LogIndex had = cluster.progress(first, data_shard).last;
  cluster.set_paused(first, true);
  const auto second = cluster.leader();
  REQUIRE(second);
  CHECK(*second != first);
  REQUIRE(cluster.node(*second).open_queue("orders").value().send("one"));
  cluster.scheduler().run_for(1s);
  CHECK(cluster.serves(first));  // it has not noticed
  CHECK(cluster.progress(first, data_shard).last == had);
  cluster.set_paused(first, false);
  cluster.scheduler().run_for(1s);
  CHECK_FALSE(cluster.serves(first));
  CHECK(cluster.progress(first, data_shard).applied == cluster.progress(*second, data_shard).applied);
}

TEST_CASE("the calendar of a machine is set, and a lease is as long as it was (S1)") {
  testkit::SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t leader = cluster.leader().value();
  const Queue queue = cluster.node(leader).create_queue("orders", {.visibility_timeout = 30s}).value();
  REQUIRE(queue.send("leased"));
  REQUIRE(queue.send("late", {.delay = 10min}));
  REQUIRE(queue.receive().value().size() == 1);
  for (std::size_t i = 0; i < cluster.size(); ++i) cluster.set_calendar(i, 1h);
  const auto got = queue.receive({.max_messages = 10, .wait = 5s}).value();
  REQUIRE(got.size() == 1);
  CHECK(got.front().body() == "late");
}

TEST_CASE("calls waiting on a lost machine fail, and the other peers continue") {
  testkit::SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  const Queue queue = cluster.node(first).create_queue("orders").value();
  cluster.scheduler().run_for(1s);
  errc answer = errc::ok;
  queue.receive_async({.wait = 1h}, [&](const auto& got) { answer = got ? errc::ok : got.error().code; });
  cluster.scheduler().run_for(1s);
  cluster.lose(first);
  cluster.scheduler().run_for(1s);
  CHECK(answer == errc::closed);
  const auto second = cluster.leader();
  REQUIRE(second);
  CHECK(cluster.node(*second).open_queue("orders").value().send("one"));
}

TEST_CASE("the store of a peer can be seen while its process lives") {
  testkit::SimCluster cluster;
  CHECK(cluster.store(0) == nullptr);
  REQUIRE(cluster.start(0));
  REQUIRE(cluster.store(0) != nullptr);
  CHECK(cluster.store(0)->identity().peer == PeerId(1));
  cluster.kill(0);
  CHECK(cluster.store(0) == nullptr);
}

TEST_CASE("peer messages and disk contents can be inspected after every event") {
  std::set<std::size_t> speakers;
  std::uint64_t looks = 0;
  testkit::SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  const Queue queue = cluster.node(first).create_queue("orders").value();
  cluster.scheduler().run_for(1s);
  const LogIndex before = cluster.disk(first).synced(data_shard);

  cluster.overhear([&speakers](std::size_t from, const port::PeerEnvelope&) { speakers.insert(from); });
  cluster.scheduler().look_after_steps([&looks] { ++looks; });
  const std::uint64_t steps = cluster.scheduler().steps();
  REQUIRE(queue.send("one"));
  CHECK(speakers.size() >= 2);
  CHECK(looks == cluster.scheduler().steps() - steps);
  CHECK(cluster.disk(first).synced(data_shard) > before);
}

TEST_CASE("the monotonic clocks of two machines differ in start and speed, and each waits by its own") {
  testkit::SimCluster cluster({.drift_thousandths = 10});
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const auto service = [&](std::size_t peer) { return detail::Access::state(cluster.node(peer))->service(); };
  const auto shows = [&](std::size_t peer) { return service(peer)->clock().steady(); };
  const SteadyTime first = shows(0);
  const SteadyTime second = shows(1);
  CHECK(first != second);
  std::atomic<std::uint32_t> nothing = 0;
  service(0)->executor().wait(nothing, 0, first + 10s);
  CHECK(shows(0) >= first + 10s);
  CHECK(shows(0) < first + 11s);
  CHECK(shows(1) - second != shows(0) - first);
  CHECK(shows(1) > second + 9s);
  CHECK(shows(1) < second + 11s);
}
