// Releasing the buffers that LMDB keeps from a large transaction.

#include "adapters/storage/lmdb/page_buffers.hpp"

#include <catch2/catch_test_macros.hpp>
#include <string>

#include "harness/storage/whole_file.hpp"
#include "support/heap_in_use.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::storage {
namespace {

using test::heap_in_use;

TEST_CASE("the page buffers of a large transaction are freed without a change to the file") {
  constexpr std::size_t pages = 1'000;
  const test::TemporaryDirectory scratch;
  const auto environment =
      LmdbEnvironment::open({.folder = scratch.path(), .map_size = 1 << 28, .tables_max = 1}).value();
  const std::string row(environment->page_size() / 4 * 3, 'x');
  const auto commit_rows = [&] {
    auto writer = environment->begin_write().value();
    const MDB_dbi table = environment->table(writer, "table", true).value();
    for (std::size_t i = 0; i < pages; ++i) {
      const std::string name = std::to_string(i);
      MDB_val key = lmdb_value(as_bytes(name));
      MDB_val value = lmdb_value(as_bytes(row));
      REQUIRE(mdb_put(writer.get(), table, &key, &value, 0) == 0);
    }
    Error error;
    const CommitOutcome outcome = environment->commit(std::move(writer), 0, error);
    REQUIRE(outcome == CommitOutcome::durable);
  };
  for (int i = 0; i < 3; ++i) commit_rows();  // so that there are free pages to reuse
  const std::string file = test::read_file(scratch.inside("data.mdb"));

  const std::size_t before = heap_in_use();
  release_page_buffers(*environment, pages);
  CHECK(heap_in_use() + pages / 10 * 9 * environment->page_size() < before);
  CHECK((test::read_file(scratch.inside("data.mdb")) == file));

  commit_rows();
  CHECK(PageGuard::open(scratch.inside("data.mdb")).value()->check_start(true));
}

}  // namespace
}  // namespace peerq::storage
