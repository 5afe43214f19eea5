// Punching free pages returns their blocks, and never touches a page that somebody may still read.
#include "adapters/storage/lmdb/free_pages.hpp"

#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <string>

#include "support/temporary_directory.hpp"

namespace peerq::storage {
namespace {

TEST_CASE("free pages are punched only when no reader and neither meta page refers to them") {
  constexpr std::size_t size = 1 << 20;
  const test::TemporaryDirectory scratch;
  const auto environment =
      LmdbEnvironment::open({.folder = scratch.path(), .map_size = 16 * size, .tables_max = 1}).value();
  MDB_val key = lmdb_value(as_bytes("row"));
  MDB_dbi table = 0;
  const auto commit_row = [&](const std::string& row) {
    auto writer = environment->begin_write().value();
    table = environment->table(writer, "table", true).value();
    MDB_val value = lmdb_value(as_bytes(row));
    REQUIRE(mdb_put(writer.get(), table, &key, &value, 0) == 0);
    Error error;
    const CommitOutcome end = environment->commit(std::move(writer), 0, error);
    REQUIRE(end == CommitOutcome::durable);
  };
  const auto row_of = [&](const LmdbTransaction& reader) {
    MDB_val value{};
    REQUIRE(mdb_get(reader.get(), table, &key, &value) == 0);
    return std::string(as_text(bytes_of(value)));
  };
  const auto blocks_after_punch = [&] {
    REQUIRE(punch_free_pages(*environment));
    struct stat facts{};
    REQUIRE(fstat(environment->descriptor(), &facts) == 0);
    return static_cast<std::size_t>(facts.st_blocks) * 512;
  };
  const std::string large(size, 'x');

  commit_row(large);
  commit_row("small");
  CHECK(blocks_after_punch() > size);  // the older meta page
  commit_row("small");
  CHECK(blocks_after_punch() < size / 4);

  commit_row(large);
  auto reader = environment->begin_read().value();
  for (int i = 0; i < 3; ++i) commit_row("small");
  CHECK(blocks_after_punch() > size);
  CHECK((row_of(reader) == large));
  reader = LmdbTransaction();
  CHECK(blocks_after_punch() < size / 4);
  CHECK(row_of(environment->begin_read().value()) == "small");
  CHECK(PageGuard::open(scratch.inside("data.mdb")).value()->check_start(true));
}

}  // namespace
}  // namespace peerq::storage
