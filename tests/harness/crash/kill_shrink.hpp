#pragma once
// SIGKILL while a store returns its disk space and commits go on. After each kill the directory is inspected
// and its messages are counted, and the next process continues with it.

#include "harness/crash/kill.hpp"

namespace peerq::crash {

/// Sets `cycles`, `records`, `lost` and `violations`. Throws when a worker cannot be started.
KillResult run_kill_shrink(const KillOptions& options);

/// The process that shrinks a store. It kills itself, so that the moment does not depend on the machine's
/// speed.
int run_kill_shrink_task(const Task& task);

}  // namespace peerq::crash
