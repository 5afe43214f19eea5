// The model's part of the quick set: a short form of random_logs.cpp.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "harness/model/systems.hpp"
#include "properties/model/model_test.hpp"

namespace peerq::model {
namespace {

TEST_CASE("short random logs agree with the model, in memory and on disk") {
  const auto [name, steps] = GENERATE(table<std::string_view, std::uint64_t>(
      {{"naive", 20'000}, {"codec", 5'000}, {"delta", 3'000}, {"lmdb", 1'000}}));
  const auto& chosen = setting(name);
  const std::uint64_t seed = test_seed();
  const LogResult result = run_logs(chosen.make, seed_for("short", seed), steps, chosen.options);
  print_steps(name, result, seed);
  INFO(name << " seed " << seed);
  if (!result.violation.empty()) FAIL(result.violation);
  CHECK(result.steps >= steps);
}

}  // namespace
}  // namespace peerq::model
