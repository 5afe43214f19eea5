// Celery on a directory, against Celery on Redis. See ../programs/celery_tasks.py.

#include <fmt/format.h>

#include <string>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/rounds.hpp"
#include "benchmarks/peers/server_process.hpp"
#include "benchmarks/support/child.hpp"

namespace peerq::bench::everyday {

namespace {

Sample measure_celery(const std::string& broker, const char* workload, double seconds) {
  const Figures figures =
      run_for_figures(python_command("celery_tasks.py", {broker, workload, fmt::format("{}", seconds)}));
  return Sample{need(figures, "rate")};
}

/// Workers renew their control queues every two minutes, and their receives every ten.
void run_celery_idle_writes(Session& session) {
  const Case of{suite_name, "celery/idle-writes", "MB/hour", "at most", 1.0};
  if (!session.begins(of.name)) return;
  const ScratchFolder folder(session.settings().data, "celery");
  const std::string broker = "peerq://" + folder.path().string();
  const std::string seconds = std::to_string(session.settings().scaled(120, 600));
  const Figures figures =
      run_for_figures(python_command("celery_tasks.py", {broker, "idle-writes", seconds}));
  Rounds rounds(Kind::latency);
  rounds.add(need(figures, "megabytes_an_hour"), 10);
  session.report(of, rounds);
}

}  // namespace

void run_celery_cases(Session& session) {
  for (const char* const workload : {"send", "end-to-end"}) {
    const std::string name = fmt::format("celery/{}", workload);
    if (!session.begins(name)) continue;
    const ChildEnd version = run_program(python_command("celery_tasks.py", {"--version"}));
    if (version.status != 0) {
      throw CannotMeasure(
          "Python cannot load peerq, celery or redis. ./run bench installs the last two on Debian; "
          "PEERQ_BENCH_PYTHON names an interpreter that has them");
    }
    const int port = peers::unused_port();
    peers::Servers servers(session.settings(), "celery");
    servers.start("redis", peers::redis_server_command(session.settings(), port));
    const std::string ours = "peerq://" + servers.home("peerq").string();
    const std::string theirs = fmt::format("redis://127.0.0.1:{}", port);
    const Case of{suite_name, name,
                  "tasks/s",  "Celery on Redis (appendfsync always)",
                  1.0,        {{"floor_version", version.output}}};
    compare(
        session, of, Kind::rate, [&](double seconds) { return measure_celery(ours, workload, seconds); },
        [&](double seconds) { return measure_celery(theirs, workload, seconds); });
  }
  run_celery_idle_writes(session);
}

}  // namespace peerq::bench::everyday
