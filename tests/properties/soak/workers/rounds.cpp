#include "rounds.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <functional>
#include <optional>
#include <stdexcept>
#include <thread>

#include "harness/history/recorder.hpp"
#include "integration/support/forked_process.hpp"
#include "support/eventually.hpp"
#include "support/random.hpp"

namespace peerq::workers {

namespace {

using namespace std::chrono_literals;
using Workers = std::array<std::optional<test::ForkedProcess>, stages_max>;

/// A window grows by one message with each job, so it is wide after this many.
constexpr std::uint32_t fuse_min = 40;
/// A worker that has started nothing for this long has run out of jobs or of room.
constexpr Microseconds idle_time = 150ms;

void log_errors_of(const Lane& lane) {
  if (std::freopen(lane.file(".log").c_str(), "a", stderr) == nullptr)
    throw std::runtime_error("cannot open " + lane.file(".log"));
  if (std::setvbuf(stderr, nullptr, _IONBF, 0) != 0) throw std::runtime_error("cannot unbuffer the log");
}

/// The step's own waits have limits.
void run_step(const char* name, const std::function<void()>& step) {
  const crash::Ended ended = crash::wait_for(crash::start_fork([&step] {
    step();
    return 0;
  }));
  if (!ended.clean()) throw std::runtime_error(fmt::format("the {} ended with {}", name, ended.text()));
}

class Round {
 public:
  Round(const Lane& lane, test::Random& random)
      : lane_(lane), pauses_(history::monotonic_us() < lane.ledger->pause_until_us) {
    ++lane.state().rounds;
    for (std::uint32_t stage = 0; stage < lane.stages(); ++stage) {
      lane.state().active_at_us.at(stage) = 0;
      const Fuse fuse{.jobs = jobs_before_kill(stage, random), .delay = Microseconds(random.below(2'000))};
      workers_.at(stage).emplace([&] { work(lane, stage, fuse); });
    }
  }

  void await_kills() {
    test::wait_until("the workers have done their jobs", [this] {
      for (std::uint32_t stage = 0; stage < lane_.stages(); ++stage) {
        if (workers_.at(stage)) watch(stage);
      }
      return std::ranges::none_of(workers_, [](const auto& worker) { return worker.has_value(); });
    });
  }

  void count() const {
    Phase& phase = lane_.ledger->phase;
    const LaneLedger& state = lane_.state();
    for (std::uint32_t stage = 0; stage < lane_.stages(); ++stage) {
      Kills& kills = lane_.is_fifo() ? phase.fifo : phase.pipeline.at(stage);
      const bool was_open = state.leases.at(stage) > closed_window_leases_max;
      kills.leases += state.leases.at(stage);
      if (was_open) ++kills.in_open_window;
      if (was_open && pauses_ && lane_.is_fifo()) ++phase.opened_after_pause;
      ++kills.count;
    }
    if (was_idle_.at(held_back_stage) && state.leases.at(held_back_stage) > state.room) ++phase.held_back;
  }

 private:
  std::uint32_t jobs_before_kill(std::uint32_t stage, test::Random& random) const {
    if (pauses_) return fuse_max;
    // In every other round, this stage goes on until it is held back.
    if (stage == held_back_stage && lane_.state().rounds % 2 == 1) return 0;
    // The first stage does more than the others, so that they have a backlog too.
    const std::uint32_t low = !lane_.is_fifo() && stage == 0 ? fuse_max * 3 / 4 : fuse_min;
    const std::uint32_t high = stage == 0 ? fuse_max : fuse_max / 2;
    return low + static_cast<std::uint32_t>(random.below(high - low));
  }

  void watch(std::uint32_t stage) {
    if (const std::optional<crash::Ended> ended = workers_.at(stage)->ended()) {
      if (ended->signal != SIGKILL)
        throw std::runtime_error(fmt::format("the worker of stage {} ended with {}", stage, ended->text()));
    } else if (is_stuck(stage)) {
      was_idle_.at(stage) = true;
    } else {
      return;
    }
    workers_.at(stage).reset();
    run_step("survey", [&] { survey(lane_, stage); });
  }

  /// The first stage lacks new jobs if most of its backlog were redeliveries, which its fuse does not count.
  bool is_stuck(std::uint32_t stage) const {
    const std::int64_t active_at_us = lane_.state().active_at_us.at(stage);
    if (active_at_us == 0 || lane_.ledger->lacks_leader) return false;
    const Microseconds idle(history::monotonic_us() - active_at_us);
    if (stage == 0) return !pauses_ && idle > 2 * lease;
    const bool lacks_neighbour =
        !workers_.at(stage - 1) || (stage == held_back_stage && !workers_.at(stage + 1));
    return lacks_neighbour && idle > idle_time;
  }

  const Lane& lane_;
  const bool pauses_;
  Workers workers_;
  std::array<bool, stages_max> was_idle_{};
};

}  // namespace

void kill_workers(const Lane& lane, std::uint64_t seed) {
  log_errors_of(lane);
  test::Random random(seed, lane.index);
  // Workers that run at the same time slow each other down, which narrows their windows.
  std::this_thread::sleep_for(lease * lane.index / lane.ledger->lanes.size());
  do {
    run_step("process that tends the queues", [&lane] { tend(lane); });
    if (lane.ledger->phase.is_over) return;
    Round round(lane, random);
    round.await_kills();
    round.count();
  } while (!lane.ledger->phase.is_over);
}

void drain(const Lane& lane) {
  log_errors_of(lane);
  ++lane.state().rounds;
  Workers workers;
  for (std::uint32_t stage = 0; stage < lane.stages(); ++stage)
    workers.at(stage).emplace([&] { work(lane, stage, {}); });
  run_step("audit", [&lane] { audit(lane); });
  for (auto& worker : workers) {
    if (worker && worker->ended()) throw std::runtime_error("a worker ended during the drain");
  }
}

}  // namespace peerq::workers
