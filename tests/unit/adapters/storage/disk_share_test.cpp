// The stores of one node share its max_disk_bytes (S54).
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>

#include <deque>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/map_plan.hpp"
#include "harness/storage/disk_usage.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

constexpr std::uint64_t shared_limit = std::uint64_t{32} << 20;
constexpr std::size_t shared_body_size = 3'900;

struct SharingStores {
  /// All but the first have only the data shard.
  Result<void> add() {
    StoreDriver& driver = drivers.emplace_back(scratch.inside(std::to_string(drivers.size())), shared_limit);
    driver.use(share);
    if (drivers.size() > 1) driver.use_only_data();
    auto opened = driver.open();
    if (opened) return driver.create_queue();
    drivers.pop_back();
    return opened;
  }

  /// Sends a batch if the store has room for it.
  static std::size_t send(StoreDriver& driver) {
    if (driver.store().usage().send_room < 10 * 4'096) driver.checkpoint().value();
    if (driver.store().usage().send_room < 10 * 4'096) return 0;
    driver.send(10, std::string(shared_body_size, 'b')).value();
    return 10;
  }
  static std::size_t fill(StoreDriver& driver) {
    std::size_t sent = 0;
    while (const std::size_t count = send(driver)) sent += count;
    return sent;
  }

  TemporaryDirectory scratch;
  std::shared_ptr<storage::DiskShare> share = std::make_shared<storage::DiskShare>();
  std::deque<StoreDriver> drivers;
};

TEST_CASE("a journal grows by at most 64 KiB of zeros, alone and beside other stores") {
  SharingStores test;
  const auto longest_step = [&test](std::size_t store) {
    const std::string journal = test.scratch.inside(std::to_string(store) + "/log/journal");
    std::uintmax_t longest = 0;
    for (int i = 0; i < 150; ++i) {
      const std::uintmax_t before = std::filesystem::file_size(journal);
      test.drivers.at(store).send(1, "small").value();
      longest = std::max(longest, std::filesystem::file_size(journal) - before);
    }
    return longest >> 10;
  };
  test.add().value();
  CHECK(longest_step(0) == 64 + 4);
  for (int i = 0; i < 3; ++i) test.add().value();
  CHECK(longest_step(3) == 64 + 4);
}

TEST_CASE("stores that fill a shared limit stay within it, and each can still be drained") {
  SharingStores test;
  std::vector<std::size_t> sent(4);
  for (std::size_t i = 0; i < sent.size(); ++i) test.add().value();
  std::size_t total = 0;
  for (std::size_t before = 1; before != total;) {
    before = total;
    for (std::size_t i = 0; i < sent.size(); ++i) {
      const std::size_t count = SharingStores::send(test.drivers[i]);
      sent[i] += count;
      total += count;
    }
    REQUIRE(disk_usage(test.scratch.path()) <= shared_limit);
  }
  CHECK(total * shared_body_size > shared_limit / 4);
  for (std::size_t i = 0; i < sent.size(); ++i) {
    CHECK(test.drivers[i].drain().value() == sent[i]);
    CHECK(disk_usage(test.scratch.path()) <= shared_limit);
  }
}

TEST_CASE("one store may use what the others leave of a shared limit, and what they return") {
  SharingStores test;
  for (int i = 0; i < 3; ++i) test.add().value();
  const std::size_t first = SharingStores::fill(test.drivers[1]);
  CHECK(first * shared_body_size > shared_limit * 2 / 5);
  const std::size_t beside = SharingStores::fill(test.drivers[2]);
  CHECK(beside < first / 4);

  REQUIRE(test.drivers[1].drain().value() == first);
  test.drivers[1].checkpoint().value();
  REQUIRE(shrink(test.drivers[1].store()).value() == port::ShrinkProgress::done);
  CHECK(beside + SharingStores::fill(test.drivers[2]) > first * 3 / 4);
  CHECK(disk_usage(test.scratch.path()) <= shared_limit);
}

TEST_CASE("a full shared limit refuses a new store, admits an existing one, and is freed by closing") {
  SharingStores test;
  for (int i = 0; i < 2; ++i) test.add().value();
  const std::size_t sent = SharingStores::fill(test.drivers[1]);
  SharingStores::fill(test.drivers[0]);
  Result<void> added;
  while (added) added = test.add();
  CHECK(added.error() == errc::storage_full);
  CHECK(test.drivers.size() <= 3);
  CHECK_FALSE(std::filesystem::exists(test.scratch.inside(std::to_string(test.drivers.size()))));

  REQUIRE(test.drivers[1].open().has_value());
  CHECK(test.drivers[1].drain().value() == sent);
  test.drivers[1].close();
  CHECK(test.add().has_value());
  test.drivers.clear();
  CHECK(test.share->claimed_bytes() == 0);
}

TEST_CASE("a node that was idle while another filled the shared limit refuses sends, and still deletes") {
  const TemporaryDirectory scratch;
  const auto share = std::make_shared<storage::DiskShare>();
  const auto open = [&](testkit::Simulation& simulation, const std::string& name) {
    const port::StoreOptions options{.directory = scratch.inside(name),
                                     .max_disk_bytes = shared_limit,
                                     .memory_budget = limits::memory_budget_min};
    return open_in_virtual_time(simulation, options, share).value();
  };
  testkit::Simulation idle_simulation;
  testkit::Simulation busy_simulation;
  Node idle = open(idle_simulation, "idle");
  Node busy = open(busy_simulation, "busy");
  const Queue idle_queue = idle.create_queue("orders").value();
  const Queue busy_queue = busy.create_queue("orders").value();
  idle_queue.send("early").value();
  const std::string body(100'000, 'b');
  for (int round = 0; round < 3; ++round) {
    while (busy_queue.send(body)) {
    }
    busy_simulation.run_for(std::chrono::seconds(1));
  }
  const std::vector<Message> batch(60, Message{body, {}});
  CHECK(idle_queue.send_each(batch).error() == errc::storage_full);
  CHECK(idle_queue.receive_and_delete().value().size() == 1);
  CHECK(disk_usage(scratch.path()) <= shared_limit);
}

/// Counts the blocks that files take from a small disk.
struct CountedDisk final : port::FileSystem {
  Result<port::FileSystemInfo> facts(const std::string&) override { return port::FileSystemInfo(); }
  Result<std::uint64_t> free_bytes(int) override { return left; }
  Result<std::uint64_t> allocated_bytes(int descriptor) override { return allocated[descriptor]; }
  Result<void> preallocate(int descriptor, std::uint64_t size) override {
    const std::uint64_t added = size - std::min(size, allocated[descriptor]);
    if (added > left) return errc::storage_full;
    left -= added;
    allocated[descriptor] += added;
    return {};
  }

  std::uint64_t left = std::uint64_t{4} << 20;
  std::map<int, std::uint64_t> allocated;
};

TEST_CASE("a large send is admitted only with its blocks, which nobody else can take afterwards (S54)") {
  constexpr std::uint64_t bytes = 800'000;
  const TemporaryDirectory scratch;
  CountedDisk disk;
  const int log = memfd_create("log", MFD_CLOEXEC);
  const int state = memfd_create("state", MFD_CLOEXEC);
  storage::DiskSpace space({}, disk);
  space.attach(storage::DataFile::log, log, {});
  space.attach(storage::DataFile::state, state, {});
  space.allocate_reserve({.log_reserve = 256 << 10, .state_reserve = 128 << 10}, scratch.inside("RESERVE"));
  REQUIRE(space.send_capacity(0) >= bytes);

  SECTION("the disk fills before the send") {
    disk.left = 0;
    CHECK_FALSE(space.claim_sends(bytes));
  }
  SECTION("the disk fills after the send") {
    CHECK(space.claim_sends(bytes));
    disk.left = 0;
    CHECK(space.prepare(storage::DataFile::log, bytes));
    CHECK(space.prepare(storage::DataFile::state, bytes + bytes / 2));
  }
  close(log);
  close(state);
}

TEST_CASE("the maps of 65 stores take at most a third of the address space, whatever the disk") {
  for (const std::uint64_t disk_size : {std::uint64_t{0}, std::uint64_t{1} << 36, std::uint64_t{1} << 50}) {
    const auto plan = storage::plan_maps({}, {.disk_size = disk_size, .is_one_of_many = true}).value();
    CHECK(65 * (plan.log.map_size + plan.state.map_size) < (std::uint64_t{1} << 47) / 3);
    CHECK(plan.state.max_bytes != 0);  // the reserve must be kept before the map is full
    CHECK(plan.state.max_bytes < plan.state.map_size);
  }
}

}  // namespace
}  // namespace peerq::test
