#pragma once
// The everyday suite: blocking calls, default options and busy neighbours.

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
/// Four processes on one directory, against four threads and against SQLite.
void run_process_cases(Session& session);
/// The C interface against the C++ one.
void run_c_cases(Session& session);
/// Sends from Python processes, against huey and persist-queue.
void run_python_cases(Session& session);
/// A spread queue against a shared one.
void run_spread_cases(Session& session);

}  // namespace peerq::bench::everyday
