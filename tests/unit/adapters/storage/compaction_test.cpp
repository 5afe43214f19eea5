// Compacting an LMDB file in place, with LMDB itself and the page checks as the reference.
#include <unistd.h>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <filesystem>
#include <string>

#include "adapters/storage/shrink/compaction.hpp"
#include "harness/storage/lmdb_workload.hpp"
#include "os/checksum/checksum.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::storage {
namespace {

using port::ShrinkProgress;

/// The file of an LmdbWorkload, opened as a store opens it.
class CompactedFile {
 public:
  explicit CompactedFile(const std::string& folder)
      : environment_(
            LmdbEnvironment::open({.folder = folder, .map_size = 1 << 30, .tables_max = 3}).value()) {
    auto transaction = environment_->begin_write().value();
    for (const char* name : {"table0", "table1", "table2"}) {
      if (const MDB_dbi table = environment_->table(transaction, name, false).value())
        tables_.push_back(table);
    }
    REQUIRE(mdb_txn_commit(transaction.release()) == 0);
    mdb_env_set_flags(environment_->get(), MDB_NOSYNC, 1);
  }

  LmdbEnvironment& environment() const { return *environment_; }
  std::string path() const { return environment_->folder() + "/data.mdb"; }
  PageMeta meta() const { return PageFile::open(path()).value().newest_meta().value(); }

  /// A checksum of all rows.
  std::uint64_t contents(const LmdbTransaction& reader) const {
    std::uint64_t sum = 0;
    for (const MDB_dbi table : tables_) {
      LmdbCursor cursor;
      MDB_val key{};
      MDB_val value{};
      int code = cursor.open(reader.get(), table);
      while (code == 0 && (code = mdb_cursor_get(cursor.get(), &key, &value, MDB_NEXT)) == 0)
        sum = checksum(checksum(sum, bytes_of(key)), bytes_of(value));
      REQUIRE(code == MDB_NOTFOUND);
    }
    return sum;
  }
  std::uint64_t contents() const { return contents(environment_->begin_read().value()); }

  /// Commits a row through LMDB.
  void put(const std::string& key, std::size_t size) const {
    auto transaction = environment_->begin_write().value();
    const std::string text(size, 'v');
    MDB_val lmdb_key = lmdb_value(as_bytes(key));
    MDB_val value = lmdb_value(as_bytes(text));
    REQUIRE(mdb_put(transaction.get(), tables_.front(), &lmdb_key, &value, 0) == 0);
    REQUIRE(mdb_txn_commit(transaction.release()) == 0);
  }

  /// Takes a step and truncates the file. Neither may change what a reader from before or after sees.
  ShrinkProgress checked_step(Compaction& compaction) const {
    const auto earlier = environment_->begin_read().value();
    const std::uint64_t before = contents(earlier);
    const auto progress = compaction.step();
    if (!progress) FAIL(progress.error().text());
    REQUIRE(*progress != ShrinkProgress::blocked);
    std::filesystem::resize_file(path(), meta().bytes());
    if (const auto good = PageGuard::open(path()).value()->check_start(true); !good)
      FAIL(good.error().text());
    REQUIRE(contents(earlier) == before);
    REQUIRE(contents() == before);
    return *progress;
  }

 private:
  std::shared_ptr<LmdbEnvironment> environment_;
  std::vector<MDB_dbi> tables_;
};

/// Leaves one of every `spacing` rows of `rows`, which were written in `commits` commits.
void leave_scattered_rows(test::LmdbWorkload& lmdb, int rows, int commits, int spacing, std::size_t size) {
  for (int row = 0; row < rows; ++row) {
    if (row % (rows / commits) == 0) lmdb.begin("table0");
    lmdb.put(std::to_string(1'000'000 + row), size, MDB_APPEND);
    if ((row + 1) % (rows / commits) == 0) lmdb.commit();
  }
  lmdb.begin("table0");
  for (int row = 0; row < rows; row += spacing) lmdb.erase(std::to_string(1'000'000 + row), spacing - 1);
  lmdb.commit();
  lmdb.close();
}

TEST_CASE("compaction keeps every row of random workloads, and LMDB continues on its result") {
  const std::uint32_t page_size = GENERATE(4'096U, 16'384U);
  const std::uint64_t seed = GENERATE(1U, 2U, 3U);
  CAPTURE(page_size, seed);
  const test::TemporaryDirectory scratch;
  test::LmdbWorkload lmdb(scratch.path(), page_size, seed);
  std::uint64_t dropped_pages = 0;
  for (int round = 0; round < 4; ++round) {
    lmdb.reopen();
    for (int commit = 0; commit < 40; ++commit) lmdb.step();
    lmdb.close();
    const CompactedFile file(scratch.path());
    const std::uint64_t before = file.meta().last_page;
    Compaction compaction(file.environment(), 1 + lmdb.below(200));
    while (file.checked_step(compaction) != ShrinkProgress::done) {
      if (lmdb.below(3) == 0) file.put(std::to_string(lmdb.below(1'000)), lmdb.below(3 * page_size));
    }
    dropped_pages += before - std::min(before, file.meta().last_page);
  }
  CHECK(dropped_pages > 100);
}

TEST_CASE("compaction leaves little more than the pages in use, however the free ones were listed") {
  // Few commits mean long lists. With small pages and many commits the lists need a tree of several levels.
  const auto [page_size, commits] = GENERATE(std::pair(4'096U, 1), std::pair(2'048U, 500));
  const int rows = commits == 1 ? 4'000 : 25'000;
  CAPTURE(page_size);
  const test::TemporaryDirectory scratch;
  test::LmdbWorkload lmdb(scratch.path(), page_size, 0);
  leave_scattered_rows(lmdb, rows, commits, 20, page_size - 100);
  const CompactedFile file(scratch.path());
  REQUIRE(file.meta().last_page > static_cast<std::uint64_t>(rows));
  Compaction compaction(file.environment(), 64);
  std::uint16_t deepest = 0;
  while (file.checked_step(compaction) != ShrinkProgress::done)
    deepest = std::max(deepest, file.meta().free.depth);
  CHECK(file.meta().last_page < static_cast<std::uint64_t>(rows / 20 * 3 / 2));
  CHECK(deepest == (commits == 1 ? 1 : 2));
}

TEST_CASE("compaction writes nothing while a reader uses an older commit") {
  const test::TemporaryDirectory scratch;
  test::LmdbWorkload lmdb(scratch.path(), 4'096, 0);
  leave_scattered_rows(lmdb, 1'000, 10, 20, 3'000);
  const CompactedFile file(scratch.path());
  auto reader = file.environment().begin_read().value();
  Compaction compaction(file.environment(), 64);
  REQUIRE(compaction.step().value() == ShrinkProgress::advanced);
  const std::string before = test::read_file(file.path());
  CHECK(compaction.step().value() == ShrinkProgress::blocked);
  CHECK((test::read_file(file.path()) == before));
  reader = LmdbTransaction();
  while (file.checked_step(compaction) != ShrinkProgress::done) {
  }
  CHECK(file.meta().last_page < 100);
}

TEST_CASE("compaction does not move a corrupt page, so its corruption stays detectable") {
  const test::TemporaryDirectory scratch;
  test::LmdbWorkload lmdb(scratch.path(), 4'096, 0);
  leave_scattered_rows(lmdb, 1'000, 10, 20, 3'000);
  const CompactedFile file(scratch.path());
  const std::uint64_t root =
      file.environment().guard().trees(file.meta().transaction).value().at("table0").root;
  const std::uint64_t other = root + 1;
  REQUIRE(pwrite(file.environment().descriptor(), &other, sizeof(other), static_cast<off_t>(root * 4'096)) ==
          8);
  Compaction compaction(file.environment(), 64);
  REQUIRE(compaction.step().value() == ShrinkProgress::advanced);
  const std::uint64_t commit = file.meta().transaction;
  CHECK(compaction.step().error() == errc::corrupt);
  CHECK(file.meta().transaction == commit);
}

}  // namespace
}  // namespace peerq::storage
