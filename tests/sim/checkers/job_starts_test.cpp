// The checker of the soak `workers`, on fixed good and bad histories.

#include "harness/history/job_starts.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <set>
#include <utility>
#include <vector>

namespace peerq::history {

namespace {

using JobFaults = std::set<JobFault>;

JobFaults faults_in(const JobHistory& history) {
  JobFaults faults;
  for (const JobViolation& violation : check_jobs(history).violations) faults.insert(violation.fault);
  return faults;
}

JobHistory one_job_in_two_stages(std::vector<JobStart> starts, std::vector<std::uint32_t> finished = {0}) {
  return {.sent = 1, .stages = 2, .starts = std::move(starts), .finished = std::move(finished)};
}

/// Jobs 0 and 2 are one group, and jobs 1 and 3 the other.
JobHistory four_jobs_in_two_groups(std::vector<JobStart> starts,
                                   std::vector<std::uint32_t> finished = {0, 1, 2, 3}) {
  return {.sent = 4, .groups = 2, .starts = std::move(starts), .finished = std::move(finished)};
}

}  // namespace

TEST_CASE("job starts: a job may repeat after a kill, a failure or the end of its lease") {
  const JobHistory history =
      one_job_in_two_stages({{.stage = 0, .process = 1, .lease_left_us = 1'000},
                             {.stage = 0, .process = 2, .lease_left_us = 1'000},
                             {.stage = 1, .process = 2, .fails = true, .lease_left_us = 1'000},
                             {.stage = 1, .process = 2, .lease_left_us = 1'000},
                             {.stage = 1, .process = 2, .at_us = 1'000}});
  CHECK(faults_in(history).empty());
  CHECK(check_jobs(history).repeats == 2);
  CHECK(faults_in(one_job_in_two_stages(
            {{.stage = 0, .lease_left_us = 1'000}, {.stage = 0, .at_us = 100}, {.stage = 1}})) ==
        JobFaults{JobFault::repeated_without_cause});
}

TEST_CASE("job starts: a lost job, an invented one and one in two stages are found") {
  CHECK(faults_in(one_job_in_two_stages({{.stage = 0}}, {})) == JobFaults{JobFault::lost});
  CHECK(faults_in(one_job_in_two_stages({{.stage = 0}, {.stage = 1}}, {})) == JobFaults{JobFault::lost});

  const JobFaults twice{JobFault::in_two_stages};
  CHECK(faults_in(one_job_in_two_stages({{.stage = 0}, {.stage = 1}, {.stage = 0, .process = 1}})) == twice);
  CHECK(faults_in(one_job_in_two_stages({{.stage = 0}, {.stage = 1}}, {0, 0})) == twice);

  const JobFaults invented{JobFault::invented};
  CHECK(faults_in(one_job_in_two_stages({{.stage = 0}, {.stage = 1}}, {0, 1})) == invented);
  CHECK(faults_in(one_job_in_two_stages({{.stage = 0, .fails = true}, {.stage = 1}})) == invented);
  CHECK(faults_in(one_job_in_two_stages({{.stage = 0}})) == invented);
}

TEST_CASE("job starts: a group keeps its order, and a kill repeats only its latest job") {
  CHECK(faults_in(four_jobs_in_two_groups(
                      {{1}, {0}, {3}, {.job = 0, .process = 1}, {.job = 3, .process = 1}, {2}}, {1, 0, 3, 2}))
            .empty());

  const JobFaults disorder{JobFault::out_of_order};
  CHECK(faults_in(four_jobs_in_two_groups({{2}, {0}, {1}, {3}})) == disorder);
  CHECK(faults_in(four_jobs_in_two_groups({{0}, {1}, {2}, {3}}, {2, 1, 0, 3})) == disorder);
  // The kill repeats two jobs of the first group.
  CHECK(faults_in(four_jobs_in_two_groups(
            {{0}, {1}, {2}, {.job = 0, .process = 1}, {.job = 2, .process = 1}, {3}})) == disorder);
  // Job 2 passes job 0, which has failed.
  CHECK(faults_in(four_jobs_in_two_groups({{.job = 0, .fails = true}, {2}, {0}, {1}, {3}})) == disorder);
}

}  // namespace peerq::history
