// Some simulated lives of clusters; soak_sim lives thousands.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <catch2/catch_test_macros.hpp>
#include <set>

#include "harness/sim/cluster_life.hpp"

namespace peerq::test {
namespace {

ClusterFacts lived(std::uint64_t seed) {
  ClusterLife life(seed, 3);
  life.run(10);
  life.prove();
  INFO("seed " << seed << ": " << fmt::format("{}", fmt::join(life.violations(), "\n")));
  CHECK(life.violations().empty());
  return life.facts();
}

TEST_CASE("a cluster keeps its promises whatever happens to its peers") {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) CHECK(lived(seed).acknowledged > 0);
}

TEST_CASE("the same seed gives the same life of a cluster") { CHECK(lived(8) == lived(8)); }

TEST_CASE("each life has some kinds of faults, and many lives have all") {
  std::set<Fault> all;
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    const Swarm swarm(seed);
    CHECK_FALSE(swarm.faults.empty());
    all.insert(swarm.faults.begin(), swarm.faults.end());
  }
  CHECK(all.size() == static_cast<std::size_t>(Fault::count));
}

}  // namespace
}  // namespace peerq::test
