// A short kill -9 test of cluster peers; ./run soak --only kill --peers 3 is the long form.

#include "harness/crash/kill_peers.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdio>

namespace peerq::crash {

TEST_CASE("a cluster whose peers are killed again and again loses nothing acknowledged (S12, S48)",
          "[kill][heavy]") {
  KillOptions options;
  options.cycles = 5;
  options.seed = 20;
  options.report = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const KillResult result = run_kill_peers(options, 3);
  CHECK(result.cycles == 5);
  CHECK(result.pauses > 0);
  CHECK(result.restarts_of_all > 0);
  CHECK(result.records > 0);
  CHECK(result.lost == 0);
  CHECK(result.violations == 0);
}

}  // namespace peerq::crash
