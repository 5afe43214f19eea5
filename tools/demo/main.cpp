// The program behind ./run demo. It processes real input in three scenarios, kills a process in each, and
// verifies that no acknowledged record was lost:
//
// 1. The queue is embedded in a worker, which is killed and restarted.
// 2. The queue is in a server, which is killed and restarted while its clients keep running.
// 3. Three workers form a cluster with a spread queue. The leader is killed, and the cluster grows and
// shrinks.
//
// This process is the supervisor, and runs its own executable for each role. records.cpp reads the input,
// jobs.cpp is the application, roles.cpp and peers.cpp are its processes, supervisor.cpp and
// cluster_scenario.cpp kill them, audit.cpp compares the journals, and report.cpp prints the results.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <peerq/node.hpp>
#include <utility>
#include <vector>

#include "audit.hpp"
#include "cluster_scenario.hpp"
#include "options.hpp"
#include "records.hpp"
#include "report.hpp"
#include "roles.hpp"
#include "supervisor.hpp"
#include "workspace.hpp"

namespace demo {
namespace {

constexpr int exit_failure = 1;
constexpr int exit_usage = 2;

void describe(CLI::App& app, Options& options) {
  app.add_option("FILE", options.files,
                 "files with one record, a file name, per line (default: dpkg's file lists)")
      ->check(CLI::ExistingFile);
  app.add_option("--records", options.records,
                 "number of records (default: 20000, or all lines of the given files)")
      ->check(CLI::Range(records_min, records_max));
  app.add_option("--kills", options.kills, "how often to kill the worker and the server (default: 1)")
      ->check(CLI::Range(1, 100));
  app.add_option("--data-dir", options.data_dir, "a new or empty directory (default: a temporary one)");
  app.add_flag("--keep", options.keep, "keep the directory at the end");
  app.add_option("--role", options.role)->group("");  // hidden: only the supervisor uses it
}

ScenarioResult run_scenario(Scenario scenario, const Options& options, const Workspace& subdirectory,
                            std::size_t records) {
  if (scenario == Scenario::clustered) return run_cluster_scenario(subdirectory, records);
  const Run run = supervise(scenario, options, subdirectory, records);
  auto node = peerq::Node::open({.data_dir = subdirectory.queues()}).value();
  ScenarioResult result{scenario, run, run_audit(subdirectory, records, node)};
  node.close().value();
  return result;
}

int run_all_scenarios(const Options& options, const Records& records, const Workspace& workspace) {
  print_introduction(options, records, workspace);
  std::vector<ScenarioResult> results;
  for (const auto& [scenario, name] : {std::pair(Scenario::embedded, "embedded"),
                                       {Scenario::served, "server"},
                                       {Scenario::clustered, "cluster"}}) {
    const Workspace subdirectory{workspace.root / name};
    create_directory(subdirectory.root);
    write_records(subdirectory.records(), records.names);
    print_scenario(scenario);
    results.push_back(run_scenario(scenario, options, subdirectory, records.names.size()));
    print_summary(results.back());
  }
  print_totals(results);
  return std::ranges::all_of(results, [](const ScenarioResult& result) { return result.audit.passed(); })
             ? 0
             : exit_failure;
}

int usage_error(const CLI::App& app, const std::string& what) {
  fmt::print(stderr, "{}\n\n{}", what, app.help());
  return exit_usage;
}

int run(int argc, char** argv) {
  Options options;
  CLI::App app("Processes records while processes are killed, and verifies that none is lost.", "demo");
  describe(app, options);
  try {
    app.parse(argc, argv);
  } catch (const CLI::CallForHelp&) {
    fmt::print("{}", app.help());
    return 0;
  } catch (const CLI::ParseError& error) {
    return usage_error(app, error.what());
  }
  if (!options.role.empty()) return run_role(options.role, {options.data_dir});
  Records records;
  std::optional<OwnedWorkspace> owned;
  try {
    records = gather_records(options);
    owned.emplace(options.data_dir, options.keep);
  } catch (const std::exception& error) {
    return usage_error(app, error.what());
  }
  return run_all_scenarios(options, records, owned->workspace());
}

}  // namespace
}  // namespace demo

int main(int argc, char** argv) {
  std::setvbuf(stdout, nullptr, _IOLBF, 0);  // keeps each warning beside the step that causes it
  try {
    return demo::run(argc, argv);
  } catch (const std::exception& error) {
    fmt::print(stderr, "demo: {}\n", error.what());
    return demo::exit_failure;
  }
}
