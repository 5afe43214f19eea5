#pragma once
// A new peer receives a large snapshot over a faulty network, while the sender keeps serving requests.

#include <cstdint>
#include <functional>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct TransferOptions {
  std::uint64_t state_bytes = std::uint64_t{5} << 30;
  /// How often the connection is dropped, at even intervals of the transfer.
  std::uint64_t cuts = 3;
  /// Called periodically with the progress; may be empty.
  std::function<void(const std::string&)> progress;
  /// Called with one line per violation.
  std::function<void(const std::string&)> report;
};

struct TransferResult {
  std::uint64_t cuts = 0;
  /// Peak anonymous memory above that of an idle process, for the snapshot's sender and receiver.
  std::uint64_t giver_mib = 0;
  std::uint64_t getter_mib = 0;
  /// The longest gap between two replies to the concurrent sends, receives and deletes.
  std::uint64_t longest_gap_ms = 0;
  std::uint64_t violations = 0;
};

/// Throws std::runtime_error, BadResult when the peers cannot be started or filled.
TransferResult run_transfer(const TransferOptions& options);

/// The peer that sends the snapshot, and the peer that receives and verifies it. Both return their exit
/// status.
int run_giver_task(const Task& task);
int run_getter_task(const Task& task);

}  // namespace peerq::crash
