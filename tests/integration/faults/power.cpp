// A short power loss test; ./run soak --only power is the long form.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "harness/crash/power.hpp"
#include "harness/crash/recorded_shrink.hpp"
#include "harness/crash/recorded_take_over.hpp"
#include "harness/crash/recorded_upgrade.hpp"
#include "support/released_files.hpp"
#include "support/temporary_directory.hpp"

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

TEST_CASE("a power loss while a store shrinks loses nothing", "[power][heavy]") {
  const ShrinkResult result = run_shrink(150, 11);
  CHECK(result.violations == std::vector<std::string>{});
  CHECK(result.large_states > 20);
  CHECK(result.small_states > 20);
}

TEST_CASE("a power loss while a directory of an older format is upgraded loses nothing", "[power][heavy]") {
  const test::TemporaryDirectory scratch("released");
  test::unpack_first_release("cluster", scratch.path());
  const std::string directory = GENERATE("peer1", "peer3");
  CAPTURE(directory);
  const UpgradeResult result = run_upgrade(std::filesystem::path(scratch.path()) / directory, 2, 3);
  CHECK(result.violations == std::vector<std::string>{});
  CHECK(result.old_formats > 10);
  CHECK(result.new_formats > 10);
}

}  // namespace peerq::crash
