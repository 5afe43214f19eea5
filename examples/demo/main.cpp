// The main job on real input, in three acts. A worker with a durable queue is killed in the middle of its
// work and started again. Then the queue is at a server that is killed and started again, under a producer
// and a consumer in processes of their own. Then three workers are peers of one cluster, whose leader is
// killed while others come and go. Each time it is proved that nothing acknowledged was lost. Started by
// ./run demo.
//
// The supervisor (this process) starts the others (this program again) on one directory. records.cpp takes
// the input, jobs.cpp is the application, roles.cpp and peers.cpp where it runs, supervisor.cpp and
// third_act.cpp kill it, proof.cpp compares its journals, report.cpp says it in words.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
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
                 "each line is a record that names a file; left out: the package file lists of this machine")
      ->check(CLI::ExistingFile);
  app.add_option("--records", options.records,
                 "how many records (default: 20000, or all lines of the given files)")
      ->check(CLI::Range(records_min, records_max));
  app.add_option("--kills", options.kills, "how often the worker, then the server, is killed (default: 1)")
      ->check(CLI::Range(1, 100));
  app.add_option("--data-dir", options.data_dir, "a new or empty directory (default: a fresh temporary one)");
  app.add_flag("--keep", options.keep, "keep the directory at the end");
  app.add_option("--role", options.role)->group("");  // not shown: the supervisor uses it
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
  for (const auto& [scenario, name] : {std::pair(Scenario::embedded, "first"),
                                       {Scenario::served, "second"},
                                       {Scenario::clustered, "third"}}) {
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
  CLI::App app("Sends, processes and counts records through a kill -9, and proves that none was lost.",
               "demo");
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
  try {
    return demo::run(argc, argv);
  } catch (const std::exception& error) {
    fmt::print(stderr, "demo: {}\n", error.what());
    return demo::exit_failure;
  }
}
