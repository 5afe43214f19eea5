#include "trial.hpp"

#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <functional>
#include <optional>

#include "checked_node.hpp"
#include "clock_steps.hpp"
#include "clocks.hpp"
#include "drain.hpp"
#include "harness/crash/process.hpp"
#include "removed_files.hpp"
#include "shared.hpp"
#include "support/failing_allocations.hpp"
#include "support/sandbox.hpp"
#include "workload.hpp"

namespace peerq::progress {

namespace {

using namespace std::chrono_literals;

/// How long a call may overrun its timeout on a busy machine.
constexpr auto overrun_allowed = 5s;
/// More than a trial writes.
constexpr std::uint64_t large_disk_mebibytes = 1024;

enum class Ending : std::uint8_t { close, destroy, exit, kill };

/// The faults and the length of one process's life.
struct RunPlan {
  std::uint64_t seed = 0;
  std::uint64_t operations = 0;
  Ending ending = Ending::close;
  std::chrono::milliseconds kill_after{0};
  std::chrono::milliseconds clock_error{0};
  /// The allocations that succeed before some fail, and how many do.
  std::optional<std::int64_t> good_allocations = {};
  std::int64_t failed_allocations = 1;
  /// The operation before which another program takes all free space.
  std::optional<std::uint64_t> fill_before = {};
};

struct RunCounts {
  std::uint64_t failed_allocations = 0;
  std::uint64_t full_disks = 0;
};

class Trial {
 public:
  Trial(std::uint64_t seed, Faults faults, const std::string& scratch)
      : faults_(faults),
        random_(seed, 0),
        disk_mebibytes_(faults.space ? pick({4, 6, 8, 16}) : large_disk_mebibytes),
        directory_(scratch + "/disk/data"),
        backup_directory_(scratch + "/backup"),
        disk_(scratch + "/disk", disk_mebibytes_) {}

  TrialResult run() {
    for (std::uint64_t left = 3 + random_.below(8); left > 0 && holds(); --left) {
      if (faults_.space) change_limits();
      const RunPlan plan = plan_run();
      in_process(plan, [&] { use_node(plan); });
      skip_time(pick<std::chrono::milliseconds>({0ms, 0ms, 1s, 1min, 1min, 20min}));
    }
    const bool purge = random_.chance(1, 5);
    finish("the drain under faults", [&](CheckedNode& node) { drain_under_faults(node, purge); });
    disk_.resize(2 * large_disk_mebibytes);
    max_disk_bytes_ = 0;
    finish("the run that loses files",
           [&](CheckedNode& node) { remove_live_files(node, directory_, random_.next()); });
    finish("the run after the faults", check_recovery);
    if (faults_.clocks && holds() && random_.chance(1, 2)) step_clocks();
    return {violation_, runs_, ledger_->acknowledged(), counts_->failed_allocations, counts_->full_disks};
  }

 private:
  template <class T>
  T pick(std::initializer_list<T> values) {
    return values.begin()[random_.below(values.size())];
  }
  bool holds() const noexcept { return violation_.empty(); }

  void change_limits() {
    if (random_.chance(1, 3)) max_disk_bytes_ = pick<std::uint64_t>({0, 0, 1, 2, 4}) << 20;
    if (random_.chance(1, 3)) disk_.make_room();
  }

  RunPlan plan_run() {
    RunPlan plan = {.seed = random_.next(),
                    .operations = pick<std::uint64_t>({0, 1, 3, 10, 20, 40}),
                    .ending = pick({Ending::close, Ending::destroy, Ending::exit, Ending::kill}),
                    .kill_after = std::chrono::milliseconds(random_.below(50))};
    const auto error = pick<std::chrono::milliseconds>({2h, -2h, 365 * 24h, -365 * 24h});
    // A new directory has nothing to compare the clock with.
    if (random_.chance(1, 5) && faults_.clocks && ledger_->acknowledged() != 0) plan.clock_error = error;
    if (random_.chance(1, 3) && faults_.allocations) {
      plan.good_allocations = random_.below(pick<std::uint64_t>({1'000, 3'000, 10'000, 50'000}));
      plan.failed_allocations = pick({1, 1, 1, 3, 100});
    }
    if (random_.chance(1, 6) && faults_.space) plan.fill_before = random_.below(plan.operations + 1);
    return plan;
  }

  /// The life of one process.
  void use_node(const RunPlan& plan) {
    set_wall_clock_error(plan.clock_error);
    test::Random random(plan.seed);
    CheckedNode node(*ledger_, plan.good_allocations.has_value());
    std::optional<test::FailingAllocations> failing;
    if (plan.good_allocations) failing.emplace(*plan.good_allocations, plan.failed_allocations);
    const auto guarded = [&](auto work) {
      try {
        work();
      } catch (const std::bad_alloc&) {
        if (!node.is_disturbed()) throw;
      }
    };
    bool is_open = false;
    guarded([&] { is_open = node.open(directory_, max_disk_bytes_); });
    for (std::uint64_t i = 0; is_open && i < plan.operations && ledger_->violation().empty(); ++i) {
      if (plan.fill_before == i) fill_disk();
      guarded([&] { run_operation(node, random, backup_directory_); });
      // The remaining failures of a series could hit the send of this check alone.
      if (node.is_disturbed()) test::FailingAllocations::stop();
      guarded([&] { check_readiness(node); });
    }
    if (is_open) guarded([&] { counts_->full_disks += is_full(node) ? 1 : 0; });
    if (is_open && plan.ending == Ending::close) guarded([&] { node.close(); });
    if (plan.ending == Ending::close || plan.ending == Ending::destroy) node.destroy();
    if (node.is_disturbed()) ++counts_->failed_allocations;
    if (plan.fill_before == plan.operations) fill_disk();
    ::_exit(0);
  }

  static bool is_full(CheckedNode& node) {
    const auto statistics =
        node.call("statistics", Space::not_needed, [&] { return node.node().statistics(); });
    return statistics && !statistics->accepts_sends;
  }

  void fill_disk() const {
    const test::FailingAllocations::Exempt exempt;
    disk_.fill();
  }

  void finish(const char* stage, const std::function<void(CheckedNode&)>& work) {
    if (!holds()) return;
    skip_time(6h);
    in_process(
        {},
        [&] {
          CheckedNode node(*ledger_, false);
          if (!node.open(directory_, max_disk_bytes_)) return;
          work(node);
          node.close();
        },
        stage);
  }

  void step_clocks() {
    const auto work = [this, seed = random_.next()] {
      CheckedNode node(*ledger_, false);
      check_clock_steps(node, directory_ + "-clock", seed);
    };
    in_process({}, work, "the steps of the clock");
  }

  /// Runs `work` in a child process, and ends it if a call overruns its deadline.
  void in_process(const RunPlan& plan, const std::function<void()>& work,
                  const char* stage = "a random run") {
    ++runs_;
    ledger_->call_began = std::chrono::steady_clock::now();
    const pid_t child = crash::start_fork([&] {
      try {
        work();
      } catch (const std::exception& error) {
        ledger_->violate("{} threw: {}", ledger_->call.load(), error.what());
      }
      return 0;
    });
    std::optional<crash::Ended> ended =
        crash::wait_for(child, plan.ending == Ending::kill ? plan.kill_after : 0ms);
    while (!ended && plan.ending != Ending::kill && !is_overdue()) ended = crash::wait_for(child, 100ms);
    if (!ended) {
      crash::kill_hard(child);
      crash::wait_for(child);
      if (plan.ending != Ending::kill) ledger_->violate("{} does not return", ledger_->call.load());
    } else if (!ended->clean()) {
      ledger_->violate("the process ended in {}: {}", ledger_->call.load(), ended->text());
    }
    if (ledger_->violation().empty()) return;
    violation_ =
        fmt::format("{} (run {}, {}; disk {} MiB, limit {} MiB, clock error {} h, failing allocation {})",
                    ledger_->violation(), runs_, stage, disk_mebibytes_, max_disk_bytes_ >> 20,
                    plan.clock_error / 1h, plan.good_allocations.value_or(-1) + 1);
  }

  bool is_overdue() const {
    return std::chrono::steady_clock::now() > ledger_->call_began.load() + call_timeout + overrun_allowed;
  }

  const Faults faults_;
  test::Random random_;
  const std::uint64_t disk_mebibytes_;
  const std::string directory_;
  const std::string backup_directory_;
  const sandbox::SmallDisk disk_;
  const Shared<Ledger> ledger_;
  const Shared<RunCounts> counts_;
  std::uint64_t max_disk_bytes_ = 0;
  std::uint64_t runs_ = 0;
  std::string violation_;
};

}  // namespace

TrialResult run_trial(std::uint64_t seed, Faults faults, const std::string& scratch) {
  return Trial(seed, faults, scratch).run();
}

}  // namespace peerq::progress
