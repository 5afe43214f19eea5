// The page checks against LMDB itself: they accept whatever it writes, and still detect damage.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstring>
#include <string>

#include "adapters/storage/backup/copy_file.hpp"
#include "adapters/storage/inspect/table_reader.hpp"
#include "adapters/storage/integrity/page_guard.hpp"
#include "harness/storage/lmdb_workload.hpp"
#include "properties/conformance/seed.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::storage {
namespace {

using test::LmdbWorkload;

std::string refusal_text(const Result<void>& checked) { return checked ? "" : checked.error().text(); }

/// Requires that TableReader returns exactly the rows that LMDB does. A guard, if given, must accept each
/// key.
void compare_rows(TableReader rows, const LmdbTransaction& reader, MDB_dbi table, const PageTree& tree,
                  PageGuard* guard) {
  LmdbCursor cursor;
  REQUIRE(cursor.open(reader.get(), table) == 0);
  PageRange seen;
  MDB_val key{};
  MDB_val value{};
  while (mdb_cursor_get(cursor.get(), &key, &value, MDB_NEXT) == 0) {
    const auto row = rows.next();
    if (!row || as_text(row->key) != as_text(bytes_of(key)) ||
        as_text(row->value) != as_text(bytes_of(value)))
      FAIL("a row differs from LMDB's");
    if (guard == nullptr) continue;
    if (const auto good = guard->check_key(tree, row->key, seen); !good) FAIL(good.error().text());
  }
  REQUIRE_FALSE(rows.next());
}

/// Runs the checks of opening, reading, inspection and backup on the last commit.
void require_accepted(const LmdbWorkload& lmdb) {
  REQUIRE(refusal_text(PageGuard::open(lmdb.path()).value()->check_start(true)).empty());
  const auto guard = PageGuard::open(lmdb.path()).value();
  REQUIRE(refusal_text(guard->check_start(false)).empty());

  auto file = PageFile::open(lmdb.path()).value();
  const PageMeta meta = file.newest_meta().value();
  const LmdbTransaction reader = lmdb.reader();
  REQUIRE(meta.transaction == mdb_txn_id(reader.get()));
  const DamagedPage fail = [](std::uint64_t page, PageFault fault) { FAIL(page << ": " << fault.what); };
  const PageTrees trees = guard->trees(meta.transaction).value();
  REQUIRE(read_tables(file, meta, fail).trees.size() == trees.size());
  for (const auto& [name, tree] : trees) {
    MDB_dbi table = 0;
    REQUIRE(mdb_dbi_open(reader.get(), name.c_str(), 0, &table) == 0);
    compare_rows(TableReader(file, meta, tree, fail), reader, table, tree, guard.get());
  }
  TableReader free_lists(file, meta, meta.free, fail);
  free_lists.keys_are_numbers();
  compare_rows(std::move(free_lists), reader, 0, meta.free, nullptr);

  const FrozenFile frozen{.file = std::move(file), .meta = meta, .meta_pages = {}, .hold = {}};
  std::vector<std::byte> whole(meta.bytes());
  REQUIRE(refusal_text(read_block(frozen, free_pages(frozen.file, frozen.meta).value(), 0, whole)).empty());
}

TEST_CASE("random LMDB workloads pass every page check after every commit") {
  // Many short lives: LMDB arranges the free lists of a young file differently.
  for (std::uint64_t life = 0; life < conformance::steps(24); ++life) {
    const std::uint64_t seed = conformance::seed() + life;
    INFO("replay with PEERQ_SEED=" << seed);
    const test::TemporaryDirectory scratch;
    const std::uint32_t page_size = seed % 12 == 0 ? 32'768 : seed % 12 == 6 ? 16'384 : 4'096;
    LmdbWorkload lmdb(scratch.path(), page_size, seed);
    for (int commit = 1; commit <= (seed % 24 == 1 ? 150 : 16); ++commit) {
      CAPTURE(commit);
      lmdb.step();
      require_accepted(lmdb);
    }
  }
}

TEST_CASE("free lists of every length around a page boundary pass the page checks") {
  // An overflow page holds 509 page numbers. LMDB shortens a list that it has allocated a page from.
  for (std::size_t pages = 496; pages < 520; ++pages) {
    CAPTURE(pages);
    const test::TemporaryDirectory scratch;
    LmdbWorkload lmdb(scratch.path(), 4'096, 0);
    for (int commit = 0; commit < 8; ++commit) {
      lmdb.begin("table");
      if (commit == 0) {  // the list of the first commit is the only one that LMDB cannot split
        lmdb.put("row", pages * 4'096);
        lmdb.erase("row", 1);
      }
      lmdb.put("row", 1);
      lmdb.commit();
      require_accepted(lmdb);
    }
  }
}

TEST_CASE("a value of any size is read from its overflow pages") {
  // The size of the free list after 12 GiB were freed.
  const test::TemporaryDirectory scratch;
  LmdbWorkload lmdb(scratch.path(), 4'096, 0);
  lmdb.begin("table");
  lmdb.put("row", std::size_t{24} << 20);
  lmdb.commit();
  require_accepted(lmdb);
}

TEST_CASE("a damaged length of an overflow run is detected, with and without spare pages") {
  constexpr std::size_t page_size = 4'096;
  const std::size_t needed = GENERATE(2U, 4U);
  const std::uint32_t damaged = GENERATE(0U, 1U, 3U, 5U, 6U, 0x8000'0004U);
  CAPTURE(needed, damaged);
  const test::TemporaryDirectory scratch;
  LmdbWorkload lmdb(scratch.path(), page_size, 0);
  lmdb.begin("table");
  lmdb.put("a", 4 * page_size - page_header_size);
  lmdb.put("a", needed * page_size - page_header_size);
  lmdb.put("b", 8 * page_size);
  lmdb.commit();
  require_accepted(lmdb);

  std::string bytes = test::read_file(lmdb.path());
  std::size_t at = 0;
  while (PageView(as_bytes(bytes).data() + at, page_size).flags() != page_is_overflow) at += page_size;
  REQUIRE(PageView(as_bytes(bytes).data() + at, page_size).overflow_pages() == 4);
  std::memcpy(&bytes[at + 12], &damaged, sizeof(damaged));
  test::write_file(scratch.inside("damaged"), bytes);

  const auto guard = PageGuard::open(scratch.inside("damaged")).value();
  const auto whole = guard->check_start(true);
  REQUIRE_FALSE(whole);
  CHECK(whole.error() == errc::corrupt);
  const PageTree tree = guard->trees(1).value().at("table");
  for (int attempt = 0; attempt < 2; ++attempt) {  // a failed check must not count as done
    PageRange seen;
    const auto checked = guard->check_key(tree, as_bytes("a"), seen);
    REQUIRE_FALSE(checked);
    CHECK(checked.error() == errc::corrupt);
  }
}

}  // namespace
}  // namespace peerq::storage
