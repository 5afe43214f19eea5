#include "harness/crash/recorded_upgrade.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "adapters/storage/disk/files.hpp"
#include "harness/crash/crash_disk.hpp"
#include "harness/crash/image_directory.hpp"
#include "harness/crash/recorded_workload.hpp"
#include "harness/crash/recovered.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/backup.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::crash {

namespace {

/// Copies with calls that the recorder sees.
void copy_durably(const std::string& from, const std::string& to) {
  for (const char* folder : {"", "/log", "/state"}) storage::make_directory(to + folder).value();
  for (const char* file : {"/FORMAT", "/log/data.mdb", "/state/data.mdb"})
    storage::write_short_file(to + file, test::read_file(from + file)).value();
  for (const char* folder : {"", "/log", "/state"}) storage::sync_path(to + folder).value();
  storage::sync_name(to).value();
}

/// Empty if the directory passes inspection, and opens with the expected contents.
std::string upgrade_fault_in(const std::string& directory, const Recovered& expected) {
  const auto seen = inspect(directory, {.check = true});
  if (!seen || seen->damage_count != 0)
    return "inspect: " + (seen ? seen->damages.at(0).what : seen.error().text());
  const auto found = recover_store(directory);
  if (!found) return "refused: " + found.error().text();
  const auto is_same = [&](const auto& shard) {
    const RecoveredShard& other = found->shards.at(shard.first);
    return other.digest == shard.second.digest && other.records == shard.second.records;
  };
  return std::ranges::all_of(expected.shards, is_same) ? "" : "has other contents";
}

}  // namespace

int run_upgrade_task(const Task& task) {
  copy_durably(task.at("from"), task.at("store"));
  std::ofstream(task.at("journal")) << recorded_position();
  (void)recover_store(task.at("store")).value();
  return 0;
}

UpgradeResult run_upgrade(const std::string& directory, std::uint64_t images_per_call, std::uint64_t seed) {
  const test::TemporaryDirectory scratch("upgrade");
  record(scratch.path(), Task{"upgrade", {{"from", directory}}});
  std::uint64_t position = 0;
  std::ifstream(scratch.path() + "/" + recorded_journal) >> position;
  const Recovered expected = recover_store(scratch.path() + "/" + recorded_store).value();
  const Trace trace = Trace::read(scratch.path() + "/" + recorded_trace);
  const std::string old_format = test::read_file(directory + "/FORMAT");
  test::Random random(seed, 0);
  CrashDisk disk(trace);
  ImageDirectory images(scratch.path() + "/images");
  std::filesystem::create_directories(images.root());
  const std::string store = images.root() + "/store";
  UpgradeResult result;
  for (; position <= trace.records().size(); ++position) {
    disk.advance(position);
    for (std::uint64_t image = 0; image < images_per_call; ++image) {
      images.put(disk.crash(random));
      ++(test::read_file(store + "/FORMAT") == old_format ? result.old_formats : result.new_formats);
      const std::string fault = upgrade_fault_in(store, expected);
      if (!fault.empty())
        result.violations.push_back(fmt::format("seed {} position {}: {}", seed, position, fault));
    }
  }
  return result;
}

}  // namespace peerq::crash
