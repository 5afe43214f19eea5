#include <fmt/format.h>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/machine.hpp"
#include "benchmarks/support/scratch.hpp"
#include "peerq/client.hpp"

namespace peerq::bench::first {

namespace {

void run_count_cases(Session& session) {
  struct CountCase {
    const char* name;
    const char* unit;
    double limit;
    std::vector<std::string> arguments;
  };
  const CountCase rows[] = {
      {"counts/instructions", "instructions", 12'000, {"node", "memory"}},
      {"counts/allocations", "allocations", 8, {"node", "memory"}},
      {"counts/threads/node", "instructions", 15'000, {"node", "memory", "--calls", "threads"}},
      {"counts/threads/client", "instructions", 15'000, {"client", "memory", "--calls", "threads"}},
      {"counts/consumer/syncs",
       "syncs",
       0.02,
       {"client", "sync", "--calls", "consumer", "--max-syncs", "inf"}}};
  for (const CountCase& row : rows) {
    if (!session.begins(row.name)) continue;
    session.report_against_limit(suite_name, row.name, row.unit, count_with_script(row.unit, row.arguments),
                                 row.limit);
  }
}

void run_directory_cases(Session& session) {
  for (const bool closes : {false, true}) {
    const char* const name = closes ? "directory/closed" : "directory/open";
    if (!session.begins(name)) continue;
    const ScratchFolder folder(session.settings().data, "new");
    Client client = Client::open({.data_dir = (folder / "data").string()}).value();
    client.declare_queue("first").value().send("hello").value();
    if (closes) client.close().value();
    const auto bytes = static_cast<double>(folder_size(folder.path()).allocated);
    session.report_against_limit(suite_name, name, "MiB", bytes / (1 << 20), 4);
  }
}

}  // namespace

void run_process_case(Session& session) {
  everyday::compare_processes_with_threads(session, suite_name, /*target=*/0.75);
}

void run_group_commit_case(Session& session) {
  everyday::compare_large_sends_with_syncs(session, suite_name, /*target=*/2);
}

double count_with_script(const char* unit, std::vector<std::string> arguments) {
  const auto program =
      std::filesystem::path(self_with({}).front()).replace_filename("peerq_bench_life_cycles");
  arguments.insert(arguments.begin(), program.string());
  return need(run_for_figures(everyday::python_command("count_life_cycle.py", arguments)), unit);
}

double count_life_cycle(const char* unit) { return count_with_script(unit, {"node", "memory"}); }

void add_idle_queues(QueueService& service, std::size_t count, Durability durability) {
  for (std::size_t number = 0; number < count; ++number) {
    service.create_queue(fmt::format("idle-{}", number), {.durability = durability}).value();
  }
}

void run_first_suite(Session& session) {
  everyday::run_groups(session, {{"consumer", run_consumer_cases},
                                 {"host", run_host_cases},
                                 {"SQLite", run_sqlite_cases},
                                 {"coalescing", run_coalescing_cases},
                                 {"processes", run_process_case},
                                 {"count", run_count_cases},
                                 {"thread", run_thread_cases},
                                 {"Python", run_python_cases},
                                 {"lone send", run_lone_cases},
                                 {"directory", run_directory_cases},
                                 {"group commit", run_group_commit_case},
                                 {"simulated disk", run_simulated_disk_cases}});
}

}  // namespace peerq::bench::first
