// kill -9: a process at work on one directory is killed again and again, or with --peers those of a cluster;
// at the end everything is checked. Without --peers, as many kills then hit a store while it shrinks, and
// as many a consumer whose handlers pass their jobs on.

#include <fmt/format.h>

#include "harness/crash/kill.hpp"
#include "harness/crash/kill_passing_on.hpp"
#include "harness/crash/kill_peers.hpp"
#include "harness/crash/kill_shrink.hpp"
#include "harness/crash/soak_program.hpp"

namespace peerq::soak_kill {

int run(int count, char** arguments) {
  using namespace peerq::crash;
  SoakProgram program(
      "kill", "Kills a process at work on a data directory again and again, and checks what is left.");
  KillOptions options;
  program.options().add_option("--cycles", options.cycles, "how many kills")->check(CLI::PositiveNumber);
  std::size_t peers = 1;
  program.options()
      .add_option("--peers", peers, "how many processes are peers of one cluster; 1: a node alone")
      ->check(CLI::IsMember({1, 3, 5}));
  if (const int status = program.parse(count, arguments); status != go_on) return status;
  options.seed = program.seed();
  options.progress = [&](std::uint64_t cycles) { program.progress(fmt::format("{} cycles", cycles)); };
  options.report = [&](const std::string& line) { program.say(line); };
  const KillResult result = peers == 1 ? run_kill(options) : run_kill_peers(options, peers);
  const KillResult shrinking = peers == 1 ? run_kill_shrink(options) : KillResult();
  const KillResult passing_on = peers == 1 ? run_kill_passing_on(options) : KillResult();
  const std::string particular =
      peers == 1 ? fmt::format(" killed_shrinks {} killed_consumers {}", shrinking.cycles, passing_on.cycles)
                 : fmt::format(" pauses {} restarts_of_all {}", result.pauses, result.restarts_of_all);
  const std::string words =
      fmt::format("cycles {}{} records {} duplicates {} recovery_p99_ms {} lost {}", result.cycles,
                  particular, result.records, result.duplicates, result.recovery_p99_ms,
                  result.lost + shrinking.lost + passing_on.lost);
  const std::uint64_t violations = result.violations + shrinking.violations + passing_on.violations;
  return program.finish(words, violations, result.cycles == options.cycles);
}

}  // namespace peerq::soak_kill
