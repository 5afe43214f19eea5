// One Python process against a `sqlite3` table, or against one message at a time. See
// ../programs/python_first.py.

#include <fmt/format.h>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/support/child.hpp"

namespace peerq::bench::first {

namespace {

struct PythonFloor {
  const char* description = "sqlite3 (WAL, FULL)";
  const char* system = "sqlite3";
  /// Null: the workload of the case.
  const char* workload = nullptr;
};

struct PythonCase {
  const char* name;
  const char* workload;
  /// 0: none.
  double target;
  std::size_t body_bytes = peers::default_body_bytes;
  PythonFloor floor = {};
};

constexpr PythonCase python_cases[] = {
    {"python/worker/one-at-a-time", "work", 5, 100, {one_at_a_time_floor, "peerq", "work-singly"}},
    {"python/worker/sqlite-1", "work", 1, 100, {"sqlite3 (WAL, FULL), 1 row", "sqlite3", "work-singly"}},
    {"python/worker/sqlite-128", "work", 0, 100, {"sqlite3 (WAL, FULL), 128 rows"}},
    {"python/send", "send", 1},
    {"python/consume", "consume", 1.5},
    {"python/drain", "drain", 1},
    {"python/threads-8/send", "threads-send", 1},
    {"python/idle-queues-1000/send", "idle-queues-send", 1},
    {"python/100B/send", "send", 1, 100},
    {"python/100B/consume", "consume", 1.5, 100},
    {"python/16KiB/send", "send", 1, 16 << 10},
    {"python/16KiB/consume", "consume", 1.5, 16 << 10},
    {"python/script", "script", 0.6},
    {"python/script/new-directory", "first-script", 0.6}};

constexpr const char* python_program = "python_first.py";

}  // namespace

everyday::Side python_side(const std::filesystem::path& directory, const char* system, const char* workload,
                           std::size_t body_bytes) {
  return [=](double seconds) {
    const std::vector<std::string> arguments{system, workload, directory.string(), std::to_string(body_bytes),
                                             fmt::format("{}", seconds)};
    const Figures figures = run_for_figures(everyday::python_command(python_program, arguments));
    return everyday::Sample{need(figures, "rate")};
  };
}

void run_python_cases(Session& session) {
  for (const PythonCase& row : python_cases) {
    if (!session.begins(row.name)) continue;
    const ScratchFolder folder(session.settings().data, "python");
    Case of{suite_name, row.name, "messages/s", row.floor.description, row.target};
    if (std::string_view(row.floor.system) == "sqlite3") {
      of.versions = {
          {"floor_version", run_program(everyday::python_command(python_program, {"--version"})).output}};
    }
    const char* const floor_workload = row.floor.workload != nullptr ? row.floor.workload : row.workload;
    everyday::compare(session, of, Kind::rate,
                      python_side(folder.path(), "peerq", row.workload, row.body_bytes),
                      python_side(folder.path(), row.floor.system, floor_workload, row.body_bytes));
  }
}

}  // namespace peerq::bench::first
