#pragma once
// A new peer gets a large state over a network that breaks, while the peer that gives it serves on.

#include <cstdint>
#include <functional>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct TransferOptions {
  std::uint64_t state_bytes = std::uint64_t{5} << 30;
  /// How often the connection is cut on the way, evenly.
  std::uint64_t cuts = 3;
  /// Told now and then how far it is; may be empty.
  std::function<void(const std::string&)> progress;
  /// Told what is wrong, one line each.
  std::function<void(const std::string&)> report;
};

struct TransferResult {
  std::uint64_t cuts = 0;
  /// Most memory above that of an idle process (anonymous, without the pages of files), of who gives the
  /// state and of who gets it.
  std::uint64_t giver_mib = 0;
  std::uint64_t getter_mib = 0;
  /// Of messages that were sent, received and deleted meanwhile: the longest time between two answers.
  std::uint64_t longest_gap_ms = 0;
  std::uint64_t violations = 0;
};

/// Throws std::runtime_error, BadResult when the peers cannot be started or filled.
TransferResult run_transfer(const TransferOptions& options);

/// The peer that has the state, and the one that gets it and then looks whether it is all there. The exit
/// status.
int run_giver_task(const Task& task);
int run_getter_task(const Task& task);

}  // namespace peerq::crash
