#pragma once
// The demo's words, before and after.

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
/// Of the third act.
void print_step(const std::string& what, const Counts& counts);
void print_summary(const ScenarioResult& result);
/// Of all acts together, as pairs of a word and a number.
void print_totals(const std::vector<ScenarioResult>& results);

}  // namespace demo
