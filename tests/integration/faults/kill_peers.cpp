// A short kill -9 test of cluster peers; ./run soak --only kill --peers 3 is the long form.

#include "harness/crash/kill_peers.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <cstdio>
#include <vector>

#include "harness/crash/repeated_calls.hpp"
#include "harness/history/checkers.hpp"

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

TEST_CASE("a delete that finds its message gone counts as a loss unless it was interrupted (S34)", "[kill]") {
  const auto losses = [](const std::vector<std::uint64_t>& interruptions_us) {
    history::History history = history::read_history(
        "1.1.0 100-200 send ok q=orders m=a body=1:1\n"
        "1.2.0 300-400 receive ok q=orders m=a n=1 c=1 v=500 body=1:1\n"
        "1.3.0 500-600 erase ok q=orders m=a n=1 gone\n"
        "1.4.0 700-700 drained ok q=orders\n");
    REQUIRE(history.operations.size() == 4);
    add_first_attempts(history, interruptions_us);
    return history::check_no_loss(history, {}).violations.size();
  };
  CHECK(losses({550}) == 0);
  CHECK(losses({}) == 1);
  CHECK(losses({499, 601}) == 1);
}

}  // namespace peerq::crash
