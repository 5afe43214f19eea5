// I/O errors at a sample of the calls; ./run soak --only errors covers all of them.

#include <catch2/catch_test_macros.hpp>
#include <cstdio>

#include "harness/crash/io_errors.hpp"
#include "support/sanitized.hpp"

namespace peerq::crash {

TEST_CASE("a disk call that fails ends in a clean error and loses nothing acknowledged", "[errors][heavy]") {
  IoErrorOptions options;
  options.seed = 3;
  options.stride = test::is_sanitized ? 87 : 29;
  options.workers = 1;
  options.report = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const IoErrorResult result = run_io_errors(options);
  CHECK(result.sites > 20);
  CHECK(result.violations == 0);
}

}  // namespace peerq::crash
