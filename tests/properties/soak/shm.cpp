// Shared memory with peers that are killed at any moment and at every step, and with peers that write
// anything into it.

#include <fmt/format.h>

#include "harness/crash/soak_program.hpp"
#include "harness/shm/hostile_peers.hpp"
#include "harness/shm/killed_peers.hpp"

namespace peerq::soak_shm {

int run(int count, char** arguments) {
  using namespace peerq;
  crash::SoakProgram program("shm", "Kills peers at shared memory, and lets others write anything into it.");
  std::uint64_t cycles = 1'000;
  std::uint64_t runs = 1'000'000;
  program.options().add_option("--cycles", cycles, "how many kills of each kind")->check(CLI::PositiveNumber);
  program.options().add_option("--runs", runs, "how many hostile connections")->check(CLI::PositiveNumber);
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;

  const auto killed = test::run_killed_peers({.kills = cycles, .seed = program.seed()});
  const auto stepped = test::run_killed_peers({.kills = cycles, .seed = program.seed(), .is_by_step = true});
  program.progress(fmt::format("{} kills", killed.kills + stepped.kills));
  const auto hostile = test::run_hostile_peers({.rounds = runs, .seed = program.seed()});
  for (const auto& violation : {killed.first_violation, stepped.first_violation, hostile.first_violation}) {
    if (!violation.empty()) program.say(violation);
  }
  const std::uint64_t violations = killed.violations + stepped.violations + hostile.violations;
  const bool complete =
      killed.connections > 0 && stepped.connections == stepped.kills && hostile.rounds == runs;
  const std::string words =
      fmt::format("kills {} steps {} frames {} hostile {}", killed.kills + stepped.kills, stepped.steps,
                  killed.frames + stepped.frames, hostile.rounds);
  return program.finish(words, violations, complete);
}

}  // namespace peerq::soak_shm
