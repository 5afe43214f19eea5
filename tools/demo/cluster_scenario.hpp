#pragma once
// The cluster scenario: under load, the leader is killed, one peer joins and one leaves, and the replicas of
// a spread queue follow.

#include "report.hpp"
#include "workspace.hpp"

namespace demo {

/// Runs the scenario and its audit. Throws std::runtime_error as `supervise` does.
ScenarioResult run_cluster_scenario(const Workspace& workspace, std::size_t records);

}  // namespace demo
