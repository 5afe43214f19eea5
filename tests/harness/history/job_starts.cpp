#include "harness/history/job_starts.hpp"

#include <fmt/format.h>

#include <optional>
#include <utility>

namespace peerq::history {

namespace {

class JobChecker {
 public:
  explicit JobChecker(const JobHistory& history)
      : history_(history), jobs_(history.sent), latest_of_group_(history.groups) {}

  JobFindings run() && {
    for (const JobStart& start : history_.starts) {
      if (!was_sent(start.job)) continue;
      if (history_.groups != 0) check_order(start);
      check_stage(start);
    }
    check_last_queue();
    return std::move(findings_);
  }

 private:
  struct Progress {
    /// The furthest stage in which the job has started.
    std::uint32_t stage = 0;
    /// The number of stages in which it has succeeded.
    std::uint32_t passed = 0;
    const JobStart* latest = nullptr;
    std::uint32_t finished = 0;
  };

  void report(JobFault fault, std::uint32_t job, const std::string& what) {
    findings_.violations.push_back({fault, fmt::format("job {} {}", job, what)});
  }

  bool was_sent(std::uint32_t job) {
    if (job >= history_.sent) report(JobFault::invented, job, "was never sent");
    return job < history_.sent;
  }

  void check_order(const JobStart& start) {
    const std::uint32_t group = start.job % history_.groups;
    const std::optional<std::uint32_t> previous = std::exchange(latest_of_group_[group], start.job);
    if (!previous) {
      if (start.job != group) report(JobFault::out_of_order, start.job, "started first in its group");
      return;
    }
    const bool is_next = start.job == *previous + history_.groups && jobs_[*previous].passed > 0;
    if (start.job != *previous && !is_next)
      report(JobFault::out_of_order, start.job, fmt::format("started right after job {}", *previous));
  }

  void check_stage(const JobStart& start) {
    Progress& job = jobs_[start.job];
    if (start.stage < job.stage) {
      return report(JobFault::in_two_stages, start.job,
                    fmt::format("started in stage {} after stage {}", start.stage, job.stage));
    }
    if (start.stage > job.passed)
      report(JobFault::invented, start.job, fmt::format("started in stage {} too early", start.stage));
    if (start.stage < job.passed) check_repeat(*job.latest, start);
    job.stage = start.stage;
    if (!start.fails) job.passed = start.stage + 1;
    job.latest = &start;
  }

  /// A stalled machine or a failover can cost a living worker its lease, so it may repeat the job. It gives
  /// a lease up shortly before the end (S65), which is why half of the time is enough.
  void check_repeat(const JobStart& earlier, const JobStart& start) {
    ++findings_.repeats;
    const std::int64_t waited_us = start.at_us - earlier.at_us;
    if (earlier.fails || earlier.process != start.process || waited_us >= earlier.lease_left_us / 2) return;
    report(JobFault::repeated_without_cause, start.job,
           fmt::format("started again in stage {} after {} us, without a kill", start.stage, waited_us));
  }

  void check_last_queue() {
    std::vector<std::uint32_t> last_of_group(history_.groups);
    for (const std::uint32_t job : history_.finished) {
      if (!was_sent(job)) continue;
      if (++jobs_[job].finished == 2) report(JobFault::in_two_stages, job, "is in the last queue twice");
      if (jobs_[job].passed < history_.stages)
        report(JobFault::invented, job, "is in the last queue, but has not succeeded in every stage");
      if (history_.groups == 0) continue;
      const std::uint32_t previous = std::exchange(last_of_group[job % history_.groups], job);
      if (previous > job)
        report(JobFault::out_of_order, job, fmt::format("is behind job {} in the last queue", previous));
    }
    for (std::uint32_t job = 0; job < history_.sent; ++job) {
      if (jobs_[job].finished == 0)
        report(JobFault::lost, job, fmt::format("was lost after {} stages", jobs_[job].passed));
    }
  }

  const JobHistory& history_;
  std::vector<Progress> jobs_;
  std::vector<std::optional<std::uint32_t>> latest_of_group_;
  JobFindings findings_;
};

}  // namespace

JobFindings check_jobs(const JobHistory& history) { return JobChecker(history).run(); }

}  // namespace peerq::history
