#include <fmt/format.h>

#include <csignal>

#include "benchmarks/everyday/cases.hpp"

namespace peerq::bench::everyday {

void run_everyday_suite(Session& session) {
  std::signal(SIGPIPE, SIG_IGN);  // A write to a server that has died must fail, not end this process.
  run_groups(session, {{"per-sync", run_per_sync_cases},
                       {"SQLite", run_against_sqlite},
                       {"Redis", run_against_redis},
                       {"Celery", run_celery_cases},
                       {"FIFO", run_fifo_lifecycle},
                       {"spread", run_spread_cases},
                       {"RabbitMQ", run_against_rabbitmq},
                       {"flood", run_flood_cases},
                       {"deep-queue", run_deep_queue_cases},
                       {"processes", run_process_cases},
                       {"Python", run_python_cases}});
}

void run_groups(Session& session, const std::vector<Group>& groups) {
  std::string failures;
  for (const auto& [name, run] : groups) {
    try {
      run(session);
    } catch (const std::exception& error) {
      failures += fmt::format("\nthe {} cases: {}", name, error.what());
    }
  }
  session.finish_suite();
  if (!failures.empty()) throw CannotMeasure(failures);
}

}  // namespace peerq::bench::everyday
