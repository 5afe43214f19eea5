#pragma once
// The workload whose disk writes are recorded: a node from its first moment on, every operation, several
// sessions.

#include <cstdint>
#include <stdexcept>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct WorkloadOptions {
  std::uint64_t seed = 1;
  /// Calls of all threads together, in all sessions.
  std::uint64_t calls = 1'500;
  /// How often the node is opened.
  std::uint64_t sessions = 5;
};

/// Paths inside the directory that `record` fills.
inline constexpr const char* recorded_store = "disk/store";
inline constexpr const char* recorded_trace = "trace";
inline constexpr const char* recorded_journal = "journal";

/// A session of the workload found the store corrupt, although nothing but peerq had written it.
struct CorruptWorkloadStore : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Records a workload in a process of its own: `directory` gets trace, journal and the store itself. Throws
/// `CorruptWorkloadStore`, or std::runtime_error for any other failure.
void record(const std::string& directory, const WorkloadOptions& options);

/// Runs a task whose disk writes are recorded. Its arguments `store` and `journal` are added. Throws as
/// above.
void record(const std::string& directory, Task task);

/// The current trace position, as the recorder reports it to the recorded process.
std::uint64_t recorded_position();

/// The process that `record` starts. Returns its exit status.
int run_record_task(const Task& task);

}  // namespace peerq::crash
