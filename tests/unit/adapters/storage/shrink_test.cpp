// A store shrinks while it is read, backed up, inspected and given a snapshot.
#include <fcntl.h>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <string>
#include <vector>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/truncation_lock.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "harness/storage/disk_usage.hpp"
#include "harness/storage/made_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "os/memory.hpp"
#include "support/net/process_facts.hpp"
#include "support/sanitized.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using port::ShrinkProgress;

/// A store whose queue 0 was drained. The messages of queue 1 lie at the end of its state.
struct DrainedStore {
  static constexpr std::size_t kept = 100;
  /// The reserves of the smallest memory budget take 5 MiB.
  static constexpr std::uint64_t shrunk_bytes_max = std::uint64_t{7} << 20;

  explicit DrainedStore(bool has_only_data = false, storage::ShrinkOptions options = {}) {
    driver.use(options);
    if (has_only_data) driver.use_only_data();
    driver.open().value();
    driver.create_queue(0).value();
    driver.create_queue(1).value();
    for (int batch = 0; batch < 30; ++batch) driver.send(100, std::string(3'000, 'd')).value();
    driver.send(kept, std::string(3'000, 'k'), 1).value();
    driver.checkpoint().value();
    REQUIRE(driver.drain().value() == 3'000);
    driver.checkpoint().value();
    REQUIRE(disk_usage(directory) > 2 * shrunk_bytes_max);
  }

  void require_shrunk_and_whole() {
    CHECK(disk_usage(directory) < shrunk_bytes_max);
    CHECK(driver.store().surplus().bytes == 0);
    CHECK(storage::inspect_store(directory, {.check = true}).value().damages.count() == 0);
    REQUIRE(driver.open().has_value());
    CHECK(driver.drain(1).value() == kept);
  }

  TemporaryDirectory scratch;
  std::string directory = scratch.inside("data");
  StoreDriver driver{directory};
};

TEST_CASE("a shrink keeps the state row for row, and the records that are logged between its steps") {
  DrainedStore test;
  port::Store& store = test.driver.store();
  CHECK(store.surplus().bytes > DrainedStore::shrunk_bytes_max);
  const std::string state = text_of(test.driver.machine());
  std::size_t sent = 0;
  for (store.begin_shrink(); shrink_step(store).value() != ShrinkProgress::done; ++sent)
    test.driver.send(1, "meanwhile").value();
  CHECK((text_of(test.driver.machine()) == state));
  test.require_shrunk_and_whole();
  CHECK(test.driver.drain().value() == sent);
}

TEST_CASE("a shrink without compaction truncates the journal and writes no page of the state") {
  DrainedStore test(false, {.compact_files = false});
  const std::string state = test.directory + "/state/data.mdb";
  const std::uint64_t size = storage::file_size(state);
  const std::string pages = storage::read_short_file(state, size).value();
  CHECK(shrink(test.driver.store()).value() == ShrinkProgress::done);
  CHECK((storage::read_short_file(state, size).value() == pages));
  CHECK(storage::file_size(test.directory + "/log/journal") == 4096);
  CHECK(test.driver.drain(1).value() == DrainedStore::kept);
}

TEST_CASE("a shrink trims the heap only if asked to, also of memory touched since the end of a backlog") {
  constexpr std::size_t block_bytes = std::size_t{32} << 10;
  const bool trim_heap = GENERATE(false, true);
  CAPTURE(trim_heap);
  DrainedStore test(false, {.trim_heap = trim_heap});
  const std::uint64_t marker = 1;
  os::bytes_after_release() = marker;
  shrink(test.driver.store()).value();
  if (!trim_heap) CHECK(os::bytes_after_release() == marker);
  os::release_free_memory();

  std::vector<std::string> blocks(2'000, std::string(block_bytes, 'x'));
  // The remaining blocks keep the allocator from returning the others by itself.
  for (std::size_t i = 0; i < blocks.size(); i += 2) std::string().swap(blocks[i]);
  const std::size_t before = size_in_status("RssAnon");
  CHECK(shrink(test.driver.store()).value() == ShrinkProgress::done);
  // The sanitizers have allocators of their own.
  if (!is_sanitized)
    CHECK((size_in_status("RssAnon") + blocks.size() / 4 * block_bytes < before) == trim_heap);
}

TEST_CASE("a shrink that was interrupted after any step is completed after the next open") {
  DrainedStore test;
  for (int steps = 1; test.driver.store().surplus().bytes != 0; ++steps) {
    REQUIRE(steps < 20);
    test.driver.store().begin_shrink();
    for (int step = 0; step < steps; ++step) shrink_step(test.driver.store()).value();
    REQUIRE(test.driver.open().has_value());
  }
  test.require_shrunk_and_whole();
}

TEST_CASE("a shrink waits for a snapshot stream, which stays whole") {
  DrainedStore test;
  const std::string state = text_of(rest_of(*test.driver.machine().stream(10'000)));
  auto stream = test.driver.machine().stream(10'000);
  CHECK(shrink(test.driver.store()).value() == ShrinkProgress::blocked);
  CHECK((text_of(rest_of(*stream)) == state));
  stream.reset();
  CHECK(continue_shrink(test.driver.store()).value() == ShrinkProgress::done);
  test.require_shrunk_and_whole();
}

TEST_CASE("a backup that begins after any step of a shrink is whole") {
  DrainedStore test;
  port::Store& store = test.driver.store();
  store.begin_shrink();
  auto progress = ShrinkProgress::advanced;
  for (int number = 0; progress != ShrinkProgress::done; ++number) {
    // The shrink goes on during the backup as far as it can.
    const auto look = [&](std::uint64_t, std::uint64_t) {
      progress = shrink_step(store).value();
      return Result<void>();
    };
    const auto copied = store.copier()->copy(test.scratch.inside(std::to_string(number)), {.look = look});
    if (!copied) FAIL(copied.error().text());
    REQUIRE(number < 30);
  }
  test.require_shrunk_and_whole();
}

TEST_CASE("an inspection during a shrink finds no corruption") {
  DrainedStore test;
  test.driver.store().begin_shrink();
  int looks = 0;
  bool is_done = false;
  const auto look = [&](std::uint64_t, std::uint64_t) {
    if (++looks % 5 == 0) is_done = shrink_step(test.driver.store()).value() == ShrinkProgress::done;
    return Result<void>();
  };
  // An inspection gives up after 2 s of changes, which a slow machine can reach before the shrink ends.
  Result<storage::InspectedStore> found = errc::data_dir_locked;
  for (bool may_change = true; may_change && found.error() == errc::data_dir_locked;) {
    may_change = !is_done;
    found = storage::inspect_store(test.directory, {.check = true, .look = look});
  }
  if (!found) FAIL(found.error().text());
  CHECK(found->damages.count() == 0);
  CHECK(continue_shrink(test.driver.store()).value() == ShrinkProgress::done);
  test.require_shrunk_and_whole();
}

TEST_CASE("a file is not truncated while an inspection has it mapped") {
  DrainedStore test;
  const storage::Descriptor file(open((test.directory + "/state/data.mdb").c_str(), O_RDONLY | O_CLOEXEC));
  const std::uint64_t size = storage::file_size(file.number());
  {
    const storage::TruncationLock lock(file.number(), storage::TruncationLock::Mode::read);
    CHECK(shrink(test.driver.store()).value() == ShrinkProgress::blocked);
    CHECK(storage::file_size(file.number()) >= size);
  }
  CHECK(continue_shrink(test.driver.store()).value() == ShrinkProgress::done);
  test.require_shrunk_and_whole();
}

TEST_CASE("a snapshot that is received during a shrink is installed whole") {
  DrainedStore test;
  port::Store& store = test.driver.store();
  MadeState made({.messages = 1'500, .applied = LogIndex(1'000'000)});
  const Chunks chunks = rest_of(made);
  auto receiver = store.receive(data_shard).value();
  store.begin_shrink();
  for (const SharedBytes& chunk : chunks) {
    shrink_step(store).value();
    receiver->put(chunk.bytes()).value();
    refresh_all(store).value();
  }
  const auto snapshot = receiver->finish().value();
  refresh_all(store).value();
  CHECK(shrink(store).value() == ShrinkProgress::done);
  name_in_log(store.log(), data_shard, snapshot).value();
  store.take_over(data_shard, snapshot).value();
  CHECK((text_of(rest_of(*test.driver.machine().stream(100'000))) == text_of(chunks)));
}

TEST_CASE("in a store with only the data shard, no other shard keeps pages from being returned") {
  DrainedStore test(true);
  port::Store& store = test.driver.store();
  CHECK(store.receive(catalog_shard).error() == errc::not_supported);
  store.begin_shrink();
  for (auto progress = ShrinkProgress::advanced; progress != ShrinkProgress::done;) {
    progress = store.shrink().value();
    REQUIRE(progress != ShrinkProgress::blocked);
    store.refresh(data_shard).value();
  }
  CHECK(disk_usage(test.directory) < std::uint64_t{3} << 20);
  test.require_shrunk_and_whole();
}

}  // namespace
}  // namespace peerq::test
