// kill -9 of default workers whose handlers return their sends: in a pipeline of three stages, and on a FIFO
// queue of 100 groups. One stage takes batches, one is held back by a `block` queue, and some jobs fail once.
// In the end all queues must drain, and harness/history/job_starts.hpp checks what the handlers have logged.
//
// The settings are:
// - directory: the workers share a data directory, and one of them is its host;
// - peers: they are clients of three peers, whose leader is killed too;
// - mixed: the same, but one peer is the last release. The FIFO window must stay closed until its upgrade.
//
// The leases that each kill leaves behind show whether its window was open. A run fails if too few were.

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <exception>
#include <string>
#include <vector>

#include "harness/crash/soak_program.hpp"
#include "peers.hpp"
#include "setting.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::workers {

namespace {

struct Plan {
  std::uint64_t cycles = 200;
  std::vector<std::string> settings{"directory", "peers", "mixed"};
  std::string release_dir;
};

void run_setting(const crash::SoakProgram& program, const Plan& plan, const std::string& name,
                 const std::string& directory, Totals& totals) {
  if (name == "directory") {
    Setting setting(program, name, directory, nullptr, totals);
    setting.run({.kills = plan.cycles});
    return setting.finish();
  }
  const bool is_mixed = name == "mixed";
  const upgrade::Version current = upgrade::current_version();
  Peers peers(directory,
              is_mixed ? upgrade::released_version(plan.release_dir, upgrade::last_release) : current,
              current);
  Setting setting(program, name, directory, &peers, totals);
  // Each peer leads, and is killed, at least once.
  const std::uint64_t failovers = std::max<std::uint64_t>(plan.cycles / 10, Peers::count);
  setting.run({.kills = plan.cycles, .failovers = failovers, .opens_fifo_window = !is_mixed});
  if (is_mixed) setting.run_with_upgrade(current, {.kills = 10});
  setting.finish();
}

int run(int count, char** arguments) {
  crash::SoakProgram program("workers",
                             "Kills the workers of a pipeline and of a FIFO queue, and their peers.");
  Plan plan;
  program.options()
      .add_option("--cycles", plan.cycles, "how many kills of each workload in each setting")
      ->check(CLI::PositiveNumber);
  program.options()
      .add_option("--settings", plan.settings, "separated by commas; left out: all")
      ->delimiter(',')
      ->check(CLI::IsMember(plan.settings));
  program.options()
      .add_option("--released", plan.release_dir,
                  "for `mixed`: where the releases are built, each in a folder named after its commit")
      ->envname("PEERQ_RELEASED")
      ->check(CLI::ExistingDirectory);
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  if (std::ranges::contains(plan.settings, "mixed") && plan.release_dir.empty()) {
    program.say("workers: the setting `mixed` needs --released");
    return 2;
  }

  test::TemporaryDirectory scratch("workers", test::TemporaryDirectory::Where::disk);
  Totals totals;
  try {
    for (const std::string& name : plan.settings)
      run_setting(program, plan, name, scratch.inside(name), totals);
  } catch (const std::exception& error) {
    program.say(fmt::format("workers: {}", error.what()));
    ++totals.violations;
  }
  if (totals.violations != 0 && scratch.keep())
    program.say("workers: logs and data are kept in " + scratch.path());
  return program.finish(
      fmt::format("settings {} pipeline_kills {} fifo_kills {} failovers {} jobs {} lost {}",
                  plan.settings.size(), totals.pipeline_kills, totals.fifo_kills, totals.failovers,
                  totals.jobs, totals.lost),
      totals.violations);
}

}  // namespace

}  // namespace peerq::workers

int main(int count, char** arguments) {
  return peerq::crash::run_soak("workers", peerq::workers::run, count, arguments);
}
