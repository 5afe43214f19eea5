#pragma once
// Workers that are peers of one cluster: whoever leads is killed, one comes and one leaves, under load.

#include "report.hpp"
#include "workspace.hpp"

namespace demo {

/// Returns when all work is done and the proof was made. Throws std::runtime_error as `supervise` does.
ScenarioResult run_cluster_scenario(const Workspace& workspace, std::size_t records);

}  // namespace demo
