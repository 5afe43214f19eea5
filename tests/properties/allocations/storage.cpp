// Tries every allocation between the opening of a file and its owner, which the sweeps of a node only sample.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>

#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "properties/allocations/sweep.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TEST_CASE("allocations: an LMDB environment that fails to open keeps no file") {
  using storage::LmdbEnvironment;
  const bool joins = GENERATE(false, true);
  bool is_open = false;
  for (std::int64_t successes = 0; !is_open; ++successes) {
    CAPTURE(joins, successes);
    const TemporaryDirectory directory;
    const LmdbEnvironment::Options options{.folder = directory.path(), .map_size = 1 << 20, .tables_max = 1};
    REQUIRE(LmdbEnvironment::open(options));
    const bool has_returned = AllocationTrial::attempt([&] {
      const FailingAllocations failing(successes);
      is_open = (joins ? LmdbEnvironment::join(options) : LmdbEnvironment::open(options)).has_value();
    });
    REQUIRE(has_returned == is_open);
    REQUIRE(FailingAllocations::has_failed() != is_open);
    CHECK(files_in_use(options.folder) == "");
  }
}

}  // namespace
}  // namespace peerq::test
