// The order of pipelined sends to a spread queue, in virtual time.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("sends that fill several sessions during an outage keep their order in a spread queue (S61)") {
  using namespace std::chrono_literals;
  constexpr std::size_t sends = 1'500;
  const std::uint64_t seed = GENERATE(range(1U, 6U));
  CAPTURE(seed);
  testkit::SimCluster cluster({.seed = seed, .full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
  REQUIRE(cluster.node(0).create_queue("orders", {.placement = QueuePlacement::spread}));
  REQUIRE(cluster.node(0).add_user("ann", {.administrator = true}));
  std::vector<std::uint64_t> sequences(sends);
  std::size_t answered = 0;
  Client client = cluster.connect("ann", {0, 1, 2}).value();
  const Queue queue = client.open_queue("orders").value();
  REQUIRE(queue.send("before"));

  for (std::size_t peer = 0; peer < cluster.size(); ++peer) cluster.kill(peer);
  for (std::size_t i = 0; i < sends; ++i) {
    queue.send_async("during", {.timeout = 60s}, [&, i](const Result<Sent>& sent) {
      if (sent) sequences[i] = sent->id.sequence.value;
      ++answered;
    });
  }
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  while (answered < sends) cluster.scheduler().run_for(100ms);

  for (std::size_t i = 1; i < sends; ++i) {
    CAPTURE(i);
    REQUIRE(sequences[i] == sequences[i - 1] + 1);
  }
}

}  // namespace peerq::test
