#pragma once
// Starts the processes of a scenario, kills the owner of the queues mid-work, and restarts it on the same
// directory.

#include <chrono>
#include <vector>

#include "options.hpp"
#include "progress.hpp"
#include "workspace.hpp"

namespace demo {

/// Where the queues are: in the application, in a server, or in a cluster of applications.
enum class Scenario { embedded, served, clustered };

struct Run {
  /// The progress at each kill.
  std::vector<Counts> kills = {};
  /// From the first start to the end of the last process.
  std::chrono::duration<double> time{0};
  /// The longest gap between acknowledgements. Measured only in the cluster scenario.
  std::chrono::milliseconds longest_gap{0};
};

/// Runs the embedded or the server scenario to its end. Throws std::runtime_error if a process fails, stalls
/// or ends before it can be killed.
Run supervise(Scenario scenario, const Options& options, const Workspace& workspace, std::size_t records);

}  // namespace demo
