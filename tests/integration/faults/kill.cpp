// A short kill -9 test; ./run soak --only kill is the long form.

#include <catch2/catch_test_macros.hpp>
#include <cstdio>

#include "harness/crash/kill.hpp"
#include "harness/crash/kill_shrink.hpp"

namespace peerq::crash {

TEST_CASE("a process that is killed again and again loses nothing acknowledged (S12, S82)", "[kill][heavy]") {
  KillOptions options;
  options.cycles = 10;
  options.seed = 20;
  // One killed receive leaves 50 counts in doubt: so much has to be under 5 % also on a slow machine.
  options.life_max = std::chrono::milliseconds(2'000);
  options.report = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const KillResult result = run_kill(options);
  CHECK(result.cycles == 10);
  CHECK(result.records > 0);
  CHECK(result.lost == 0);
  CHECK(result.violations == 0);
}

TEST_CASE("a process that is killed while its store shrinks loses nothing acknowledged", "[kill][heavy]") {
  KillOptions options;
  options.cycles = 4;
  options.report = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const KillResult result = run_kill_shrink(options);
  CHECK(result.cycles == 4);
  CHECK(result.records > 0);
  CHECK(result.violations == 0);
}

}  // namespace peerq::crash
