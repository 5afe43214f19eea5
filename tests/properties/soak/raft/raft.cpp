// Raft groups in virtual time, a life for each seed, and the tests of each rule that libraft needs. Each in a
// process of its own, as what breaks a rule can break the process.

#include <fmt/format.h>

#include <catch2/catch_session.hpp>
#include <functional>

#include "harness/crash/process.hpp"
#include "harness/crash/soak_program.hpp"
#include "harness/raft/chaos.hpp"

namespace {

using namespace peerq;

/// Whether `work` says yes, and lives to say it.
bool holds(const std::function<bool()>& work) {
  return crash::wait_for(crash::start_fork([&] { return work() ? 0 : 1; })).clean();
}

bool keeps_rules() {
  return holds([] {
    Catch::Session session;
    session.configData().abortAfter = 1;  // what comes behind a broken rule may never end
    return session.run() == 0;
  });
}

bool survives(std::uint64_t seed) {
  return holds([seed] {
    const auto violations = support::live_through_chaos(seed);
    for (const auto& violation : violations) fmt::print("{}\n", violation);
    return violations.empty();
  });
}

int run(int count, char** arguments) {
  crash::SoakProgram program("raft", "Raft groups under every fault, and the rules that libraft needs");
  std::uint64_t seeds = 1'000;
  program.options().add_option("--seeds", seeds, "how many lives");
  bool lives_only = false;
  program.options().add_flag("--lives-only", lives_only,
                             "without the tests of the rules; ends at a violation");
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;

  std::uint64_t violations = lives_only || keeps_rules() ? 0 : 1;
  std::uint64_t lived = 0;
  for (; lived < seeds && !(lives_only && violations > 0); ++lived) {
    program.progress(fmt::format("{} of {}", lived, seeds));
    const std::uint64_t seed = program.seed() + lived;
    if (survives(seed)) continue;
    ++violations;
    program.say(fmt::format("raft: seed {} failed (again with: ./run soak --only raft --seeds 1 --seed {})",
                            seed, seed));
  }
  return program.finish(fmt::format("seeds {}", lived), violations);
}

}  // namespace

int main(int count, char** arguments) { return peerq::crash::run_soak("raft", run, count, arguments); }
