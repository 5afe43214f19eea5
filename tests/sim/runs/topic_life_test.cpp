// Topics and unique messages in virtual time: a few of the runs that soak_sim and soak_model make by the
// thousand, and a rolling upgrade.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>

#include "harness/model/topic_model.hpp"
#include "harness/sim/topics/topic_life.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

ClusterFacts run_topic_life(std::uint64_t seed) {
  TopicLife life(seed, 3);
  life.run(8);
  life.prove();
  INFO("seed " << seed << ": " << fmt::format("{}", fmt::join(life.violations(), "\n")));
  CHECK(life.violations().empty());
  return life.facts();
}

TEST_CASE("topics and unique messages keep their guarantees through faults (S96, S99, S100)") {
  ClusterFacts sum;
  for (std::uint64_t seed = 1; seed <= 3; ++seed) sum.add(run_topic_life(seed));
  for (const Sometimes situation :
       {Sometimes::publish_repeated, Sometimes::publish_refused_by_subscriber, Sometimes::holder_kept,
        Sometimes::holder_replaced, Sometimes::holder_listed}) {
    INFO(name_of(situation));
    CHECK(sum.met.at(static_cast<std::size_t>(situation)) > 0);
  }
}

TEST_CASE("the same seed gives the same run with topics") { CHECK(run_topic_life(4) == run_topic_life(4)); }

TEST_CASE("the topics of a node that crashes agree with their model (S99-S101)") {
  const model::TopicModelResult result = model::run_topic_model(1, 1'000);
  if (!result.difference.empty()) FAIL(result.difference);
  CHECK(result.refused > 0);
  CHECK(result.interrupted > 0);
}

TEST_CASE("a subscription that only an outdated catalog has is refused without a quorum (S100)") {
  const bool is_remote = GENERATE(false, true);
  const bool has_restarted = GENERATE(false, true);
  CAPTURE(is_remote, has_restarted);
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  const std::size_t leader = cluster.leader().value();
  const std::size_t isolated = (leader + 1) % cluster.size();
  REQUIRE(cluster.node(leader).add_user("shop", {.administrator = true}));
  const Topic current = cluster.node(leader).declare_topic("orders").value();
  const Queue mail = current.subscribe("mail").value();
  if (has_restarted) {
    cluster.cut_power(isolated);
    REQUIRE(cluster.start(isolated));
  }
  cluster.scheduler().run_for(5s);
  Client client = cluster.connect("shop", {isolated}).value();
  QueueService& service = is_remote ? static_cast<QueueService&>(client) : cluster.node(isolated);
  const Topic outdated = service.open_topic("orders").value();

  for (const std::size_t other : {leader, (leader + 2) % cluster.size()}) {
    cluster.cut(isolated, other);
    cluster.cut(other, isolated);
  }
  cluster.scheduler().run_for(5s);
  REQUIRE(current.unsubscribe("mail").value());
  CHECK(outdated.within(2s).subscribe("mail").error().code == errc::no_quorum);
  CHECK(current.publish("missed").value().queues == 0);

  cluster.heal();
  REQUIRE(outdated.subscribe("mail"));
  CHECK(current.publish("copied").value().queues == 1);
  CHECK(mail.receive().value().at(0).body() == "copied");
}

}  // namespace
}  // namespace peerq::test
