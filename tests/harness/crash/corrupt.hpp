#pragma once
// Corruption tests: the files of closed and killed directories get flipped bits, zeroed, swapped or stale
// pages, or are truncated. A directory must open intact or be rejected: no wrong data, no silent loss, no
// crash.

#include <cstdint>
#include <functional>
#include <map>
#include <string>

namespace peerq::crash {

struct CorruptOptions {
  std::uint64_t runs = 1'000;
  std::uint64_t seed = 1;
  std::uint64_t workers = 2;
  std::uint64_t workloads = 2;
  std::uint64_t calls = 1'000;
  /// Replays the recording saved in this directory, and only this run of it.
  std::string recording;
  std::uint64_t only_run = 0;
  std::function<void(std::uint64_t)> progress;
  std::function<void(const std::string&)> report;
};

struct CorruptResult {
  std::uint64_t runs = 0;
  /// Runs that ended with a reported error; the others were harmless.
  std::uint64_t detected = 0;
  std::uint64_t violations = 0;
  /// Violations by kind of corruption and failure.
  std::map<std::string, std::uint64_t> kinds;
};

/// **Thread** the process must have no other. Throws std::runtime_error.
CorruptResult run_corrupt(const CorruptOptions& options);

}  // namespace peerq::crash
