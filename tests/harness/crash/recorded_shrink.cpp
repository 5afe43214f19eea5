#include "harness/crash/recorded_shrink.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "harness/crash/crash_disk.hpp"
#include "harness/crash/image_directory.hpp"
#include "harness/crash/recorded_workload.hpp"
#include "harness/storage/disk_usage.hpp"
#include "harness/storage/store_driver.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::crash {

namespace {

/// The messages of queue 1, which lie at the end of the state when the shrink begins.
constexpr std::size_t kept_through_shrink = 40;
/// It keeps the journal small, so that the LMDB log grows too.
constexpr std::uint64_t shrink_disk_bytes_max = std::uint64_t{8} << 20;
constexpr std::uint64_t shrunk_state_bytes_max = std::uint64_t{3} << 19;

/// Opens a crash image; returns an empty string if nothing is missing. `sent` messages of queue 0 were
/// acknowledged, and one more may have been in flight.
std::string fault_after_shrink(const std::string& directory, std::size_t sent) {
  test::StoreDriver driver(directory, shrink_disk_bytes_max);
  if (auto opened = driver.open(); !opened) return "refused: " + opened.error().text();
  if (auto shrunk = test::shrink(driver.store()); !shrunk) return "does not shrink: " + shrunk.error().text();
  const auto found = storage::inspect_store(directory, {.check = true});
  if (!found || found->damages.count() != 0) return "is corrupt";
  const auto kept = driver.drain(1);
  if (!kept || *kept != kept_through_shrink) return "has lost old messages";
  const auto added = driver.drain(0);
  return added && *added >= sent && *added <= sent + 1 ? "" : "has lost new messages, or has others";
}

}  // namespace

/// Notes the position in the trace where the shrink begins, and that after each send.
int run_shrink_task(const Task& task) {
  test::StoreDriver driver(task.at("store"), shrink_disk_bytes_max);
  driver.open().value();
  driver.create_queue(0).value();
  driver.create_queue(1).value();
  for (int batch = 0; batch < 25; ++batch) driver.send(20, std::string(3'000, 'd')).value();
  driver.send(kept_through_shrink / 2, std::string(9'000, 'k'), 1).value();
  driver.send(kept_through_shrink / 2, std::string(500, 'k'), 1).value();
  driver.checkpoint().value();
  (void)driver.drain().value();
  driver.checkpoint().value();
  std::ofstream positions(task.at("journal"));
  positions << recorded_position() << '\n';
  driver.store().begin_shrink();
  for (int steps = 1; test::shrink_step(driver.store()).value() != port::ShrinkProgress::done; ++steps) {
    driver.send(1, std::string(5'000, 'n')).value();
    positions << recorded_position() << '\n';
    if (steps % 4 == 0) driver.checkpoint().value();
  }
  return 0;
}

ShrinkResult run_shrink(std::uint64_t images, std::uint64_t seed) {
  const test::TemporaryDirectory scratch("shrink");
  record(scratch.path(), Task{"shrink", {}});
  std::ifstream notes(scratch.path() + "/" + recorded_journal);
  const std::vector<std::uint64_t> noted(std::istream_iterator<std::uint64_t>(notes), {});
  const Trace trace = Trace::read(scratch.path() + "/" + recorded_trace);
  test::Random random(seed, 0);
  std::vector<std::uint64_t> positions;
  // On a busy machine the copy takes more steps. So that its end is still reached, a part of the crashes
  // comes after the last send.
  for (std::uint64_t i = 0; i < images; ++i) {
    const std::uint64_t first = i % 3 == 0 ? noted.back() : noted.at(0);
    positions.push_back(first + random.below(trace.records().size() - first + 1));
  }
  std::ranges::sort(positions);
  CrashDisk disk(trace);
  ImageDirectory directory(scratch.path() + "/images");
  std::filesystem::create_directories(directory.root());
  ShrinkResult result;
  for (const std::uint64_t position : positions) {
    disk.advance(position);
    const Image image = disk.crash(random);
    directory.put(image);
    const bool is_small = image.files.at("store/state/data.mdb").size < shrunk_state_bytes_max;
    ++(is_small ? result.small_states : result.large_states);
    const auto sent = static_cast<std::size_t>(std::ranges::upper_bound(noted, position) - noted.begin() - 1);
    if (const std::string fault = fault_after_shrink(directory.root() + "/store", sent); !fault.empty())
      result.violations.push_back(fmt::format("shrink: seed {} position {}: {}", seed, position, fault));
  }
  return result;
}

}  // namespace peerq::crash
