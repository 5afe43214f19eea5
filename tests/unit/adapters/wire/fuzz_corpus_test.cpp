// Inputs that once reached new code, or did harm.

#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include "harness/fuzz/fuzz.hpp"
#include "support/paths.hpp"

namespace peerq::test {

TEST_CASE("the fuzzers' corpus does no harm", "[fuzz]") {
  for (const FuzzTarget& target : fuzz_targets) {
    std::size_t count = 0;
    for (const auto& file : std::filesystem::directory_iterator(
             source_dir() + "tests/properties/fuzz/corpus/" + std::string(target.name))) {
      std::ifstream in(file.path(), std::ios::binary);
      const std::string input{std::istreambuf_iterator<char>(in), {}};
      target.run(as_bytes(input));
      ++count;
    }
    INFO(target.name);
    CHECK(count >= 10);
  }
}

}  // namespace peerq::test
