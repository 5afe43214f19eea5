// Progress: the node keeps working, or says that it has failed, under a full disk, changing limits, failing
// allocations, wrong clocks and very short process lives.
//
// Each seed is a trial on a tmpfs of its own, which several processes use in turn through the public API.
// `RunPlan` in trial.cpp has the faults. A seed repeats the choices, but not the timing. These are
// violations:
// - A call overruns its timeout, or the process crashes.
// - A call ends with `timeout`, `outcome_unknown` or `node_failed`, although no allocation has failed.
// - Opening, reading, receiving, deleting or purging is refused for lack of space.
// - The node is ready before and after a send that fails; with `storage_full`, several times in a row.
// - A lease ends early, or a message is altered, or is delivered after its delete or its refused send.
// - A message that is sent after a step of the clock is late, or a remedy expires or releases it.
// - Six hours later, with the disk and the limit unchanged, a queue cannot be drained or purged.
// - A second process opens the directory after files were removed or replaced under the running node.
// - After all faults have ended, an acknowledged message is missing, a session has not expired, or a new
//   timer is not on time.

#include <fmt/format.h>

#include <atomic>
#include <vector>

#include "harness/crash/process.hpp"
#include "harness/crash/soak_program.hpp"
#include "shared.hpp"
#include "support/failing_allocations.ipp"
#include "support/sandbox.hpp"
#include "support/temporary_directory.hpp"
#include "trial.hpp"

namespace {

using namespace peerq;

struct Totals {
  std::atomic<std::uint64_t> started = 0;
  std::atomic<std::uint64_t> finished = 0;
  std::atomic<std::uint64_t> runs = 0;
  std::atomic<std::uint64_t> acknowledged = 0;
  std::atomic<std::uint64_t> failed_allocations = 0;
  std::atomic<std::uint64_t> full_disks = 0;
  std::atomic<std::uint64_t> violations = 0;
};

/// A violation can take a whole timeout to show, so a run ends after this many.
constexpr std::uint64_t violations_max = 20;

int run_trials(const crash::SoakProgram& program, std::uint64_t seeds, progress::Faults faults,
               Totals& totals) {
  const test::TemporaryDirectory scratch("progress");
  for (std::uint64_t i = totals.started++; i < seeds && totals.violations < violations_max;
       i = totals.started++) {
    const std::uint64_t seed = program.seed() + i;
    const progress::TrialResult result = progress::run_trial(seed, faults, scratch.path());
    totals.runs += result.runs;
    totals.acknowledged += result.acknowledged;
    totals.failed_allocations += result.failed_allocations;
    totals.full_disks += result.full_disks;
    program.progress(fmt::format("{} seeds", ++totals.finished));
    if (result.violation.empty()) continue;
    ++totals.violations;
    program.say(fmt::format("--seeds 1 --seed {}: {}", seed, result.violation));
  }
  return 0;
}

int run(int count, char** arguments) {
  crash::SoakProgram program("progress",
                             "Uses a node at random under ordinary faults and checks that work goes on.");
  std::uint64_t seeds = 100;
  std::size_t workers = 4;
  program.options().add_option("--seeds", seeds, "number of trials")->check(CLI::PositiveNumber);
  program.options().add_option("--workers", workers, "trials at a time")->check(CLI::Range(1, 16));
  progress::Faults faults;
  program.options().add_option("--space", faults.space, "0: no full disks or limits");
  program.options().add_option("--allocations", faults.allocations, "0: no failing allocations");
  program.options().add_option("--clocks", faults.clocks, "0: no wrong clocks");
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  sandbox::enter_sandbox();
  const progress::Shared<Totals> totals;
  std::vector<pid_t> children(workers);
  for (pid_t& child : children)
    child = crash::start_fork([&] { return run_trials(program, seeds, faults, *totals); });
  for (const pid_t child : children) crash::wait_for(child);
  // A longer run in which a fault never took effect has tested too little.
  const bool had_faults = totals->acknowledged > 0 &&
                          (totals->failed_allocations > 0 || !faults.allocations) &&
                          (totals->full_disks > 0 || !faults.space);
  const std::string words =
      fmt::format("seeds {} runs {} acknowledged {} failed_allocations {} full_disks {}",
                  totals->finished.load(), totals->runs.load(), totals->acknowledged.load(),
                  totals->failed_allocations.load(), totals->full_disks.load());
  return program.finish(words, totals->violations, totals->finished == seeds && (had_faults || seeds < 20));
}

}  // namespace

int main(int count, char** arguments) { return crash::run_soak("progress", run, count, arguments); }
