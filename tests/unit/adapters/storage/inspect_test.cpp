// What an inspection must see because an open would refuse it; files damaged at random:
// tests/integration/faults/bit_flips.cpp.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <filesystem>

#include "adapters/storage/backup/copy_file.hpp"
#include "adapters/storage/closed_store.hpp"
#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/log/lmdb_log.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/port/store_copy.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE("a log that has lost the directory's identity is found damaged") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  REQUIRE(StoreDriver(directory).open());
  CHECK(storage::inspect_store(directory, {.check = true})->damages.count() == 0);
  // As the first commit left it, which only makes the tables.
  storage::SystemFileSystem files;
  storage::DiskSpace space({.log_reserve = 1 << 20}, files);
  std::filesystem::create_directory(scratch.inside("log"));
  REQUIRE(storage::LmdbLog::open(
      {.folder = scratch.inside("log"), .map_size = std::uint64_t{1} << 30, .tables_max = 16}, space));
  std::filesystem::copy_file(scratch.inside("log/data.mdb"), directory + "/log/data.mdb",
                             std::filesystem::copy_options::overwrite_existing);
  const auto found = storage::inspect_store(directory, {});
  REQUIRE(found);
  REQUIRE(found->damages.count() == 1);
  CHECK(found->damages.first()[0].what == "the directory's identity is missing");
  CHECK(StoreDriver(directory).open().error() == errc::corrupt);
}

TEST_CASE("damage to a row's key or flags is found, although its value is intact") {
  const bool in_key = GENERATE(true, false);
  const std::string expected =
      in_key ? "the key of the directory's identity is damaged" : "a row is marked as a table";
  const TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  REQUIRE(StoreDriver(directory).open());
  const std::string file = directory + "/log/data.mdb";
  const std::string intact = read_file(file);
  std::size_t found = 0;
  // The word is also the name of the table, and free pages have old copies of both.
  for (auto at = intact.find("identity"); at != std::string::npos; at = intact.find("identity", at + 1)) {
    std::string bytes = intact;
    bytes[in_key ? at + 4 : at - 4] ^= 2;
    write_file(file, bytes);
    const auto inspected = storage::inspect_store(directory, {.check = true});
    REQUIRE(inspected);
    for (const auto& damage : inspected->damages.first()) found += damage.what == expected ? 1 : 0;
  }
  CHECK(found == 1);
}

TEST_CASE("a closed store is corrupt if a file is missing, but not if it is unreadable") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  REQUIRE(StoreDriver(directory).open());
  const std::string name = GENERATE(as<std::string>(), "/log/data.mdb", "/log/journal", "/state/data.mdb");
  const std::filesystem::path file = directory + name;
  CAPTURE(name);
  storage::SystemFileSystem files;
  storage::DiskSpace space{{}, files};
  const auto refusal = [&]() -> Error {
    return storage::open_closed_store({.directory = directory, .name = directory}, space).error();
  };
  REQUIRE(std::filesystem::remove(file));
  CHECK(refusal() == errc::corrupt);
  std::filesystem::create_symlink(file.filename(), file);  // a loop also stops the superuser
  CHECK(refusal() == errc::data_dir_unsupported);
  CHECK(storage::inspect_store(directory, {}).value().damages.count() == 1);
}

TEST_CASE("a backup that cannot be read back is not reported as corrupt") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  StoreDriver driver(directory);
  REQUIRE(driver.open());
  const std::filesystem::path file = scratch.inside("copy/state/data.mdb");
  // The writer has the file open by then, so only the verification meets the loop.
  const auto make_unreadable = [&file](std::uint64_t, std::uint64_t) -> Result<void> {
    if (std::filesystem::remove(file)) std::filesystem::create_symlink(file.filename(), file);
    return {};
  };
  const Error error =
      driver.store().copier()->copy(scratch.inside("copy"), {.look = make_unreadable}).error();
  CHECK(error == errc::data_dir_unsupported);
  CHECK(error.detail.starts_with("verifying the copy in "));
}

TEST_CASE("a list of free pages that cannot be read is not reported as corrupt") {
  const TemporaryDirectory scratch;
  std::filesystem::create_directory(scratch.inside("folder"));  // it can be opened, but every read fails
  storage::FrozenFile frozen{.file = storage::PageFile::open(scratch.inside("folder")).value(),
                             .meta = {},
                             .meta_pages = {},
                             .hold = {}};
  frozen.meta.page_size = 4096;
  frozen.meta.last_page = 2;
  frozen.meta.free.root = 2;
  frozen.meta.free.depth = 1;
  CHECK(storage::free_pages(frozen.file, frozen.meta).error() == errc::node_failed);
}

}  // namespace peerq::test
