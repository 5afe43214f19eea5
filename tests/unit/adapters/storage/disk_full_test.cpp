// A full disk and a reached limit: sends stop in time, everything that was accepted can be received and
// deleted, and the room that this gives is used again (S54).
#include <fcntl.h>
#include <unistd.h>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <filesystem>
#include <string>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "harness/storage/disk_usage.hpp"
#include "harness/storage/made_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "support/mounted_disk.hpp"
#include "support/released_files.hpp"
#include "support/sanitized.hpp"
#include "support/temporary_directory.hpp"

using namespace peerq;
using test::MountedDisk;
using test::StoreDriver;
using test::TemporaryDirectory;
namespace fs = std::filesystem;

namespace {

/// A move of the journal in the background can take the last room at any moment. A node then writes a
/// checkpoint, whose trim frees it again.
bool accepts_sends_after_checkpoint(StoreDriver& driver) {
  return driver.store().usage().accepts_sends ||
         (driver.checkpoint() && driver.store().usage().accepts_sends);
}

/// Sends until the store says that it takes no more; how many were acknowledged.
std::size_t fill_up(StoreDriver& driver, std::string_view body, std::size_t batch) {
  std::size_t sent = 0;
  while (accepts_sends_after_checkpoint(driver)) {
    const auto accepted = driver.send(batch, body);
    if (!accepted) {
      INFO(accepted.error().text());
      REQUIRE(accepted.error() == errc::storage_full);
      break;
    }
    sent += batch;
    REQUIRE(sent < 10'000'000);
  }
  return sent;
}

std::uint64_t data_bytes(const std::string& directory) {
  return fs::file_size(directory + "/log/data.mdb") + fs::file_size(directory + "/log/journal") +
         fs::file_size(directory + "/state/data.mdb");
}

}  // namespace

TEST_CASE("a disk of 4 MiB is filled, drained and filled again, through restarts", "[not_quick]") {
  MountedDisk disk("4m");
  const std::string body(GENERATE(100, 1000, 20'000), 'b');
  StoreDriver driver(disk.inside("data"));
  REQUIRE(driver.open().has_value());
  REQUIRE(driver.create_queue().has_value());
  std::size_t first = 0;
  for (int round = 0; round < 4; ++round) {
    const std::size_t sent = fill_up(driver, body, body.size() > 1000 ? 1 : 10);
    if (round == 0) first = sent;
    CHECK(sent > 0);
    CHECK(sent >= first / 3);
    if (round % 2 == 1) REQUIRE(driver.open().has_value());
    if (round == 2) disk.fill("others");
    const auto drained = driver.drain();
    if (!drained) FAIL(drained.error().text());
    CHECK(*drained == sent);
    fs::remove(disk.inside("others"));
    REQUIRE(driver.checkpoint().has_value());
    CHECK(driver.store().usage().accepts_sends);
  }
}

TEST_CASE("on a disk that others filled to the last byte, what was accepted is received and deleted",
          "[not_quick]") {
  MountedDisk disk("16m");
  StoreDriver driver(disk.inside("data"));
  REQUIRE(driver.open().has_value());
  REQUIRE(driver.create_queue().has_value());
  REQUIRE(driver.send(500, std::string(1000, 'b')).has_value());
  REQUIRE(driver.checkpoint().has_value());
  disk.fill("others");
  REQUIRE(disk.free_bytes() == 0);
  std::size_t sent = 500;
  sent += fill_up(driver, std::string(1000, 'b'), 10);
  CHECK_FALSE(driver.store().usage().accepts_sends);
  REQUIRE(driver.open().has_value());
  const auto drained = driver.drain();
  if (!drained) FAIL(drained.error().text());
  CHECK(*drained == sent);
  fs::remove(disk.inside("others"));
  CHECK(driver.store().usage().accepts_sends);
}

TEST_CASE("a store shrinks on a disk that others filled to the last byte, and keeps its reserve",
          "[not_quick]") {
  MountedDisk disk("24m");
  StoreDriver driver(disk.inside("data"));
  REQUIRE(driver.open().has_value());
  REQUIRE(driver.create_queue(0).has_value());
  REQUIRE(driver.create_queue(1).has_value());
  for (int batch = 0; batch < 25; ++batch) REQUIRE(driver.send(100, std::string(3'000, 'b')).has_value());
  REQUIRE(driver.send(300, std::string(3'000, 'k'), 1).has_value());
  REQUIRE(driver.checkpoint().has_value());
  REQUIRE(driver.drain().value() == 2'500);
  REQUIRE(driver.checkpoint().has_value());
  disk.fill("others");
  REQUIRE(test::shrink(driver.store()).value() == port::ShrinkProgress::done);
  CHECK(disk.free_bytes() > 8 << 20);
  disk.fill("more");
  CHECK(driver.drain(1).value() == 300);
  CHECK(driver.checkpoint().has_value());
}

TEST_CASE("the limit of the options holds for all files together") {
  TemporaryDirectory scratch;
  const std::uint64_t limit = GENERATE(1 << 20, 8 << 20, 24 << 20);
  if (test::is_sanitized && limit > 8 << 20) return;  // sizes are the same there
  const std::size_t body = limit >> 12;
  CAPTURE(limit);
  StoreDriver driver(scratch.inside("data"), limit);
  REQUIRE(driver.open().has_value());
  REQUIRE(driver.create_queue().has_value());
  for (int round = 0; round < 3; ++round) {
    const std::size_t sent = fill_up(driver, std::string(body, 'b'), 10);
    CHECK(sent * body > limit / 8);
    CHECK(data_bytes(scratch.inside("data")) <= limit);
    const auto drained = driver.drain();
    if (!drained) FAIL(drained.error().text());
    CHECK(*drained == sent);
    CHECK(data_bytes(scratch.inside("data")) <= limit + limit / 16);
    REQUIRE(driver.checkpoint().has_value());
    CHECK(driver.store().usage().accepts_sends);
  }
}

TEST_CASE("records in the journal keep their space in the log when others fill the disk", "[not_quick]") {
  MountedDisk disk("64m");
  StoreDriver driver(disk.inside("data"), 0, 256 << 20);
  REQUIRE(driver.open().has_value());
  port::Log& log = driver.store().log();
  std::vector<port::LogWrite> writes(1);
  writes[0].shard = interval_shard;
  // LMDB needs nearly twice their size for these.
  const auto body = SharedBytes::copy(as_bytes(std::string(2'100, 'x')));
  LogIndex last(1);
  const auto append = [&] {
    writes[0].records.clear();
    for (std::uint64_t i = 1; i <= 20; ++i)
      writes[0].records.push_back({LogIndex(last.value + i), Term(1), port::EntryType::barrier, body});
    auto committed = log.commit(writes);
    if (committed) last = writes[0].records.back().index;
    return committed;
  };
  for (int i = 0; i < 60; ++i) REQUIRE(append().has_value());
  REQUIRE(fs::file_size(disk.inside("data/log/data.mdb")) < 1 << 20);
  disk.fill("others");
  Result<void> committed;
  while (committed) committed = append();
  CHECK(committed.error() == errc::storage_full);
  // The journal was emptied before a commit was refused.
  const auto found = storage::inspect_store(disk.inside("data"), {.check = true}).value();
  CHECK(found.damages.count() == 0);
  CHECK(found.identity->journal->sequence == found.identity->journal->durable_end);
  CHECK(found.shard[interval_shard.value].log.last == last);
  CHECK(fs::file_size(disk.inside("data/log/data.mdb")) > last.value * 2'100);
}

TEST_CASE("the reserves grow before a send is admitted, and before a follower commits a record (S54)",
          "[not_quick]") {
  const bool is_follower = GENERATE(false, true);
  CAPTURE(is_follower);
  constexpr std::size_t size = 4 << 20;
  MountedDisk disk("2g");
  StoreDriver driver(disk.inside("data"), 0, 256 << 20);
  REQUIRE(driver.open().has_value());
  const std::uint64_t before = test::disk_usage(disk.inside("data/state"));
  if (is_follower) {
    std::vector<port::LogWrite> writes(1);
    writes[0].shard = interval_shard;
    writes[0].records.push_back({LogIndex(2), Term(1), port::EntryType::barrier,
                                 SharedBytes::copy(as_bytes(std::string(size, 'x')))});
    REQUIRE(driver.store().log().commit(writes).has_value());
  } else {
    REQUIRE(driver.store().claim_room(size));
  }
  CHECK(test::disk_usage(disk.inside("data/state")) > before + size);
  CHECK(test::disk_usage(disk.inside("data/log")) > size + size / 2);

  // The blocks for a send that never came are returned.
  if (is_follower) return;
  CHECK(driver.store().usage().accepts_sends);
  REQUIRE(test::shrink(driver.store()).value() == port::ShrinkProgress::done);
  CHECK(test::disk_usage(disk.inside("data/state")) < before + size / 8);
}

TEST_CASE("when the state has outgrown the limit, the log still commits, and sends resume once it is empty") {
  TemporaryDirectory scratch;
  const storage::Descriptor log(open(scratch.inside("log").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
  const storage::Descriptor state(open(scratch.inside("state").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
  storage::SystemFileSystem files;
  storage::DiskSpace space({.max_bytes = 12 << 20, .log_reserve = 1'536 << 10, .state_reserve = 1 << 20},
                           files);
  space.attach(storage::DataFile::log, log.number(), [] {});
  space.attach(storage::DataFile::state, state.number(), [] {});
  space.committed(storage::DataFile::log, 64 << 10, 32 << 10);
  space.committed(storage::DataFile::state, 13 << 20, 13 << 20);
  CHECK(space.prepare(storage::DataFile::log, 1 << 20));
  CHECK(space.send_capacity(0) == 0);
  space.committed(storage::DataFile::state, 13 << 20, 9 << 20);  // only the pages beyond its share are free
  CHECK(space.send_capacity(0) == 0);
  space.committed(storage::DataFile::state, 13 << 20, 256 << 10);
  CHECK(space.send_capacity(0) == 736 << 10);  // what the log's minimum size has beyond its reserve
  CHECK(space.prepare(storage::DataFile::log, 4 << 20));
}

TEST_CASE("as the state fills the disk, data, notes, leases and checkpoints are refused in turn (S54)",
          "[not_quick]") {
  MountedDisk disk("12m");
  const storage::Descriptor log(open(disk.inside("log").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
  const storage::Descriptor state(open(disk.inside("state").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
  storage::SystemFileSystem files;
  storage::DiskSpace space({.log_reserve = 1 << 20, .state_reserve = 1 << 20}, files);
  space.attach(storage::DataFile::log, log.number(), [] {});
  space.attach(storage::DataFile::state, state.number(), [] {});
  space.committed(storage::DataFile::log, 4 << 20, 0);
  disk.fill("others");
  // The state has 8 MiB, of which 1 MiB is the allowance of its messages.
  space.set_messages(8'192, 1 << 20);
  const auto with_free = [&](std::uint64_t kib) {
    space.committed(storage::DataFile::state, 8 << 20, (8'192 - kib) << 10);
    return space.measure_room(0);
  };
  constexpr auto unlimited = port::StoreUsage().lease_room;
  CHECK(with_free(2'048 + 24).send_room == 16 << 10);
  CHECK_FALSE(with_free(2'048).accepts_sends);
  CHECK(with_free(1'536 + 24).note_room == 16 << 10);
  CHECK(with_free(1'536).note_room == 0);
  CHECK(with_free(1'280).lease_room == unlimited);
  CHECK(with_free(1'279).lease_room == 1'023 * 8 + limits::receive_messages_max);
  CHECK(space.may_checkpoint((8'192 - 256) << 10));
  CHECK_FALSE(space.may_checkpoint((8'192 - 255) << 10));
  CHECK(with_free(0).lease_room == limits::receive_messages_max);
  CHECK(space.may_checkpoint(8 << 20));
  // A small snapshot replaces the state that has filled the disk.
  CHECK(space.may_stage(256 << 10, 256 << 10));
  CHECK_FALSE(space.may_stage(257 << 10, 256 << 10));
  space.set_journal(0, (4 << 20) - (256 << 10));
  CHECK_FALSE(space.measure_room(0).is_log_exhausted);
  space.set_journal(0, (4 << 20) - (255 << 10));
  CHECK(space.measure_room(0).is_log_exhausted);
}

TEST_CASE("an admitted send keeps its space in the log, whoever takes the rest of the disk (S54)",
          "[not_quick]") {
  using storage::DataFile;
  const std::string rival = GENERATE("state", "sessions", "program", "program after a shrink");
  const std::uint64_t free_kib = GENERATE(0, 340, 700, 1'000, 2'000);
  const std::uint64_t send_kib = GENERATE(64, 450, 900);
  CAPTURE(rival, free_kib, send_kib);
  MountedDisk disk("8m");
  const storage::Descriptor log(open(disk.inside("log").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
  const storage::Descriptor state(open(disk.inside("state").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
  storage::SystemFileSystem files;
  storage::DiskSpace space(
      {.log_reserve = 512 << 10, .state_reserve = 8 << 20, .state_reserve_step = 16 << 10}, files);
  space.attach(DataFile::log, log.number(), [] {});
  space.attach(DataFile::state, state.number(), [] {});
  const std::uint64_t end = (free_kib + 32) << 10;
  REQUIRE(fallocate(log.number(), 0, 0, static_cast<off_t>(end)) == 0);
  space.committed(DataFile::log, end, 32 << 10);
  REQUIRE(space.send_capacity(0) >= send_kib << 10);
  REQUIRE(space.claim_sends(send_kib << 10));

  if (rival == "state") {
    // An `interval` send is applied before it is written.
    for (std::uint64_t unwritten = 0; unwritten < 8 << 20; unwritten += 16 << 10)
      space.measure_room(unwritten);
  } else if (rival == "sessions") {
    space.set_sessions(10'000);
    space.measure_room(0);
  } else if (rival == "program") {
    disk.fill("others");
  } else {
    const std::uint64_t kept = space.kept_bytes(DataFile::log);
    REQUIRE(ftruncate(log.number(), static_cast<off_t>(8 << 20)) == 0);
    REQUIRE(ftruncate(log.number(), static_cast<off_t>(kept)) == 0);
    space.truncated(DataFile::log, kept, true);
    disk.fill("others");
  }
  REQUIRE(disk.free_bytes() < 32 << 10);
  constexpr std::uint64_t commit_kib = 120;
  CHECK(space.prepare(DataFile::log, (send_kib + commit_kib) << 10));
}

TEST_CASE("an upgrade on a full disk is refused before it changes the data", "[not_quick]") {
  MountedDisk disk("16m");
  test::unpack_first_release("node", disk.inside(""));
  fs::rename(disk.inside("node"), disk.inside("data"));
  // Like the directory of a node that has run, it has the blocks for its locks and its next commits.
  for (const std::string name :
       {"LOCK", "log/lock.mdb", "state/lock.mdb", "log/data.mdb", "state/data.mdb"}) {
    const storage::Descriptor file(
        open(disk.inside("data/" + name).c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
    REQUIRE(fallocate(file.number(), FALLOC_FL_KEEP_SIZE, 0,
                      name.ends_with("data.mdb") ? 2 << 20
                      : name == "LOCK"           ? 4096
                                                 : 64 << 10) == 0);
  }
  const auto contents = [&] {
    std::string all;
    for (const std::string name : {"FORMAT", "log/data.mdb", "state/data.mdb"})
      all += storage::read_short_file(disk.inside("data/" + name), 2 << 20).value();
    return all;
  };
  const std::string before = contents();
  disk.fill("others");
  StoreDriver driver(disk.inside("data"));
  CHECK(driver.open().error() == errc::storage_full);
  CHECK((contents() == before));

  fs::remove(disk.inside("others"));
  CHECK(driver.open().has_value());
  CHECK(storage::read_short_file(disk.inside("data/FORMAT")).value() == "peerq 5\n");
}

TEST_CASE("a log commit without room changes nothing and works again when there is room", "[not_quick]") {
  MountedDisk disk("4m");
  StoreDriver driver(disk.inside("data"));
  REQUIRE(driver.open().has_value());
  disk.fill("others");
  std::vector<port::LogWrite> writes(1);
  writes[0].shard = interval_shard;
  writes[0].records.push_back({LogIndex(2), Term(1), port::EntryType::command,
                               SharedBytes::copy(as_bytes(std::string(3 << 20, 'x')))});
  for (int round = 0; round < 3; ++round) {
    const auto committed = driver.store().log().commit(writes);
    REQUIRE_FALSE(committed.has_value());
    CHECK(committed.error() == errc::storage_full);
    CHECK(driver.store().log().state(interval_shard)->last == LogIndex(1));
  }
  fs::remove(disk.inside("others"));
  REQUIRE(driver.store().log().commit(writes).has_value());
  CHECK(driver.store().log().state(interval_shard)->last == LogIndex(2));
}

TEST_CASE("a state that finds no room is given up: the old one goes on, and has its room back",
          "[not_quick]") {
  MountedDisk disk("24m");
  StoreDriver driver(disk.inside("data"));
  REQUIRE(driver.open().has_value());
  REQUIRE(driver.create_queue().has_value());
  REQUIRE(driver.send(500, std::string(1000, 'b')).has_value());
  REQUIRE(driver.checkpoint().has_value());
  test::MadeState large({.messages = 40'000});
  auto receiver = driver.store().receive(data_shard).value();
  REQUIRE(receiver != nullptr);
  Error error;
  while (error.code == errc::ok) {
    const auto chunk = large.next();
    REQUIRE_FALSE(chunk->empty());
    if (auto put = receiver->put(chunk->bytes()); !put) error = put.error();
  }
  CHECK(error == errc::storage_full);
  CHECK(receiver->finish().error() == errc::storage_full);
  // What is left is for those who are here.
  CHECK(driver.store().usage().accepts_sends);
  REQUIRE(driver.send(100, std::string(1000, 'b')).has_value());
  receiver.reset();
  REQUIRE(test::strip_all(driver.store()).has_value());
  CHECK(driver.drain().value() == 600);
  const std::size_t sent = fill_up(driver, std::string(1000, 'b'), 10);
  CHECK(sent > 4'000);
  CHECK(driver.drain().value() == sent);

  REQUIRE(driver.checkpoint().has_value());
  test::MadeState small({.messages = 2'000, .applied = LogIndex(1'000'000)});
  const auto taken = test::replace_state(driver.store(), data_shard, test::rest_of(small));
  if (!taken) FAIL(taken.error().text());
}
