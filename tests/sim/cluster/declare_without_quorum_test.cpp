// A service declares its queues when it starts, which may be before the other peers are back (S48).

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("the first peer back after a full stop can declare an unchanged queue, and no other (S48)") {
  using namespace std::chrono_literals;
  const bool loses_power = GENERATE(false, true);
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  CAPTURE(loses_power, placement);
  const QueueDeclaration declaration{.max_receives = 3, .placement = placement};
  testkit::SimCluster cluster({.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.leader());
  REQUIRE(cluster.node(0).declare_queue("jobs", declaration));
  cluster.scheduler().run_for(15s);
  REQUIRE(cluster.node(0).open_queue("jobs").value().send("before"));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    if (loses_power) {
      cluster.cut_power(peer);
    } else {
      REQUIRE(cluster.close(peer));
    }
  }

  REQUIRE(cluster.start(0));
  const auto jobs = cluster.node(0).declare_queue("jobs", declaration);
  REQUIRE(jobs.error() == errc::ok);
  CHECK(std::ranges::any_of(cluster.observer(0).lines(LogLevel::warning), [](const std::string& line) {
    return line.starts_with("queue jobs: no leader has confirmed");
  }));
  CHECK(cluster.node(0).declare_queue("jobs", {.max_receives = 4}).error() == errc::no_quorum);
  CHECK(cluster.node(0).declare_queue("new").error() == errc::no_quorum);

  REQUIRE(cluster.start(1));
  cluster.scheduler().run_for(10s);
  CHECK(jobs->receive({.wait = 10s}).value().at(0).body() == "before");
}

TEST_CASE("a client of a peer without a quorum can declare an unchanged queue (S48)") {
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.leader());
  REQUIRE(cluster.node(0).add_user("ann", {.administrator = true}));
  REQUIRE(cluster.node(0).declare_queue("jobs"));
  cluster.scheduler().run_for(std::chrono::seconds(1));
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.close(peer));
  REQUIRE(cluster.start(0));
  Client client = cluster.connect("ann", {0}).value();
  const Error error = client.declare_queue("jobs").error();
  INFO(error.text());
  CHECK(error == errc::ok);
  CHECK_FALSE(client.declare_queue("jobs", {.max_receives = 4}));
}

TEST_CASE("a peer whose catalog is out of date declares a queue at the leader (S48)") {
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.leader());
  REQUIRE(cluster.node(0).declare_queue("jobs", {.max_receives = 3}));
  REQUIRE(cluster.close(0));
  REQUIRE(cluster.node(cluster.leader().value()).declare_queue("jobs", {.max_receives = 4}));
  REQUIRE(cluster.start(0));
  CHECK(cluster.node(0).declare_queue("jobs", {.max_receives = 3}).value().options().value().max_receives ==
        3);
}

}  // namespace peerq::test
