// The write-ahead journal: growth, recycling, moves, and what recovery makes of torn and corrupt files.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <filesystem>
#include <fstream>
#include <future>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "harness/storage/journal_rig.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/whole_file.hpp"
#include "os/huge_page.hpp"
#include "support/temporary_directory.hpp"
#include "unit/adapters/wire/golden.hpp"

namespace peerq::test::journal {
namespace {

using Catch::Matchers::ContainsSubstring;
constexpr std::size_t block = storage::journal_block;

std::string body_of(std::uint64_t index, std::size_t size) {
  return "record " + std::to_string(index) + std::string(size, '.');
}

/// A journal to whose data shard numbered records are appended.
struct Journalled {
  explicit Journalled(std::uint64_t size_limit) : rig(scratch.path(), size_limit) { rig.open().value(); }

  std::uint64_t last() { return rig.log().state(data_shard)->last.value; }
  std::uint64_t last_in_lmdb() { return rig.lmdb().state(data_shard)->last.value; }
  std::uint64_t lmdb_commits() { return rig.lmdb().environment()->last_commit(); }
  std::uint64_t file_size() const { return std::filesystem::file_size(rig.journal_path()); }

  void commit(port::LogWrite write) {
    write.shard = data_shard;
    rig.log().commit({std::move(write)}).value();
  }
  /// One commit for each record.
  void append(std::size_t count, std::size_t size = 100) {
    for (std::size_t i = 0; i < count; ++i) {
      const LogIndex index(last() + 1);
      port::LogWrite write;
      write.records = {{index, Term(1), port::EntryType::command,
                        SharedBytes::copy(as_bytes(body_of(index.value, size)))}};
      commit(std::move(write));
    }
  }
  /// A slow sender, after each of whose commits the end is recorded.
  void append_slowly(std::size_t count) {
    for (std::size_t i = 0; i < count; ++i) {
      append(1);
      rig.log().record_end().value();
    }
  }
  std::string end_path() const { return rig.journal_path() + ".end"; }
  void trim(std::uint64_t index) {
    port::LogWrite write;
    write.snapshot = port::SnapshotMeta{LogIndex(index), Term(1), LogIndex(1), "configuration", 0};
    commit(std::move(write));
  }
  Result<void> verify(std::uint64_t first, std::uint64_t end, std::size_t size = 100) {
    auto read =
        rig.log().read(data_shard, LogIndex(first), LogIndex(end), [&](const port::LogRecord& record) {
          const bool is_right =
              record.index.value == first && as_text(record.body.bytes()) == body_of(first, size);
          ++first;
          return is_right ? Result<void>() : Result<void>(errc::invalid_argument);
        });
    return !read || first == end + 1 ? read : Result<void>(errc::invalid_argument);
  }
  /// The offset of the frame whose first block holds the start of this record.
  std::size_t frame_of(std::uint64_t index) const {
    const std::size_t at = read_file(rig.journal_path()).find(body_of(index, 1));
    REQUIRE(at != std::string::npos);
    return at / block * block;
  }
  void overwrite(std::size_t offset, const std::string& bytes) const {
    write_file(rig.journal_path(), read_file(rig.journal_path()).replace(offset, bytes.size(), bytes));
  }

  TemporaryDirectory scratch;
  JournalRig rig;
};

TEST_CASE("journal: it starts small, grows up to its limit and shrinks at a clean close") {
  Journalled log(1 << 20);
  CHECK(log.file_size() <= 64 << 10);
  const std::uint64_t commits = log.lmdb_commits();
  log.append(150);
  CHECK(log.file_size() > 150 * block);
  CHECK(log.lmdb_commits() == commits);
  log.append(600);
  CHECK(log.file_size() == 1 << 20);
  CHECK(log.last_in_lmdb() > 400);
  CHECK(log.lmdb_commits() < commits + 20);
  CHECK(log.verify(1, 750));
  REQUIRE(log.rig.log().close());
  CHECK(log.file_size() == block);
  CHECK(log.last_in_lmdb() == 750);
}

/// This thread's system calls for writing ("syscw:"), or their bytes ("wchar:").
std::uint64_t io_counter(const std::string& wanted) {
  std::ifstream counters("/proc/thread-self/io");
  std::string name;
  std::uint64_t value = 0;
  while (counters >> name >> value && name != wanted) {
  }
  REQUIRE(name == wanted);
  return value;
}

TEST_CASE("journal: beside another store, a large frame and a shrink write in small pieces") {
  Journalled log(storage::journal_size_max);
  const auto share = std::make_shared<storage::DiskShare>();
  log.rig.space().set_share(storage::DiskShare::Member::join(share, {}));
  const bool is_shared = GENERATE(false, true);
  const auto other = is_shared ? storage::DiskShare::Member::join(share, {}) : nullptr;
  log.append(32, 65'000);
  const std::uint64_t calls = io_counter("syscw:");
  log.append(1, 1'000'000);
  CHECK((io_counter("syscw:") - calls >= 8) == is_shared);

  const std::uint64_t end = log.rig.log().activity().end_sequence;
  while (log.last_in_lmdb() == 0) REQUIRE(log.rig.log().shrink(end));
  CHECK(log.last_in_lmdb() == (is_shared ? 2 : 16));
  while (log.rig.log().shrink(end).value() != port::ShrinkProgress::done) {
  }
  CHECK(log.file_size() == block);
  CHECK(log.verify(1, 32, 65'000));
  CHECK(log.verify(33, 33, 1'000'000));
}

TEST_CASE("journal: records that are trimmed in time never reach the LMDB log") {
  Journalled log(256 << 10);
  for (int round = 0; round < 40; ++round) {
    log.append(10, 5'000);
    log.trim(log.last() - 2);
    log.rig.log().wait_for_moves();
    const auto stored = log.rig.lmdb().state(data_shard).value();
    REQUIRE(stored.last == stored.snapshot.index);
  }
  CHECK(log.last_in_lmdb() > 300);
  REQUIRE(log.rig.open());
  CHECK(log.verify(399, 400, 5'000));
}

TEST_CASE("journal: a short run needs one LMDB commit for its trim and its close") {
  Journalled log(storage::journal_size_max);
  log.append(2);
  REQUIRE(log.rig.log().close());
  REQUIRE(log.rig.open());
  const std::uint64_t before = log.lmdb_commits();
  log.append(3);
  log.trim(3);
  log.rig.log().wait_for_moves();
  REQUIRE(log.rig.log().close());
  // On a disk that is nearly full, further commits make the freed pages reusable.
  CHECK((log.lmdb_commits() == before + 1 || log.rig.space().is_low()));
  CHECK(log.file_size() == block);
  REQUIRE(log.rig.open());
  CHECK(log.rig.log().state(data_shard)->first == LogIndex(4));
  CHECK(log.verify(4, 5));
}

TEST_CASE("journal: it reuses the frames of trimmed records instead of growing to its limit") {
  Journalled log(storage::journal_size_max);
  constexpr std::size_t record_size = 250'000;
  constexpr std::size_t records_per_trim = 24;
  for (int round = 0; round < 6; ++round) {
    log.append(records_per_trim, record_size);
    log.trim(log.last() - 1);
    log.rig.log().wait_for_moves();
    const auto stored = log.rig.lmdb().state(data_shard).value();
    REQUIRE(stored.last == stored.snapshot.index);
  }
  CHECK(log.file_size() < 2 * records_per_trim * record_size);
  REQUIRE(log.rig.open());
  CHECK(log.verify(log.last(), log.last(), record_size));
}

TEST_CASE("journal: the padding of small commits does not make it grow to its limit") {
  Journalled log(12 << 20);
  for (int round = 0; round < 25; ++round) {
    log.append(100);
    log.rig.log().wait_for_moves();
  }
  CHECK(log.file_size() < 8 << 20);
  REQUIRE(log.rig.open());
  CHECK(log.verify(1, 2'500));
}

TEST_CASE("journal: records of small commits stay in it while their padding is within a third of its limit") {
  Journalled log(storage::journal_size_max);
  log.append(1'500);
  log.rig.log().wait_for_moves();
  CHECK(log.last_in_lmdb() == 0);
}

TEST_CASE("journal: recovery takes no stale frame, wherever a recycled journal ends") {
  Journalled log(64 << 10);
  for (std::uint64_t last = 3; last <= 120; last += 3) {
    log.append(3);
    REQUIRE(log.rig.open());
    REQUIRE(log.last() == last);
    REQUIRE_FALSE(log.rig.found_torn());
  }
  CHECK(log.verify(1, 120));
}

TEST_CASE("journal: a truncation stays in effect when the truncated frames are freed") {
  Journalled log(128 << 10);
  log.append(10);
  port::LogWrite cut;
  cut.cut_from = LogIndex(6);
  log.commit(cut);
  port::LogWrite vote;
  for (std::uint64_t term = 2; term < 40; ++term) {
    vote.hard = port::HardState{Term(term), PeerId(2)};
    log.commit(vote);
    REQUIRE(log.rig.open());
    REQUIRE(log.last() == 5);
    REQUIRE(log.rig.log().state(data_shard)->last_term == Term(1));
    REQUIRE(log.rig.log().state(data_shard)->hard == *vote.hard);
  }
  CHECK(log.last_in_lmdb() == 5);
  CHECK(log.verify(1, 5));
}

TEST_CASE("journal: records can be read while they move and their frames are overwritten") {
  Journalled log(64 << 10);
  std::atomic<bool> done{false};
  auto reader = std::async(std::launch::async, [&] {
    Result<void> read;
    while (read && !done) {
      const std::uint64_t last = log.last();
      read = log.verify(last > 30 ? last - 30 : 1, last);
    }
    return read;
  });
  log.append(1'000);
  done = true;
  CHECK(reader.get().error().code == errc::ok);
}

TEST_CASE(
    "journal: a reader that follows a running node stops before a frame that overwrote an earlier one") {
  Journalled log(64 << 10);
  const auto file =
      storage::JournalFile::open(log.rig.journal_path(), storage::JournalFile::Mode::read).value();
  const storage::JournalMark mark = log.rig.lmdb().identity().value()->journal.value();
  log.append(14);  // with the empty frame of the open, they fill the file
  std::set<std::uint64_t> offsets;
  const auto visit = [&](std::uint64_t offset, Bytes) {
    if (offset == 8 * block) log.append(6);
    return offsets.insert(offset).second ? Result<void>() : Result<void>(errc::cancelled);
  };
  const auto scan = storage::scan_journal(*file, mark, storage::JournalIndex({}, block), {.visit = visit});
  REQUIRE(scan.error().code == errc::ok);
  CHECK(scan->index.state(data_shard).last == LogIndex(14));
}

TEST_CASE("journal: a long scan reads into a huge page") {
  Journalled log(storage::journal_size_max);
  const auto file =
      storage::JournalFile::open(log.rig.journal_path(), storage::JournalFile::Mode::read).value();
  const storage::JournalMark mark = log.rig.lmdb().identity().value()->journal.value();
  log.append(8, 600'000);  // no read covers two of them, so each is at the start of the buffer
  std::uintptr_t last_address = 1;
  const auto visit = [&last_address](std::uint64_t, Bytes blocks) {
    last_address = reinterpret_cast<std::uintptr_t>(blocks.data());
    return Result<void>();
  };
  const auto scan = storage::scan_journal(*file, mark, storage::JournalIndex({}, block), {.visit = visit});
  REQUIRE(scan.error().code == errc::ok);
  CHECK(scan->index.state(data_shard).last == LogIndex(8));
  CHECK(last_address % os::HugePage::size == 0);
}

TEST_CASE("journal: a torn last frame is discarded, and stays so if its missing sector turns up") {
  Journalled log(1 << 20);
  log.append(3, 6'000);
  log.rig.crash();
  const std::size_t frame = log.frame_of(3);
  const std::string whole = read_file(log.rig.journal_path()).substr(frame, 2 * block);
  log.overwrite(frame + 512 * GENERATE(1, 8, 11), std::string(512, '\0'));
  REQUIRE(log.rig.open());
  CHECK(log.rig.found_torn());
  CHECK(log.last() == 2);
  log.rig.crash();
  log.overwrite(frame, whole);
  REQUIRE(log.rig.open());
  CHECK(log.last() == 2);
  log.append(1, 6'000);
  CHECK(log.verify(1, 3, 6'000));
}

TEST_CASE("journal: a file that ends within the frame that extended it has a torn last frame") {
  Journalled log(1 << 20);
  log.append(1);
  const std::uint64_t size = log.file_size();
  while (log.file_size() == size) log.append(1);
  const std::uint64_t last = log.last();
  log.rig.crash();
  REQUIRE(log.frame_of(last) == size);
  // Within the frame's contents, and within its padding.
  std::filesystem::resize_file(log.rig.journal_path(), size + GENERATE(64U, 1'024U));
  REQUIRE(log.rig.open());
  CHECK(log.rig.found_torn());
  CHECK(log.last() == last - 1);
  log.append(1);
  REQUIRE(log.rig.open());
  CHECK(log.verify(1, last));
}

TEST_CASE("journal: a bad frame before a good one is corruption, and the file is left as it is") {
  Journalled log(128 << 10);
  log.append(GENERATE(5U, 31U, 32U, 33U, 50U));  // before, at and after the point where the journal wraps
  const std::uint64_t last = log.last();
  log.rig.crash();
  log.overwrite(log.frame_of(last - GENERATE(1U, 3U)) + GENERATE(0U, 12U, 40U, 120U), "\xff\x55");
  const std::string before = read_file(log.rig.journal_path());
  const auto opened = log.rig.open();
  CHECK(opened.error() == errc::corrupt);
  CHECK_THAT(opened.error().detail, ContainsSubstring("journal: commit"));
  CHECK(read_file(log.rig.journal_path()) == before);
}

TEST_CASE("journal: a frame that was recovered once cannot pass as torn") {
  Journalled log(1 << 20);
  log.append(3);
  REQUIRE(log.rig.open());
  log.rig.crash();
  log.overwrite(log.frame_of(3), std::string(2 * block, '\0'));
  CHECK(log.rig.open().error() == errc::corrupt);
}

TEST_CASE("journal: a quick close leaves a long journal, whose last frame cannot pass as torn") {
  Journalled log(16 << 20);
  log.append(60, 100'000);
  REQUIRE(log.rig.log().close(storage::JournalLog::Closing::quickly));
  CHECK(log.last_in_lmdb() < 60);
  log.rig.crash();
  log.overwrite(log.frame_of(60) + 200, "!");
  CHECK(log.rig.open().error() == errc::corrupt);
}

TEST_CASE("journal: a frame is valid only at its own offset") {
  Journalled log(1 << 20);
  log.append(3);
  log.rig.crash();
  const std::size_t frame = log.frame_of(3);
  log.overwrite(frame + 2 * block, read_file(log.rig.journal_path()).substr(frame, block));
  const std::string file = read_file(log.rig.journal_path());
  const auto header_at = [&](std::size_t offset) {
    return storage::read_frame_header(0x1122'3344'5566'7788, offset, as_bytes(file).subspan(offset));
  };
  CHECK(header_at(frame));
  CHECK_FALSE(header_at(frame + 2 * block));
  CHECK_FALSE(storage::read_frame_header(1, frame, as_bytes(file).subspan(frame)));
}

TEST_CASE("journal: a truncated file or an older copy of it is corruption") {
  Journalled log(1 << 20);
  log.append(3);
  const std::string older = read_file(log.rig.journal_path());
  REQUIRE(log.rig.open());
  log.append(3);
  log.rig.crash();
  SECTION("truncated") { std::filesystem::resize_file(log.rig.journal_path(), log.frame_of(6)); }
  SECTION("older") { write_file(log.rig.journal_path(), older); }
  CHECK(log.rig.open().error() == errc::corrupt);
}

TEST_CASE("journal: a slow sender reuses a small file, and writes little more than its frames") {
  Journalled log(storage::journal_size_max);
  log.append_slowly(128);
  const std::uint64_t size = log.file_size();
  const std::uint64_t written = io_counter("wchar:");
  log.append_slowly(128);
  const std::uint64_t move_bytes = 24 * log.rig.lmdb().environment()->page_size();
  CHECK(io_counter("wchar:") - written <= 128 * (block + 512) + 2 * move_bytes);
  CHECK(log.file_size() == size);
  REQUIRE(log.rig.open());
  CHECK(log.verify(1, 256));
}

TEST_CASE("journal: recording the end does not move the records of a heavier load") {
  Journalled log(storage::journal_size_max);
  SECTION("many commits") { log.append(300); }
  SECTION("full frames") { log.append(100, 3'500); }
  REQUIRE(log.rig.log().record_end());
  CHECK(log.last_in_lmdb() == 0);
}

TEST_CASE("journal: the last commit of a slow sender cannot pass as torn") {
  Journalled log(storage::journal_size_max);
  // A folder in its place keeps the end file from being opened.
  const bool has_end_file = GENERATE(true, false);
  if (!has_end_file) std::filesystem::create_directory(log.end_path());
  log.append_slowly(GENERATE(1U, 2U, 3U, 4U, 65U, 120U));  // also after a move, and in a wrapped journal
  const std::uint64_t last = log.last();
  log.rig.crash();
  if (!has_end_file) std::filesystem::remove(log.end_path());
  log.overwrite(log.frame_of(last), std::string(block, '\0'));
  CHECK(log.rig.open().error() == errc::corrupt);
}

TEST_CASE("journal: a torn write of the end file leaves the previous end in force") {
  Journalled log(1 << 20);
  const std::size_t last = GENERATE(4U, 5U);
  log.append_slowly(last);
  log.rig.crash();
  const std::string ends = read_file(log.end_path());
  REQUIRE(ends.size() == 2 * block);
  write_file(log.end_path(), std::string(ends).replace(last % 2 * block, block, block, '\xff'));
  SECTION("an intact journal opens") {
    REQUIRE(log.rig.open());
    CHECK(log.verify(1, last));
  }
  SECTION("an earlier loss is detected") {
    log.overwrite(log.frame_of(last - 1), std::string(2 * block, '\0'));
    CHECK(log.rig.open().error() == errc::corrupt);
  }
}

TEST_CASE("journal: the end file has fixed bytes, and is ignored if an older release has left it behind") {
  Journalled log(1 << 20);
  log.append_slowly(3);
  const std::string ends = read_file(log.end_path());
  REQUIRE(ends.size() == 2 * block);
  compare("journal_5/end.hex", hex(as_bytes(ends.substr(0, 32) + ends.substr(block, 32)), 32));
  REQUIRE(log.rig.log().close());
  CHECK_FALSE(std::filesystem::exists(log.end_path()));
  write_file(log.end_path(), ends);  // it requires a larger journal than the close has left
  REQUIRE(log.rig.open());
  CHECK(log.verify(1, 3));
  CHECK_FALSE(std::filesystem::exists(log.end_path()));
}

TEST_CASE("journal: a record that is corrupted while it is open is neither served nor moved") {
  Journalled log(1 << 20);
  log.append(3);
  log.overwrite(log.frame_of(2) + 120, "!");
  CHECK(log.verify(3, 3));
  CHECK(log.verify(1, 3).error() == errc::corrupt);
  CHECK(log.rig.log().close().error() == errc::corrupt);
  CHECK(log.last_in_lmdb() == 0);
}

TEST_CASE("journal: a directory whose journal is missing or replaced is corrupt, not empty") {
  const TemporaryDirectory scratch;
  for (const char* name : {"data", "other"}) REQUIRE(StoreDriver(scratch.inside(name)).open());
  const std::string path = scratch.inside("data/log/journal");
  const bool has_format = GENERATE(true, false);
  if (!has_format) std::filesystem::remove(scratch.inside("data/FORMAT"));
  SECTION("missing") { std::filesystem::remove(path); }
  SECTION("empty") { write_file(path, ""); }
  SECTION("of another directory") { write_file(path, read_file(scratch.inside("other/log/journal"))); }
  const auto opened = StoreDriver(scratch.inside("data")).open();
  CHECK(opened.error() == errc::corrupt);
  CHECK_THAT(opened.error().detail, ContainsSubstring(path));
  const auto found = storage::inspect_store(scratch.inside("data"), {}).value();
  REQUIRE(found.damages.count() == 1);
  CHECK(found.damages.first()[0].file == "log/journal");
}

TEST_CASE("journal: a backup has every acknowledged entry although the journal is recycled meanwhile") {
  const TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"), 4 << 20);  // a journal of 256 KiB
  REQUIRE(driver.open());
  REQUIRE(driver.create_queue());
  port::Store& store = driver.store();
  std::atomic<bool> done{false};
  auto load = std::async(std::launch::async, [&] {
    Result<void> sent;
    while (sent && !done) {
      sent = driver.send(3, std::string(300, 'x'));
      if (sent) sent = driver.drain() ? driver.checkpoint_if_due() : Result<void>(errc::node_failed);
    }
    return sent;
  });
  const auto copier = store.copier();
  for (int number = 0; number < 20 || store.log().state(data_shard)->last < LogIndex(500); ++number) {
    const std::string copy = scratch.inside("copy" + std::to_string(number));
    const LogIndex acknowledged = store.log().state(data_shard)->last;
    const auto copied = copier->copy(copy, {.check = true});
    const auto found = storage::inspect_store(copy, {});
    CHECK(copied.error().text() == Error().text());
    CHECK((found && found->shard[data_shard.value].log.last >= acknowledged));
    if (!copied || load.wait_for(std::chrono::seconds(0)) == std::future_status::ready) break;
  }
  done = true;
  CHECK(load.get().error().code == errc::ok);
}

TEST_CASE("journal: the first block, a frame, the mark and a backup's manifest have the bytes of format 5") {
  std::vector<std::byte> bytes(block);
  const auto used = [&bytes] {
    const std::size_t size = as_text(bytes).find_last_not_of('\0') + 1;
    return hex(Bytes(bytes).first(size), 32);
  };
  storage::write_first_block(0x1122'3344'5566'7788, bytes);
  compare("journal_5/first_block.hex", used());

  std::vector<port::LogWrite> writes(2);
  writes[0].shard = data_shard;
  writes[0].cut_from = LogIndex(7);
  writes[0].records = {{LogIndex(7), Term(3), port::EntryType::barrier, {}},
                       {LogIndex(8), Term(3), port::EntryType::command, SharedBytes::copy(as_bytes("body"))}};
  writes[0].hard = port::HardState{Term(3), PeerId(2)};
  writes[1].shard = interval_shard;
  writes[1].snapshot = port::SnapshotMeta{LogIndex(9), Term(2), LogIndex(1), "conf", 0};
  const storage::FrameAddress address{
      .journal_id = 0x1122'3344'5566'7788, .sequence = 5, .offset = 2 * block};
  storage::FrameContents written;
  storage::write_frame(address, 16 * block, writes, bytes, written);
  compare("journal_5/frame.hex", used());
  const SharedBytes golden = from_hex("journal_5/frame.hex");
  const auto header = storage::read_frame_header(address.journal_id, address.offset, golden.bytes()).value();
  storage::FrameContents read;
  CHECK(storage::read_frame_contents(address, golden.bytes(), read) == header.contents);
  CHECK(read.records == written.records);
  CHECK(read.writes.at(0).hard == writes[0].hard);
  CHECK(read.writes.at(1).snapshot == writes[1].snapshot);

  storage::DirectoryIdentity identity;
  identity.format = 5;
  identity.journal = {.id = address.journal_id,
                      .sequence = 5,
                      .offset = 2 * block,
                      .durable_end = 9,
                      .file_size = 16 * block};
  compare("journal_5/identity.hex", hex(as_bytes(storage::write_identity(identity)), 32));
  CHECK(storage::read_identity(from_hex("journal_5/identity.hex").bytes())->journal == identity.journal);

  const storage::BackupManifest manifest{.format = 5,
                                         .made_ms = 1'000,
                                         .log = {8192, 1},
                                         .state = {16384, 2},
                                         .journal = storage::CopiedFile{4096, 3}};
  compare("journal_5/BACKUP", manifest.text());
  CHECK(storage::BackupManifest::read(golden_path("journal_5")).value().journal == manifest.journal);

  storage::BackupManifest spread = manifest;
  spread.replicas = {{{ShardId(4), ReplicaId(7)}, {8192, 4}, {12288, 5}, {4096, 6}},
                     {{ShardId(6), ReplicaId(10)}, {8192, 7}, {20480, 8}, {8192, 0xa9}}};
  compare("spread_5/BACKUP", spread.text());
  CHECK(storage::BackupManifest::read(golden_path("spread_5")).value().text() == spread.text());
}

}  // namespace
}  // namespace peerq::test::journal
