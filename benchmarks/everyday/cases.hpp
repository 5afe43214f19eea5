#pragma once
// The everyday suite: blocking calls, default options and busy neighbours.

#include <string>
#include <string_view>
#include <vector>

#include "benchmarks/support/session.hpp"

namespace peerq::bench::everyday {

/// **Errors** throws CannotMeasure at the end if a group of cases failed; the other groups still run.
void run_everyday_suite(Session& session);

// The groups. Each starts only the nodes and servers that its selected cases need.

/// Blocking sends and a `Consumer`, against the syncs of the disk.
void run_per_sync_cases(Session& session);
/// A neighbour's sends beside a flooded queue.
void run_flood_cases(Session& session);
/// A neighbour's sends during a listing, a nack and a purge of a deep queue.
void run_deep_queue_cases(Session& session);
/// The life cycle in a FIFO queue, against a standard one.
void run_fifo_lifecycle(Session& session);
void run_against_sqlite(Session& session);
void run_against_redis(Session& session);
void run_against_rabbitmq(Session& session);
/// Celery on a directory, against Celery on Redis.
void run_celery_cases(Session& session);
/// Four processes on one directory, against four threads and against SQLite.
void run_process_cases(Session& session);
/// Sends from Python processes, against huey and persist-queue.
void run_python_cases(Session& session);
/// A spread queue against a shared one.
void run_spread_cases(Session& session);

// What the suite `first` also uses.

struct Group {
  const char* name;
  void (*run)(Session& session);
};
/// Runs the groups of a suite and prints its table. **Errors** as `run_everyday_suite`.
void run_groups(Session& session, const std::vector<Group>& groups);
/// The case `processes/threads`.
void compare_processes_with_threads(Session& session, const char* suite, double target);
/// The case `sizes/16KiB/senders-8`.
void compare_large_sends_with_syncs(Session& session, const char* suite, double target);
/// The command that runs a script of ../programs with this build's Python package.
std::vector<std::string> python_command(std::string_view script, const std::vector<std::string>& arguments);

}  // namespace peerq::bench::everyday
