#pragma once
// The two workloads, as the programs that their processes run. Each function opens the service itself, so
// call it in a fork. All throw if a call fails.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "ledger.hpp"
#include "peerq/client.hpp"

namespace peerq::workers {

/// The shortest lease with which a window opens.
inline constexpr Milliseconds lease{1'000};
/// The pipeline's first stage takes batches. This one sends to a small `block` queue.
inline constexpr std::uint32_t held_back_stage = 1;
/// No worker is asked to start more new jobs than this before it dies.
inline constexpr std::uint32_t fuse_max = 200;

/// One instance of a workload, with queues of its own: a pipeline of three stages, or a FIFO queue of 100
/// groups. Its jobs end in a last queue, which nobody consumes.
struct Lane {
  std::size_t index = 0;
  std::string directory;
  /// Gets the lane's name.
  std::function<Client(const std::string&)> open_service;
  Ledger* ledger = nullptr;

  bool is_fifo() const noexcept { return index >= pipeline_lanes; }
  std::uint32_t stages() const noexcept { return is_fifo() ? 1 : stages_max; }
  std::string name() const { return (is_fifo() ? "fifo" : "pipeline") + std::to_string(index); }
  std::string file(const char* extension) const { return directory + "/" + name() + extension; }
  LaneLedger& state() const { return ledger->lanes.at(index); }
};

/// When a worker kills its process.
struct Fuse {
  /// After this many first deliveries; 0 is never.
  std::uint32_t jobs = 0;
  /// It goes on working for this long, so that the kill can come at any step of the consumer.
  Microseconds delay{0};
};

/// Runs a stage's consumer until the process is killed.
[[noreturn]] void work(const Lane& lane, std::uint32_t stage, Fuse fuse);

/// Records the leases that a stage's worker has left behind. Call it right after the kill.
void survey(const Lane& lane, std::uint32_t stage);

/// Refills the first queue, and waits until no message is leased.
void tend(const Lane& lane);

/// Waits until running workers have drained all stages. Then checks the lane's history, prints the first
/// violations, and adds to the ledger's counts.
void audit(const Lane& lane);

}  // namespace peerq::workers
