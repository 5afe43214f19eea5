// Topics and unique messages in virtual time: a few of the runs that soak_sim and soak_model make by the
// thousand, and a rolling upgrade.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "harness/model/topic_model.hpp"
#include "harness/sim/topics/topic_life.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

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
  SimRig rig({.full_stack = true});
  const Topic current = rig.node(rig.first).declare_topic("orders").value();
  const Queue mail = current.subscribe("mail").value();
  if (has_restarted) {
    rig.cut_power(rig.follower);
    REQUIRE(rig.start(rig.follower));
  }
  rig.run_for(5s);
  QueueService& service =
      is_remote ? static_cast<QueueService&>(rig.add_client({rig.follower})) : rig.node(rig.follower);
  const Topic outdated = service.open_topic("orders").value();

  rig.isolate(rig.follower);
  rig.run_for(5s);
  REQUIRE(current.unsubscribe("mail").value());
  CHECK(outdated.within(2s).subscribe("mail").error().code == errc::no_quorum);
  CHECK(current.publish("missed").value().queues == 0);

  rig.heal();
  REQUIRE(outdated.subscribe("mail"));
  CHECK(current.publish("copied").value().queues == 1);
  CHECK(mail.receive().value().at(0).body() == "copied");
}

}  // namespace
}  // namespace peerq::test
