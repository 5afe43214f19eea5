#pragma once
// What the cases of the http suite share.

#include <cstddef>
#include <functional>

#include "benchmarks/support/session.hpp"

namespace peerq::bench {

inline void require(bool holds, const char* otherwise) {
  if (!holds) throw CannotMeasure(otherwise);
}

/// Measures both sides of each round, and lets them take turns at going first.
inline Rounds alternate_rates(std::size_t count, const std::function<double()>& measure_value,
                              const std::function<double()>& measure_floor) {
  Rounds rounds(Kind::rate);
  for (std::size_t round = 0; round < count; ++round) {
    const bool is_value_first = round % 2 == 0;
    const double first = is_value_first ? measure_value() : measure_floor();
    const double second = is_value_first ? measure_floor() : measure_value();
    rounds.add(is_value_first ? first : second, is_value_first ? second : first);
  }
  return rounds;
}

}  // namespace peerq::bench
