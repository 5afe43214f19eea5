#pragma once
// The alternating rounds of the everyday suite, and the figures that are reported beside each result.

#include <ctime>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "benchmarks/everyday/nodes.hpp"
#include "benchmarks/support/machine.hpp"

namespace peerq::bench::everyday {

inline constexpr const char* suite_name = "everyday";

/// The result of one side of a round.
struct Sample {
  double value = 0;
  /// Further figures, with the same names in the same order in every round of a case.
  std::vector<std::pair<std::string, double>> beside = {};
};

/// Measures the time, processor time and commits since its construction.
class Stopwatch {
 public:
  /// Without `counters`, the commits are not reported.
  explicit Stopwatch(const NodeCounters* counters);

  /// Returns messages per second, and the costs per message. **Errors** throws CannotMeasure if there are
  /// none.
  Sample rate_of(std::uint64_t messages) const;

 private:
  const NodeCounters* counters_;
  std::uint64_t commits_;
  MachineUse machine_ = machine_use();
  std::clock_t process_ = std::clock();
  Clock::time_point begin_ = Clock::now();
};

/// Collects the rounds of a case.
class Samples {
 public:
  explicit Samples(Kind kind) : rounds_(kind) {}

  void add(Sample sample, double floor);
  /// Reports the medians. At least one round must have been added.
  void report(Session& session, const Case& of) const;

 private:
  Rounds rounds_;
  std::vector<Sample> samples_;
};

/// Measures for the given number of seconds.
using Side = std::function<Sample(double seconds)>;

/// Warms both sides up, runs them in alternating rounds, and reports the case.
void compare(Session& session, const Case& of, Kind kind, const Side& ours, const Side& floor);

/// Gives the background work of what ran last a moment to end.
void pause_until_idle();

Clock::time_point after_seconds(double seconds);

}  // namespace peerq::bench::everyday
