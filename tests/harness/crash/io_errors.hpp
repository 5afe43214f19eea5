#pragma once
// I/O errors: runs a scenario repeatedly, each time with a different failing call or failure mode.

#include <array>
#include <cstdint>
#include <functional>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::crash {

/// The ways in which a call is made to fail.
inline constexpr std::array<const char*, 4> io_error_ways = {"EIO", "ENOSPC", "EINTR", "short"};

struct IoErrorOptions {
  std::uint64_t seed = 1;
  /// The number of scenarios, each with its own seed.
  std::uint64_t runs = 1;
  std::uint64_t workers = 2;
  /// Fails only every n-th call, from an offset chosen by the seed; 1 = all.
  std::uint64_t stride = 1;
  /// Only this call and this failure mode; 0 and empty = all.
  std::uint64_t only_call = 0;
  std::string only_way;
  std::function<void(std::uint64_t)> progress;
  std::function<void(const std::string&)> report;
};

struct IoErrorResult {
  /// Calls that were made to fail, once per failure mode.
  std::uint64_t sites = 0;
  /// Completed scenarios, and the sends acknowledged in them.
  std::uint64_t runs = 0;
  std::uint64_t acknowledged = 0;
  std::uint64_t violations = 0;
};

/// **Thread** the process must have no other. Throws std::runtime_error.
IoErrorResult run_io_errors(const IoErrorOptions& options);

/// The scenario process. Returns its exit status.
int run_scenario_task(const Task& task);

}  // namespace peerq::crash
