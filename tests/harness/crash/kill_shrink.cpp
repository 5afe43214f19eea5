#include "harness/crash/kill_shrink.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <fstream>
#include <future>
#include <thread>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "harness/crash/kill_run.hpp"
#include "harness/storage/disk_usage.hpp"
#include "harness/storage/store_driver.hpp"
#include "support/random.hpp"

namespace peerq::crash {

namespace {

/// The first is drained before a shrink. The messages of the second must survive it.
constexpr std::uint64_t drained_queue = 0;
constexpr std::uint64_t surviving_queue = 1;
/// It keeps the journal small, so that the LMDB log grows too.
constexpr std::uint64_t killed_store_bytes_max = std::uint64_t{96} << 20;
/// More than one shrink has, so that some kills hit a store that was shrunk before.
constexpr std::uint64_t steps_before_kill_max = 24;

class ShrinkingWorker {
 public:
  explicit ShrinkingWorker(const Task& task)
      : driver_(task.at("directory") + "/store", killed_store_bytes_max),
        acknowledged_(task.at("directory") + "/acknowledged"),
        random_(task.number("seed")) {}

  [[noreturn]] void run() {
    driver_.open().value();
    driver_.create_queue(drained_queue).value();
    driver_.create_queue(surviving_queue).value();
    for (std::uint64_t steps = random_.below(steps_before_kill_max);;) {
      fill_and_drain();
      driver_.store().begin_shrink();
      for (bool is_done = false; !is_done; --steps) {
        if (steps == 0) die_during_step();
        is_done = step() == port::ShrinkProgress::done;
      }
    }
  }

 private:
  /// Leaves up to 6 MB of small and large rows behind free pages. That is more than one step moves.
  void fill_and_drain() {
    for (int batch = 0; batch < 10; ++batch)
      driver_.send(20, std::string(30'000, 'd'), drained_queue).value();
    send_surviving(1 + random_.below(100), 300);
    for (std::uint64_t batches = random_.below(11); batches > 0; --batches) send_surviving(20, 30'000);
    driver_.checkpoint().value();
    (void)driver_.drain(drained_queue).value();
    driver_.checkpoint().value();
  }

  void send_surviving(std::size_t count, std::size_t bytes) {
    driver_.send(count, std::string(bytes, 's'), surviving_queue).value();
    acknowledged_ << count << '\n' << std::flush;
  }

  /// As in a node, a step runs beside commits to the log, and checkpoints are written between steps.
  port::ShrinkProgress step() {
    auto progress = std::async(std::launch::async, [this] { return driver_.store().shrink(); });
    for (int i = 0; i < 3; ++i) send_surviving(1, 100 + random_.below(5'000));
    const port::ShrinkProgress result = progress.get().value();
    test::refresh_all(driver_.store()).value();
    if (random_.chance(1, 4)) driver_.checkpoint().value();
    return result;
  }

  /// The delay is up to 8 ms and mostly far less, because steps differ as much in length.
  void die_during_step() {
    const std::chrono::microseconds delay(random_.below(std::uint64_t{64} << random_.below(8)));
    const std::jthread killer([delay] {
      std::this_thread::sleep_for(delay);
      ::kill(::getpid(), SIGKILL);
    });
    step();
  }

  test::StoreDriver driver_;
  /// The size of each acknowledged batch of the surviving queue, one a line.
  std::ofstream acknowledged_;
  test::Random random_;
};

class KillShrinkRun : AnyKillRun {
 public:
  explicit KillShrinkRun(const KillOptions& options) : AnyKillRun(options) {}

  KillResult run() {
    test::Random random(options_->seed);
    while (result_.cycles < options_->cycles && result_.violations == 0) {
      const Task task{"kill_shrink",
                      {{"directory", directory_.path()}, {"seed", std::to_string(random.next())}}};
      const Ended ended = wait_for(start(task, {.output = inside("log")}));
      if (ended.signal == SIGKILL) {
        check_store();
      } else {
        violation(fmt::format("a shrinking process ended with {}: {}", ended.text(), last_words()));
      }
      count_cycle();
    }
    return finish();
  }

 private:
  /// Takes all messages out of the store, which verifies their checksums.
  void check_store() {
    const auto inspected = storage::inspect_store(inside("store"), {.check = true});
    if (!inspected) return violation("after a shrink: " + inspected.error().text());
    if (inspected->damages.count() != 0)
      return violation("after a shrink: " + inspected->damages.first().front().what);
    test::StoreDriver driver(inside("store"), killed_store_bytes_max);
    const auto opened = driver.open();
    const auto found = opened ? driver.drain(surviving_queue) : Result<std::size_t>(opened.error());
    if (!found) return violation("after a shrink: " + found.error().text());
    std::uint64_t acknowledged = 0;
    for (const std::uint64_t count : numbers_in(inside("acknowledged"))) acknowledged += count;
    result_.records += acknowledged;
    if (*found < acknowledged) result_.lost += acknowledged - *found;
    // One send can have been in flight.
    if (*found < acknowledged || *found > acknowledged + 1)
      violation(fmt::format("after a shrink: {} messages, but {} were acknowledged", *found, acknowledged));
    if (driver.drain(drained_queue).value_or(1) != 0) violation("after a shrink: deleted messages are back");
  }
};

}  // namespace

KillResult run_kill_shrink(const KillOptions& options) { return KillShrinkRun(options).run(); }

int run_kill_shrink_task(const Task& task) { ShrinkingWorker(task).run(); }

}  // namespace peerq::crash
