// The journal's file, where direct I/O is accepted at first and then refused.

#include "storage/journal/journal_file.hpp"

#include <catch2/catch_test_macros.hpp>
#include <span>
#include <string>

#include "support/storage/scratch_directory.hpp"
#include "support/storage/whole_file.hpp"

namespace peerq::test {

// Direct I/O at an odd offset gets EINVAL, as all of it does on a file system that needs larger blocks.
TEST_CASE("the journal's file falls back to the page cache when direct I/O is refused") {
  const ScratchDirectory directory;
  const std::string path = directory.path() + "/journal";
  const std::string block(storage::journal_block, 'x');
  const auto written = storage::JournalFile::open(path, storage::JournalFile::Mode::replace).value();
  REQUIRE(written->write(1, std::as_bytes(std::span(block))));
  REQUIRE(written->sync());
  CHECK(read_file(path) == '\0' + block);

  const auto read = storage::JournalFile::open(path, storage::JournalFile::Mode::read).value();
  storage::BlockBuffer buffer;
  CHECK(as_text(read->read(1, block.size(), buffer).value()) == block);
}

}  // namespace peerq::test
