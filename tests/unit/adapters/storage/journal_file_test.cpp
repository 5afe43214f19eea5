// Direct I/O on the journal's file.

#include "adapters/storage/journal/journal_file.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <span>
#include <string>

#include "adapters/storage/journal/frame_buffer.hpp"
#include "harness/storage/whole_file.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE("after a large frame, all frames that fit are built in one huge page") {
  using storage::FrameBuffer;
  constexpr std::size_t huge = os::HugePage::size;
  FrameBuffer buffer;
  const auto address_of = [&buffer](std::size_t size) {
    const auto bytes = buffer.take(size);
    REQUIRE(bytes.size() == size);
    std::ranges::fill(bytes, std::byte{1});
    return reinterpret_cast<std::uintptr_t>(bytes.data());
  };
  buffer.expect(FrameBuffer::large_frame_min - 1);
  const auto ordinary = address_of(storage::journal_block);
  buffer.expect(FrameBuffer::large_frame_min);
  const auto page = address_of(storage::journal_block);
  CHECK(page != ordinary);
  CHECK(page % huge == 0);
  CHECK(address_of(huge) == page);
  const auto oversized = address_of(huge + storage::journal_block);
  CHECK(oversized != page);
  CHECK(oversized % storage::journal_block == 0);
}

// Direct I/O at an odd offset gets EINVAL, as all of it does on a file system that needs larger blocks.
TEST_CASE("the journal's file falls back to the page cache when direct I/O is refused") {
  const TemporaryDirectory directory;
  const std::string path = directory.path() + "/journal";
  const std::string block(storage::journal_block, 'x');
  const auto written = storage::JournalFile::open(path, storage::JournalFile::Mode::replace).value();
  REQUIRE(written->write(1, std::as_bytes(std::span(block))));
  REQUIRE(written->sync());
  CHECK(read_file(path) == '\0' + block);

  const auto read = storage::JournalFile::open(path, storage::JournalFile::Mode::read).value();
  storage::BlockBuffer buffer;
  CHECK(as_text(read->read(1, buffer.take(block.size())).value()) == block);
}

}  // namespace peerq::test
