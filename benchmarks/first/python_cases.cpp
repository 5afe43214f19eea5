// One Python process against a `sqlite3` table. See ../programs/python_first.py.

#include <fmt/format.h>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/support/child.hpp"

namespace peerq::bench::first {

namespace {

struct PythonCase {
  const char* name;
  const char* workload;
  double target;
  std::size_t body_bytes = peers::default_body_bytes;
};

constexpr PythonCase python_cases[] = {{"python/send", "send", 1},
                                       {"python/consume", "consume", 1.5},
                                       {"python/drain", "drain", 1},
                                       {"python/threads-8/send", "threads-send", 1},
                                       {"python/threads-8/work", "threads-work", 3},
                                       {"python/idle-queues-1000/send", "idle-queues-send", 1},
                                       {"python/100B/send", "send", 1, 100},
                                       {"python/100B/consume", "consume", 1.5, 100},
                                       {"python/16KiB/send", "send", 1, 16 << 10},
                                       {"python/16KiB/consume", "consume", 1.5, 16 << 10},
                                       {"python/script", "script", 0.6},
                                       {"python/script/new-directory", "first-script", 0.6}};

constexpr const char* python_program = "python_first.py";

everyday::Side python_side(const ScratchFolder& folder, const char* system, const PythonCase& row) {
  return [&folder, system, &row](double seconds) {
    const std::vector<std::string> arguments{system, row.workload, folder.path().string(),
                                             std::to_string(row.body_bytes), fmt::format("{}", seconds)};
    const Figures figures = run_for_figures(everyday::python_command(python_program, arguments));
    return everyday::Sample{need(figures, "rate")};
  };
}

}  // namespace

void run_python_cases(Session& session) {
  for (const PythonCase& row : python_cases) {
    if (!session.begins(row.name)) continue;
    const ScratchFolder folder(session.settings().data, "python");
    const std::string version = run_program(everyday::python_command(python_program, {"--version"})).output;
    const Case of{
        suite_name, row.name, "messages/s", "sqlite3 (WAL, FULL)", row.target, {{"floor_version", version}}};
    everyday::compare(session, of, Kind::rate, python_side(folder, "peerq", row),
                      python_side(folder, "sqlite3", row));
  }
}

}  // namespace peerq::bench::first
