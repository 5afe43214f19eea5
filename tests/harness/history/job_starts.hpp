#pragma once
// What the handlers of killed workers have started, and what has reached the last queue. Each stage has one
// worker at a time, whose handler passes the job on atomically with its delete (S127).

#include <cstdint>
#include <string>
#include <vector>

namespace peerq::history {

/// A handler writes this to a file before it returns.
struct JobStart {
  std::uint32_t job = 0;
  std::uint32_t stage = 0;
  /// Differs between the processes of a stage.
  std::uint32_t process = 0;
  /// The handler fails on purpose, and sends nothing.
  bool fails = false;
  /// On a clock that all processes share.
  std::int64_t at_us = 0;
  std::int64_t lease_left_us = 0;
};

struct JobHistory {
  /// The jobs are numbered from 0, and were sent to the first stage in that order.
  std::uint32_t sent = 0;
  std::uint32_t stages = 1;
  /// A job's FIFO group is its number modulo this. 0 if the jobs have no order.
  std::uint32_t groups = 0;
  /// In the order of time.
  std::vector<JobStart> starts = {};
  /// The jobs in the last queue, in its order, after all stages have drained.
  std::vector<std::uint32_t> finished = {};
};

enum class JobFault : std::uint8_t {
  lost,
  /// It was never sent, or it reached a stage without having succeeded in the previous one.
  invented,
  /// It started in a stage after it had reached a later one, or it is in the last queue twice.
  in_two_stages,
  /// It passed an earlier job of its group, or started again after a later one. Without this fault, a kill
  /// can have repeated only the latest job of each group.
  out_of_order,
  /// It had succeeded, and the same process started it again long before its lease could end.
  repeated_without_cause,
};

struct JobViolation {
  JobFault fault;
  std::string what;
};

struct JobFindings {
  /// Starts of a job that had already succeeded in that stage.
  std::uint64_t repeats = 0;
  std::vector<JobViolation> violations;
};

JobFindings check_jobs(const JobHistory& history);

}  // namespace peerq::history
