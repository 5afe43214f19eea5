#include <fmt/format.h>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/machine.hpp"
#include "benchmarks/support/scratch.hpp"
#include "peerq/client.hpp"

namespace peerq::bench::first {

namespace {

void report_against_limit(Session& session, const std::string& name, const char* unit, double value,
                          double limit) {
  Rounds rounds(Kind::latency);
  rounds.add(value, limit);
  session.report({suite_name, name, unit, "limit", 1}, rounds);
}

void run_count_cases(Session& session) {
  for (const auto& [unit, limit] : {std::pair("instructions", 12'000), std::pair("allocations", 8)}) {
    const std::string name = fmt::format("counts/{}", unit);
    if (!session.begins(name)) continue;
    report_against_limit(session, name, unit, count_life_cycle(unit), limit);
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
    report_against_limit(session, name, "MiB", bytes / (1 << 20), 4);
  }
}

}  // namespace

void run_process_case(Session& session) {
  everyday::compare_processes_with_threads(session, suite_name, /*target=*/0.75);
}

void run_group_commit_case(Session& session) {
  everyday::compare_large_sends_with_syncs(session, suite_name, /*target=*/2);
}

double count_life_cycle(const char* unit) {
  const auto program =
      std::filesystem::path(self_with({}).front()).replace_filename("peerq_bench_life_cycles");
  const Figures counts =
      run_for_figures(everyday::python_command("count_life_cycle.py", {program.string(), "node", "memory"}));
  return need(counts, unit);
}

void add_idle_queues(QueueService& service, std::size_t count, Durability durability) {
  for (std::size_t number = 0; number < count; ++number) {
    service.create_queue(fmt::format("idle-{}", number), {.durability = durability}).value();
  }
}

void run_first_suite(Session& session) {
  everyday::run_groups(session, {{"host", run_host_cases},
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
