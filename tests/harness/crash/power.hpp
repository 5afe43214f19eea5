#pragma once
// Power loss: records workloads, rebuilds images of what a crash may leave, opens each, checks I11.

#include <cstdint>
#include <functional>
#include <string>

namespace peerq::crash {

struct PowerOptions {
  std::uint64_t images = 1'000;
  std::uint64_t seed = 1;
  /// The number of parallel processes.
  std::uint64_t workers = 2;
  /// How many workloads are recorded.
  std::uint64_t workloads = 8;
  std::uint64_t calls = 1'500;
  /// Replays the recording saved in this directory.
  std::string recording;
  /// Checks only this image of a saved recording.
  std::uint64_t only_image = 0;
  /// Called periodically with the number of completed images; may be empty.
  std::function<void(std::uint64_t)> progress;
  /// Called with one line per violation.
  std::function<void(const std::string&)> report;
};

struct PowerResult {
  std::uint64_t images = 0;
  std::uint64_t violations = 0;
  /// Time that the workers spent building images, and opening and checking them.
  double make_seconds = 0;
  double open_seconds = 0;
};

/// **Thread** the process must have no other. Throws std::runtime_error when a workload cannot be recorded.
PowerResult run_power(const PowerOptions& options);

}  // namespace peerq::crash
