// Simulated lives of whole clusters, each with faults of other kinds: crashes, power cuts, cut links, disks
// that are slow, full or lost, pauses, calendars that jump, peers that come and go. Each life is from one
// seed and in a process of its own, so that one that dies is told too. A run of many must have met every
// situation that harness/sim/sometimes.hpp names. Further lives have their queues on spread shards, or
// instances that join and leave by themselves, or topics and unique messages, or the deploys of a
// service. Every run begins with a scripted drill for a situation that random faults hardly reach.
//
// `--seeds 0` runs that drill alone.

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <deque>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

#include "harness/crash/process.hpp"
#include "harness/crash/soak_program.hpp"
#include "harness/sim/cluster_life.hpp"
#include "harness/sim/deployment/deployment_life.hpp"
#include "harness/sim/deployment/service_life.hpp"
#include "harness/sim/send_order_drill.hpp"
#include "harness/sim/spread/spread_life.hpp"
#include "harness/sim/topics/topic_life.hpp"

namespace peerq::soak_sim {
namespace {

using test::RunKind;

/// So many lives meet everything that can be met.
constexpr std::uint64_t complete_seeds = 100;
/// By default there is one life of each other kind for this many with shared queues.
constexpr std::uint64_t seeds_per_other_seed = 5;

struct Wanted {
  std::size_t peers = 0;
  std::uint64_t steps = 0;
  RunKind kind = RunKind::shared;
};

/// Some are longer than others, and no core is to wait.
std::size_t lives_at_once() { return 2 * std::max(1U, std::thread::hardware_concurrency()); }

std::size_t peers_for(std::uint64_t seed, const Wanted& wanted) {
  if (wanted.peers != 0) return wanted.peers;
  return seed % 4 == 3 ? 5 : 3;
}

/// How to see a life again.
std::string again(std::uint64_t seed, const Wanted& wanted) {
  const auto count = [&wanted](RunKind kind) { return wanted.kind == kind ? 1 : 0; };
  return fmt::format(
      "again with: ./run soak --only sim --seeds {} --spread-seeds {} --deployment-seeds {} "
      "--topic-seeds {} --service-seeds {} --seed {} --peers {} --steps {}",
      count(RunKind::shared), count(RunKind::spread), count(RunKind::deployment), count(RunKind::topics),
      count(RunKind::service), seed, wanted.peers, wanted.steps);
}

template <class Life>
test::ClusterFacts live(std::uint64_t seed, const Wanted& wanted) {
  Life life(seed, wanted.peers);
  life.run(wanted.steps);
  life.prove();
  auto facts = life.facts();
  facts.violations = life.violations().size();
  for (const auto& violation : life.violations()) {
    fmt::print("sim: seed {}: {} ({})\n", seed, violation, again(seed, wanted));
  }
  return facts;
}

test::ClusterFacts live_as_wanted(std::uint64_t seed, const Wanted& wanted) {
  if (wanted.kind == RunKind::service) return live<test::ServiceLife>(seed, wanted);
  if (wanted.kind == RunKind::topics) return live<test::TopicLife>(seed, wanted);
  if (wanted.kind == RunKind::deployment) return live<test::DeploymentLife>(seed, wanted);
  if (wanted.kind == RunKind::spread) return live<test::SpreadLife>(seed, wanted);
  return live<test::ClusterLife>(seed, wanted);
}

/// A life in a process of its own.
struct LifeApart {
  std::uint64_t seed = 0;
  Wanted wanted;
  pid_t process = 0;
  /// A pipe that the facts come through.
  int facts = -1;
};

LifeApart begin_apart(std::uint64_t seed, const Wanted& wanted) {
  int ends[2];
  if (pipe(ends) != 0) throw std::system_error(errno, std::generic_category(), "pipe");
  const pid_t process = crash::start_fork([&] {
    const auto facts = live_as_wanted(seed, wanted);
    return write(ends[1], &facts, sizeof(facts)) == sizeof(facts) ? 0 : 1;
  });
  close(ends[1]);
  return {seed, wanted, process, ends[0]};
}

/// None: the process died of it.
std::optional<test::ClusterFacts> end_apart(const LifeApart& life) {
  test::ClusterFacts facts;
  const bool whole = read(life.facts, &facts, sizeof(facts)) == sizeof(facts);
  close(life.facts);
  return crash::wait_for(life.process).clean() && whole ? std::optional(facts) : std::nullopt;
}

/// Tells what no life has met; whether there was nothing of that kind.
bool has_met_all(const test::Met& met, RunKind kind, const crash::SoakProgram& program) {
  bool has_all = true;
  for (std::size_t i = 0; i < met.size(); ++i) {
    const auto situation = static_cast<test::Sometimes>(i);
    if (met[i] != 0 || test::run_kind_of(situation) != kind) continue;
    program.say(fmt::format("sim: no life has met {}", test::name_of(situation)));
    has_all = false;
  }
  return has_all;
}

/// Tells which checker could not decide more than a twentieth; whether there was none.
bool has_decided_enough(const test::Tallies& tallies, const crash::SoakProgram& program) {
  bool enough = true;
  for (std::size_t i = 0; i < tallies.size(); ++i) {
    if (tallies[i].undecided * 20 <= tallies[i].checked) continue;
    program.say(
        fmt::format("sim: I{}: {} of {} could not be decided", i, tallies[i].undecided, tallies[i].checked));
    enough = false;
  }
  return enough;
}

/// A short run need not meet everything.
bool is_enough(std::uint64_t seeds, const test::ClusterFacts& sum, RunKind kind,
               const crash::SoakProgram& program) {
  return seeds < complete_seeds ||
         (has_met_all(sum.met, kind, program) && has_decided_enough(sum.tallies, program));
}

/// Runs this many lives, beginning with the program's seed, and returns their sum.
test::ClusterFacts live_all(std::uint64_t seeds, const Wanted& wanted, const crash::SoakProgram& program) {
  test::ClusterFacts sum;
  std::deque<LifeApart> under_way;
  for (std::uint64_t begun = 0, ended = 0; ended < seeds; ++ended) {
    for (; begun < seeds && under_way.size() < lives_at_once(); ++begun) {
      Wanted life = wanted;
      const std::uint64_t seed = program.seed() + begun;
      life.peers = peers_for(seed, wanted);
      under_way.push_back(begin_apart(seed, life));
    }
    const LifeApart life = under_way.front();
    under_way.pop_front();
    if (const auto facts = end_apart(life)) {
      sum.add(*facts);
    } else {
      program.say(fmt::format("sim: seed {} died ({})", life.seed, again(life.seed, life.wanted)));
      ++sum.violations;
    }
    program.progress(fmt::format("{} lives, {} messages", ended + 1, sum.acknowledged));
  }
  return sum;
}

/// Runs the drill with the program's seed, in a process of its own.
bool passes_drill(const Wanted& wanted, const crash::SoakProgram& program) {
  const std::uint64_t seed = program.seed();
  const std::size_t peers = peers_for(seed, wanted);
  const crash::Ended ended = crash::wait_for(crash::start_fork([&] {
    const auto violations = test::SendOrderDrill(seed, peers).run();
    for (const auto& violation : violations) program.say("sim: send order drill: " + violation);
    return violations.empty() ? 0 : 1;
  }));
  if (ended.clean()) return true;
  program.say(
      fmt::format("sim: the send order drill failed with {} "
                  "(again with: ./run soak --only sim --seeds 0 --seed {} --peers {})",
                  ended.text(), seed, peers));
  return false;
}

}  // namespace

int run(int count, char** arguments) {
  crash::SoakProgram program("sim", "Runs simulated lives of clusters and checks what they promise.");
  std::uint64_t seeds = 100;
  Wanted wanted{.peers = 0, .steps = 30};
  program.options().add_option("--seeds", seeds, "how many lives with shared queues");
  std::optional<std::uint64_t> chosen_spread_seeds;
  program.options().add_option("--spread-seeds", chosen_spread_seeds,
                               "how many lives with spread queues; left out: a fifth of --seeds");
  std::optional<std::uint64_t> chosen_deployment_seeds;
  program.options().add_option(
      "--deployment-seeds", chosen_deployment_seeds,
      "how many lives with auto_join and zones; left out: a fifth of --seeds, or none with --spread-seeds");
  std::optional<std::uint64_t> chosen_topic_seeds;
  program.options().add_option("--topic-seeds", chosen_topic_seeds,
                               "how many runs with topics and unique messages; left out: as above");
  std::optional<std::uint64_t> chosen_service_seeds;
  program.options().add_option(
      "--service-seeds", chosen_service_seeds,
      "how many runs with deploys and instances that come and go; left out: as above");
  program.options()
      .add_option("--steps", wanted.steps, "how many faults and repairs each run has")
      ->check(CLI::PositiveNumber);
  program.options()
      .add_option("--peers", wanted.peers, "3 or 5; left out: both in turn")
      ->check(CLI::IsMember({3, 5}));
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  const std::uint64_t failed_drills = passes_drill(wanted, program) ? 0 : 1;
  const auto began = std::chrono::steady_clock::now();
  const std::uint64_t usual_seeds = seeds / seeds_per_other_seed;
  const std::uint64_t spread_seeds = chosen_spread_seeds.value_or(usual_seeds);
  const std::uint64_t deployment_seeds =
      chosen_deployment_seeds.value_or(chosen_spread_seeds ? 0 : usual_seeds);
  const std::uint64_t topic_seeds = chosen_topic_seeds.value_or(chosen_spread_seeds ? 0 : usual_seeds);
  const std::uint64_t service_seeds = chosen_service_seeds.value_or(chosen_spread_seeds ? 0 : usual_seeds);
  test::ClusterFacts sum;
  bool is_complete = true;
  for (const auto& [kind, lives] :
       {std::pair(RunKind::shared, seeds), std::pair(RunKind::spread, spread_seeds),
        std::pair(RunKind::deployment, deployment_seeds), std::pair(RunKind::topics, topic_seeds),
        std::pair(RunKind::service, service_seeds)}) {
    wanted.kind = kind;
    const test::ClusterFacts facts = live_all(lives, wanted, program);
    is_complete = is_enough(lives, facts, kind, program) && is_complete;
    sum.add(facts);
  }
  const std::chrono::duration<double, std::ratio<60>> took = std::chrono::steady_clock::now() - began;
  const std::string words = fmt::format(
      "seeds {} spread_seeds {} deployment_seeds {} topic_seeds {} service_seeds {} messages {} "
      "deliveries {} crashes {} leaders {} checkpoints {} states {} moves {} node_hours_per_minute {:.1f}",
      seeds, spread_seeds, deployment_seeds, topic_seeds, service_seeds, sum.acknowledged, sum.deliveries,
      sum.crashes, sum.leaders, sum.checkpoints, sum.states,
      sum.met[static_cast<std::size_t>(test::Sometimes::replica_moved)],
      static_cast<double>(sum.node_seconds) / 3600 / took.count());
  const bool has_worked =
      sum.acknowledged > 0 || seeds + spread_seeds + deployment_seeds + topic_seeds + service_seeds == 0;
  return program.finish(words, sum.violations + failed_drills, has_worked && is_complete);
}

}  // namespace peerq::soak_sim
