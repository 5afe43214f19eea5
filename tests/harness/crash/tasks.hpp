#pragma once
// All tasks that a worker process may be started for.

#include <optional>

namespace peerq::crash {

/// Runs this process's task, if it has one, and returns the exit status.
std::optional<int> run_task();

}  // namespace peerq::crash
