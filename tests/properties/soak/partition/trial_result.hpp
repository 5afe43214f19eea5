#pragma once
// The figures and the violations of one trial.

#include <cstdint>
#include <string>
#include <vector>

namespace peerq::partition {

struct TrialResult {
  std::uint64_t acknowledged = 0;
  /// Sends that failed or have an unknown outcome.
  std::uint64_t unacknowledged = 0;
  std::int64_t longest_gap_ms = 0;
  std::uint64_t elections = 0;
  /// Measurements that are particular to the fault, each after a space.
  std::string notes;
  std::vector<std::string> violations;

  void add_note(const std::string& note) { notes += " " + note; }
};

}  // namespace peerq::partition
