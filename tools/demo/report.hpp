#pragma once
// The demo's output.

#include <string>
#include <vector>

#include "audit.hpp"
#include "options.hpp"
#include "records.hpp"
#include "supervisor.hpp"

namespace demo {

struct ScenarioResult {
  Scenario scenario;
  Run run;
  Audit audit;
};

void print_introduction(const Options& options, const Records& records, const Workspace& workspace);
void print_scenario(Scenario scenario);
void print_kill(Scenario scenario, const Counts& counts);
/// Reports a step of the cluster scenario.
void print_step(const std::string& what, const Counts& counts);
/// Reports what happens during a step.
void print_detail(const std::string& line);
void print_summary(const ScenarioResult& result);
/// Prints the totals of all scenarios as "name value" lines, for scripts.
void print_totals(const std::vector<ScenarioResult>& results);

}  // namespace demo
