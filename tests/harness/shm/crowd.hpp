#pragma once
// Very many connections at a time, from another process.

#include <cstddef>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::test {

struct CrowdResult {
  /// How many were open at one time.
  std::size_t connections = 0;
  /// How many of them received their echo while all were open.
  std::size_t answers = 0;
  /// Memory and descriptors that the listening process took for them.
  std::size_t resident_bytes = 0;
  std::size_t descriptors = 0;
  /// How the other process ended.
  std::string ended;
};

/// Raises this process's soft limit of descriptors as far as it may.
CrowdResult run_crowd(std::size_t count);

/// The process that dials (harness/crash/tasks.hpp).
int run_crowd_task(const crash::Task& task);

}  // namespace peerq::test
