#pragma once
// The seed of a random test: PEERQ_SEED, else Catch2's own (--rng-seed). A failing check prints it. And how
// many steps it makes.

#include <catch2/catch_get_random_seed.hpp>
#include <cstddef>
#include <cstdint>

#include "support/environment.hpp"
#include "support/sanitized.hpp"

namespace peerq::conformance {

inline std::uint64_t seed() { return test::number_from_environment("PEERQ_SEED", Catch::getSeed()); }

/// With a sanitizer a quarter: it needs each kind of step; the other trees find the rare orders.
constexpr std::size_t steps(std::size_t all) noexcept { return test::is_sanitized ? all / 4 : all; }

}  // namespace peerq::conformance
