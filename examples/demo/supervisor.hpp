#pragma once
// Starts the processes of an act, kills the one that has the queues in the middle of its work, and starts it
// again on the same directory.

#include <chrono>
#include <vector>

#include "options.hpp"
#include "progress.hpp"
#include "workspace.hpp"

namespace demo {

/// Who has the queues: the application itself; a server, whose clients others are; or applications that are
/// peers of one cluster.
enum class Scenario { embedded, served, clustered };

struct Run {
  /// What had been acknowledged and processed at each kill.
  std::vector<Counts> kills = {};
  /// From the first start to the end of the last process.
  std::chrono::duration<double> time{0};
  /// How long nobody had an acknowledgement, at most. Of the third act only.
  std::chrono::milliseconds longest_gap{0};
};

/// Plays the first or the second act. Returns when all work is done. Throws std::runtime_error when a process
/// fails, stands still, or ends before it could be killed.
Run supervise(Scenario scenario, const Options& options, const Workspace& workspace, std::size_t records);

}  // namespace demo
