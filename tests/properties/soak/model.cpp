// The engine against the reference model, for as many steps as asked for: the settings take turns.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "harness/crash/soak_program.hpp"
#include "harness/model/catalog_run.hpp"
#include "harness/model/systems.hpp"
#include "harness/model/topic_model.hpp"
#include "support/random.hpp"

namespace peerq::soak_model {
namespace {

using namespace peerq::model;

/// Of 100 steps, how many in which setting.
struct Share {
  std::string_view setting;
  std::uint64_t percent;
};
constexpr std::array<Share, 7> shares = {{{"naive", 44},
                                          {"codec", 25},
                                          {"memory", 10},
                                          {"delta", 12},
                                          {"lmdb", 3},
                                          {"catalog", 5},
                                          {"topics", 1}}};

class ModelSoak {
 public:
  ModelSoak(peerq::crash::SoakProgram& program, std::uint64_t steps, std::string only)
      : program_(program), steps_(steps), only_(std::move(only)), dice_(program.seed()) {}

  void run() {
    while (done_.steps < steps_ && done_.violation.empty()) {
      for (const auto& share : shares) {
        if (!only_.empty() && only_ != share.setting) continue;
        const std::uint64_t round = std::min<std::uint64_t>(steps_, 200'000);
        const std::uint64_t steps =
            only_.empty() ? std::max<std::uint64_t>(1, round * share.percent / 100) : round;
        if (done_.steps < steps_ && done_.violation.empty()) part(share.setting, steps);
      }
    }
    if (!done_.violation.empty()) program_.say(done_.violation);
    program_.say("model: met" + situations());
  }

  const LogResult& done() const noexcept { return done_; }

 private:
  void part(std::string_view name, std::uint64_t steps) {
    const std::uint64_t seed = dice_.next();
    const std::uint64_t before = done_.steps;
    LogResult result;
    if (name == "catalog") {
      result = run_catalog_logs(make_catalog_system, seed, steps);
    } else if (name == "topics") {
      result.violation = run_topic_model(seed, steps).difference;
      result.steps = steps;
    } else {
      const auto& chosen = setting(name);
      result = run_logs(chosen.make, seed, steps, chosen.options, [&](std::uint64_t now) {
        program_.progress(fmt::format("{} of {} steps, {}", before + now, steps_, name));
      });
    }
    if (!result.violation.empty()) {
      result.violation =
          fmt::format("{}\nmodel: found in setting {} with log seed {}", result.violation, name, seed);
    }
    done_.add(result);
  }

  std::string situations() const {
    std::string text;
    for (std::size_t i = 0; i < done_.met.size(); ++i) {
      text += fmt::format(" {} {}", name_of(static_cast<Situation>(i)), done_.met[i]);
    }
    return text;
  }

  peerq::crash::SoakProgram& program_;
  std::uint64_t steps_;
  std::string only_;
  peerq::test::Random dice_;
  LogResult done_;
};

}  // namespace

int run(int count, char** arguments) {
  peerq::crash::SoakProgram program("model", "Runs random logs on the engine and on the reference model.");
  std::uint64_t steps = 1'000'000;
  std::string only;
  program.options().add_option("--steps", steps, "how many commands")->check(CLI::PositiveNumber);
  std::vector<std::string> settings;
  for (const Share& share : shares) settings.emplace_back(share.setting);
  program.options().add_option("--only", only, "only this setting")->check(CLI::IsMember(settings));
  if (const int status = program.parse(count, arguments); status != peerq::crash::go_on) return status;
  ModelSoak soak(program, steps, only);
  soak.run();
  const auto& done = soak.done();
  return program.finish(fmt::format("steps {}", done.steps), done.violation.empty() ? 0 : 1,
                        done.steps >= steps);
}

}  // namespace peerq::soak_model
