#pragma once
// The suite `workers`: default workers of each kind of queue on a durable backlog, and the other ways to move
// many messages.

#include <cstddef>
#include <string>
#include <vector>

#include "benchmarks/everyday/rounds.hpp"

namespace peerq::bench::workers {

inline constexpr const char* suite_name = "workers";
inline constexpr std::size_t job_bytes = 100;
/// The jobs of a batch handler, and the rows of a transaction of SQLite.
inline constexpr std::size_t batch_jobs = 128;

/// **Errors** throws CannotMeasure at the end if a group of cases failed; the other groups still run.
void run_workers_suite(Session& session);

/// A `Consumer` in C++. Most cases run in a child with delayed syncs.
void run_job_cases(Session& session);
/// That child: `peerq_bench workers-case CASE quick|full DIRECTORY`.
int run_delayed_case(const std::vector<std::string>& arguments);

/// Like `everyday::compare`, with fewer and shorter rounds.
void compare_briefly(Session& session, const Case& of, const everyday::Side& ours,
                     const everyday::Side& floor);

}  // namespace peerq::bench::workers
