// XFS wants free space for the whole range of `fallocate`, even for the part that has blocks already.

#include <fcntl.h>

#include <catch2/catch_test_macros.hpp>
#include <cstdint>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "os/descriptors.hpp"
#include "peerq/node.hpp"
#include "support/mounted_disk.hpp"

namespace peerq::test {
namespace {

TEST_CASE("on XFS a file that is larger than the free space gets more blocks", "[disk][loop_device]") {
  constexpr std::uint64_t step = std::uint64_t{8} << 20;
  const MountedDisk disk("300M", "mkfs.xfs -q");
  const storage::Descriptor file(os::open_file(disk.inside("file"), O_RDWR | O_CREAT));
  storage::SystemFileSystem system;
  const std::uint64_t size = system.free_bytes(file.number()).value() / step * step - 4 * step;
  REQUIRE(system.preallocate(file.number(), size));
  REQUIRE(::fallocate(file.number(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, step, step) == 0);

  CHECK(system.preallocate(file.number(), size + step).error() == errc::ok);
  CHECK(system.allocated_bytes(file.number()).value() >= size + step);
  CHECK(system.preallocate(file.number(), size + 8 * step).error() == errc::storage_full);
}

TEST_CASE("on a full XFS a directory opens and delivers", "[disk][loop_device]") {
  const MountedDisk disk("300M", "mkfs.xfs -q");
  const NodeOptions options{.data_dir = disk.inside("data")};
  {
    auto node = Node::open(options).value();
    node.create_queue("orders").value().send("kept").value();
    node.close().value();
  }
  const storage::Descriptor filler(os::open_file(disk.inside("filler"), O_RDWR | O_CREAT));
  off_t size = 0;
  for (off_t step = 64 << 20; step >= 4096; step /= 2) {
    while (::fallocate(filler.number(), 0, size, step) == 0) size += step;
  }
  auto node = Node::open(options).value();
  CHECK(node.open_queue("orders").value().receive_and_delete().value().at(0).body() == "kept");
}

}  // namespace
}  // namespace peerq::test
