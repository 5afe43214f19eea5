// The order of pipelined sends to a spread queue, in virtual time.
#include <catch2/generators/catch_generators_range.hpp>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("sends that fill several sessions during an outage keep their order in a spread queue (S61)") {
  constexpr std::size_t sends = 1'500;
  const std::uint64_t seed = GENERATE(range(1U, 6U));
  CAPTURE(seed);
  SimRig rig({.seed = seed, .full_stack = true, .spread = true});
  rig.run_for(2s);
  REQUIRE(rig.node(0).create_queue("orders", {.placement = QueuePlacement::spread}));
  std::vector<std::uint64_t> sequences(sends);
  std::size_t answered = 0;
  const Queue queue = rig.client_queue("orders", {0, 1, 2});
  REQUIRE(queue.send("before"));

  rig.kill_all();
  for (std::size_t i = 0; i < sends; ++i) {
    queue.send_async("during", {.timeout = 60s}, [&, i](const Result<Sent>& sent) {
      if (sent) sequences[i] = sent->id.sequence.value;
      ++answered;
    });
  }
  rig.start_all();
  REQUIRE(rig.run_until([&] { return answered == sends; }));

  for (std::size_t i = 1; i < sends; ++i) {
    CAPTURE(i);
    REQUIRE(sequences[i] == sequences[i - 1] + 1);
  }
}

}  // namespace peerq::test
