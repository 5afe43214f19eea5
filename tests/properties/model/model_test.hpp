#pragma once
// Seeds of the model tests: PEERQ_SEED, else Catch2's own (--rng-seed); printed with what was done.

#include <catch2/catch_get_random_seed.hpp>
#include <cstdint>
#include <iostream>
#include <string_view>

#include "harness/model/log_run.hpp"
#include "os/checksum/checksum.hpp"
#include "support/environment.hpp"

namespace peerq::model {

inline std::uint64_t test_seed() { return test::number_from_environment("PEERQ_SEED", Catch::getSeed()); }

/// Several runs out of one seed have logs of their own, the same each time.
inline std::uint64_t seed_for(std::string_view run, std::uint64_t seed) {
  return checksum(seed, as_bytes(run));
}

inline void print_steps(std::string_view what, const LogResult& result, std::uint64_t seed) {
  std::cout << "model " << what << ": steps " << result.steps << " entries " << result.entries
            << " violations " << (result.violation.empty() ? 0 : 1) << " seed " << seed << std::endl;
}

}  // namespace peerq::model
