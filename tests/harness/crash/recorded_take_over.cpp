#include "harness/crash/recorded_take_over.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <vector>

#include "harness/crash/crash_disk.hpp"
#include "harness/crash/image_directory.hpp"
#include "harness/crash/recorded_workload.hpp"
#include "harness/storage/made_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::crash {

namespace {

constexpr std::uint64_t old_applied = 100;
constexpr std::uint64_t new_applied = 200;

test::Chunks chunks_up_to(std::uint64_t applied) {
  test::MadeState state({.messages = 1'500, .applied = LogIndex(applied)});
  return test::rest_of(state);
}

/// The trace positions of the steps of the snapshot installation.
struct Positions {
  /// The old state was complete.
  std::uint64_t begun = 0;
  /// Before and after the log recorded the new snapshot.
  std::uint64_t naming = 0;
  std::uint64_t named = 0;
  std::uint64_t end = 0;
};

/// One snapshot installation. A crash can tear every step except the log write.
Positions take_over(port::Store& store) {
  Positions at;
  at.begun = recorded_position();
  auto receiver = store.receive(data_shard).value();
  for (const auto& chunk : chunks_up_to(new_applied)) receiver->put(chunk.bytes()).value();
  const auto state = receiver->finish().value();
  at.naming = recorded_position();
  test::name_in_log(store.log(), data_shard, state).value();
  at.named = recorded_position();
  store.take_over(data_shard, state).value();
  receiver.reset();
  (void)test::strip_all(store).value();
  at.end = recorded_position();
  return at;
}

/// Opens a crash image; returns an empty string if its state is an allowed one.
std::string fault_in(const std::string& directory, bool may_be_old, bool may_be_new, TakeOverResult& result) {
  test::StoreDriver driver(directory);
  if (auto opened = driver.open(); !opened) return "refused: " + opened.error().text();
  const std::uint64_t applied = driver.machine().applied().value;
  const bool is_new = applied == new_applied;
  if (!is_new && applied != old_applied) return fmt::format("is at {}", applied);
  if (!(is_new ? may_be_new : may_be_old)) return is_new ? "is new too early" : "is old too late";
  ++(is_new ? result.new_states : result.old_states);
  static const std::string old_text = test::text_of(chunks_up_to(old_applied));
  static const std::string new_text = test::text_of(chunks_up_to(new_applied));
  const std::string text = test::text_of(test::rest_of(*driver.machine().stream(100'000)));
  if (text != (is_new ? new_text : old_text)) return "has other rows than it had";
  if (auto stripped = test::strip_all(driver.store()); !stripped) return stripped.error().text();
  auto again = test::replace_state(driver.store(), data_shard, chunks_up_to(new_applied));
  return again ? std::string() : "takes no other state: " + again.error().text();
}

}  // namespace

int run_take_over_task(const Task& task) {
  test::StoreDriver driver(task.at("store"));
  driver.open().value();
  test::replace_state(driver.store(), data_shard, chunks_up_to(old_applied)).value();
  (void)test::strip_all(driver.store()).value();
  const Positions at = take_over(driver.store());
  std::ofstream(task.at("journal")) << at.begun << ' ' << at.naming << ' ' << at.named << ' ' << at.end;
  return 0;
}

TakeOverResult run_take_over(const TakeOverOptions& options) {
  const test::TemporaryDirectory scratch("take_over");
  record(scratch.path(), Task{"take_over", {}});
  Positions at;
  std::ifstream(scratch.path() + "/" + recorded_journal) >> at.begun >> at.naming >> at.named >> at.end;
  const Trace trace = Trace::read(scratch.path() + "/" + recorded_trace);
  test::Random random(options.seed, 0);
  std::vector<std::uint64_t> positions;
  for (std::uint64_t i = 0; i < options.images; ++i) {
    // The deciding commit is short, so every third image is taken during it.
    const bool near = i % 3 == 0;
    const std::uint64_t first = near ? at.naming : at.begun;
    positions.push_back(first + random.below((near ? at.named : at.end) - first + 1));
  }
  std::sort(positions.begin(), positions.end());
  CrashDisk disk(trace);
  ImageDirectory images(scratch.path() + "/images");
  std::filesystem::create_directories(images.root());
  TakeOverResult result;
  for (const std::uint64_t position : positions) {
    disk.advance(position);
    images.put(disk.crash(random));
    const bool may_be_old = position < at.named;
    const bool may_be_new = position > at.naming;
    const std::string fault = fault_in(images.root() + "/store", may_be_old, may_be_new, result);
    if (fault.empty()) continue;
    ++result.violations;
    options.report(fmt::format("take-over: seed {} position {} of {}..{}..{}..{}: {}", options.seed, position,
                               at.begun, at.naming, at.named, at.end, fault));
  }
  return result;
}

}  // namespace peerq::crash
