// What can be done to a machine of a simulated cluster.
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <set>

#include "harness/sim/rig.hpp"

namespace peerq::test {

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
  SimRig rig;
  rig.prepare("orders");
  const LogIndex had = rig.progress(rig.first, data_shard).last;
  rig.set_paused(rig.first, true);
  const std::size_t second = rig.await_leader();
  CHECK(second != rig.first);
  REQUIRE(rig.queue_at(second, "orders").send("one"));
  rig.run_for(1s);
  CHECK(rig.serves(rig.first));  // it has not noticed
  CHECK(rig.progress(rig.first, data_shard).last == had);
  rig.set_paused(rig.first, false);
  rig.run_for(1s);
  CHECK_FALSE(rig.serves(rig.first));
  CHECK(rig.progress(rig.first, data_shard).applied == rig.progress(second, data_shard).applied);
}

TEST_CASE("the calendar of a machine is set, and a lease is as long as it was (S1)") {
  SimRig rig;
  const Queue queue = rig.create("orders", {.visibility_timeout = 30s});
  REQUIRE(queue.send("leased"));
  REQUIRE(queue.send("late", {.delay = 10min}));
  REQUIRE(queue.receive().value().size() == 1);
  for (std::size_t i = 0; i < rig.size(); ++i) rig.set_calendar(i, 1h);
  const auto got = queue.receive({.max_messages = 10, .wait = 5s}).value();
  REQUIRE(got.size() == 1);
  CHECK(got.front().body() == "late");
}

TEST_CASE("calls waiting on a lost machine fail, and the other peers continue") {
  SimRig rig;
  const Queue queue = rig.prepare("orders");
  errc answer = errc::ok;
  queue.receive_async({.wait = 1h}, [&](const auto& got) { answer = got ? errc::ok : got.error().code; });
  rig.run_for(1s);
  rig.lose(rig.first);
  rig.run_for(1s);
  CHECK(answer == errc::closed);
  const std::size_t second = rig.await_leader();
  CHECK(rig.queue_at(second, "orders").send("one"));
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
  SimRig rig;
  const Queue queue = rig.prepare("orders");
  const LogIndex before = rig.disk(rig.first).synced(data_shard);

  rig.overhear([&speakers](std::size_t from, const port::PeerEnvelope&) { speakers.insert(from); });
  rig.scheduler().look_after_steps([&looks] { ++looks; });
  const std::uint64_t steps = rig.scheduler().steps();
  REQUIRE(queue.send("one"));
  CHECK(speakers.size() >= 2);
  CHECK(looks == rig.scheduler().steps() - steps);
  CHECK(rig.disk(rig.first).synced(data_shard) > before);
}

TEST_CASE("the monotonic clocks of two machines differ in start and speed, and each waits by its own") {
  SimRig rig({.drift_thousandths = 10});
  const auto shows = [&](std::size_t peer) { return rig.service(peer)->clock().steady(); };
  const SteadyTime first = shows(0);
  const SteadyTime second = shows(1);
  CHECK(first != second);
  std::atomic<std::uint32_t> nothing = 0;
  rig.service(0)->executor().wait(nothing, 0, first + 10s);
  CHECK(shows(0) >= first + 10s);
  CHECK(shows(0) < first + 11s);
  CHECK(shows(1) - second != shows(0) - first);
  CHECK(shows(1) > second + 9s);
  CHECK(shows(1) < second + 11s);
}

}  // namespace peerq::test
