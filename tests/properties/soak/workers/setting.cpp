#include "setting.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <limits>
#include <memory>
#include <stdexcept>
#include <thread>
#include <utility>

#include "harness/history/recorder.hpp"
#include "harness/storage/whole_file.hpp"
#include "rounds.hpp"

namespace peerq::workers {

namespace {

using namespace std::chrono_literals;

/// A worker notices a change within a second (S126).
constexpr Microseconds time_to_notice_upgrade = 1'500ms;

std::uint64_t pipeline_kills(const Phase& phase) {
  std::uint64_t sum = 0;
  for (const Kills& kills : phase.pipeline) sum += kills.count;
  return sum;
}

/// A busy machine closes windows, so a phase may need more kills than its goal, but not without end.
bool has_tried_enough(const Phase& phase, const Goal& goal) {
  return std::min(pipeline_kills(phase), phase.fifo.count.load()) >= 2 * goal.kills + 60;
}

double ratio(const Count& sum, const Count& count) {
  return static_cast<double>(sum) / static_cast<double>(std::max<std::uint64_t>(count, 1));
}

std::string words_of(const std::string& stage, const Kills& kills) {
  return fmt::format("{} kills {} in_open_window {} leases_per_kill {:.1f}", stage, kills.count.load(),
                     kills.in_open_window.load(), ratio(kills.leases, kills.count));
}

std::string words_of(const std::string& workload, const Audit& audit) {
  return fmt::format("{} jobs {} repeats {} failed_starts {} jobs_per_commit {:.1f}", workload,
                     audit.jobs.load(), audit.repeats.load(), audit.failures.load(),
                     ratio(audit.commit_sizes, audit.committed));
}

std::string last_words_of(const Lane& lane) {
  const std::string log = test::read_file(lane.file(".log"));
  return log.substr(log.size() - std::min<std::size_t>(log.size(), 600));
}

}  // namespace

Setting::Setting(const crash::SoakProgram& program, std::string name, const std::string& directory,
                 Peers* peers, Totals& totals)
    : program_(program), name_(std::move(name)), peers_(peers), totals_(totals) {
  std::filesystem::create_directory(directory);
  const auto open_service = [directory, peers](const std::string& lane) {
    if (peers != nullptr) return peers->connect();
    return Client::open({.data_dir = directory + "/" + lane}).value();
  };
  for (std::size_t index = 0; index < ledger_->lanes.size(); ++index)
    lanes_.push_back({index, directory, open_service, &*ledger_});
}

void Setting::run(const Goal& goal) {
  start_phase();
  for (std::uint64_t done = 0; done < goal.failovers; ++done) {
    await([&] { return ledger_->phase.fifo.count >= done * goal.kills / goal.failovers; });
    fail_over(done % Peers::count);
  }
  end_phase(name_, goal);
}

void Setting::run_with_upgrade(const upgrade::Version& version, const Goal& goal) {
  ledger_->pause_until_us = std::numeric_limits<std::int64_t>::max();
  start_phase();
  await([this] { return ledger_->phase.paused == fifo_lanes; });
  peers_->upgrade(0, version);
  ledger_->pause_until_us = history::monotonic_us() + time_to_notice_upgrade.count();
  end_phase(name_ + ", upgraded", goal);
  const std::uint64_t opened = ledger_->phase.opened_after_pause;
  program_.say(
      fmt::format("workers: {}, upgraded: running_fifo_workers {} opened {}", name_, fifo_lanes, opened));
  if (opened == 0) report("no FIFO worker that ran through the upgrade has opened its window");
}

void Setting::finish() {
  start_lanes(drain);
  await_lanes();
  totals_.jobs += ledger_->pipeline.jobs + ledger_->fifo.jobs;
  totals_.lost += ledger_->lost;
  totals_.violations += ledger_->violations;
  program_.say(fmt::format("workers: {}, drained: {}; {}", name_, words_of("pipeline", ledger_->pipeline),
                           words_of("fifo", ledger_->fifo)));
  if (ledger_->pipeline.failures == 0 || ledger_->fifo.failures == 0)
    throw std::runtime_error("a workload has had no failing job");
  if (peers_ != nullptr) peers_->check_agreement();
}

void Setting::start_phase() {
  std::construct_at(&ledger_->phase);
  start_lanes([this](const Lane& lane) { kill_workers(lane, program_.seed()); });
}

void Setting::end_phase(const std::string& name, const Goal& goal) {
  Phase& phase = ledger_->phase;
  await([&] { return !lack(goal) || has_tried_enough(phase, goal); });
  phase.is_over = true;
  await_lanes();
  totals_.pipeline_kills += pipeline_kills(phase);
  totals_.fifo_kills += phase.fifo.count;
  program_.say(fmt::format("workers: {}: failovers {}; {}; {} held_back {}; {}; {}", name, goal.failovers,
                           words_of("stage0", phase.pipeline[0]), words_of("stage1", phase.pipeline[1]),
                           phase.held_back.load(), words_of("stage2", phase.pipeline[2]),
                           words_of("fifo", phase.fifo)));
  if (const auto what = lack(goal)) report("too few " + *what);
  if (!goal.opens_fifo_window && phase.fifo.in_open_window != 0)
    report("a FIFO window was open, although a peer does not know its rules");
}

void Setting::report(const std::string& violation) {
  program_.say(fmt::format("workers: {}: {}", name_, violation));
  ++totals_.violations;
}

void Setting::fail_over(std::size_t peer) {
  peers_->check_that_all_run();
  ledger_->doomed_leader = peers_->lead_with(peer);
  await([this] { return ledger_->doomed_leader == 0; });
  ledger_->lacks_leader = true;
  peers_->recover(peer);
  ledger_->lacks_leader = false;
  ++totals_.failovers;
}

std::optional<std::string> Setting::lack(const Goal& goal) const {
  const Phase& phase = ledger_->phase;
  if (pipeline_kills(phase) < goal.kills || phase.fifo.count < goal.kills) return "kills";
  for (std::size_t stage = 0; stage < stages_max; ++stage) {
    if (2 * stages_max * phase.pipeline.at(stage).in_open_window < goal.kills)
      return fmt::format("kills in an open window of stage {}", stage);
  }
  if (goal.opens_fifo_window && 2 * phase.fifo.in_open_window < goal.kills)
    return "kills in an open FIFO window";
  if (phase.held_back <= goal.kills / 20) return "kills of a worker that was held back";
  return std::nullopt;
}

void Setting::start_lanes(const std::function<void(const Lane&)>& step) {
  for (const Lane& lane : lanes_) running_.try_emplace(lane.index, [&] { step(lane); });
}

void Setting::await_lanes() {
  await([this] { return running_.empty(); });
}

/// It needs no limit, because each wait of a lane has one.
void Setting::await(const std::function<bool()>& condition) {
  while (!condition()) {
    for (const Lane& lane : lanes_) {
      const auto process = running_.find(lane.index);
      const auto ended = process == running_.end() ? std::nullopt : process->second.ended();
      if (!ended) continue;
      if (!ended->clean())
        throw std::runtime_error(
            fmt::format("{} failed; its log ends with:\n{}", lane.name(), last_words_of(lane)));
      running_.erase(process);
    }
    program_.progress(fmt::format("{}: {} kills of FIFO workers", name_, ledger_->phase.fifo.count.load()));
    std::this_thread::sleep_for(20ms);
  }
}

}  // namespace peerq::workers
