#pragma once
// SIGKILL while a consumer's handlers pass their jobs on by `send_async`, and so flood a slow disk.
// After each kill, every job must be in the first queue, in the second, or in both (S61).

#include "harness/crash/kill.hpp"

namespace peerq::crash {

/// Sets `cycles`, `records`, `lost` and `violations`. Throws when a worker cannot be started.
KillResult run_kill_passing_on(const KillOptions& options);

/// The process with the consumer. It kills itself after a given number of sends, or as soon as the queues'
/// statistics seem to lack a job.
int run_kill_passing_on_task(const Task& task);

}  // namespace peerq::crash
