// A short power loss test; ./run soak --only power is the long form.

#include <catch2/catch_test_macros.hpp>
#include <cstdio>

#include "support/crash/power.hpp"
#include "support/crash/recorded_take_over.hpp"

namespace peerq::crash {

TEST_CASE("every image that a power loss may leave opens and holds what was acknowledged (S12)",
          "[power][heavy]") {
  PowerOptions options;
  options.images = 200;
  options.seed = 5;
  options.workers = 1;
  options.workloads = 1;
  options.calls = 500;
  options.report = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const PowerResult result = run_power(options);
  CHECK(result.images == 200);
  CHECK(result.violations == 0);
}

TEST_CASE("a power loss while a shard takes over another peer's state leaves the old one or the new one",
          "[power][heavy]") {
  TakeOverOptions options;
  options.images = 150;
  options.seed = 7;
  options.report = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const TakeOverResult result = run_take_over(options);
  CHECK(result.violations == 0);
  CHECK(result.old_states > 20);
  CHECK(result.new_states > 20);
}

}  // namespace peerq::crash
