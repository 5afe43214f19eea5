// XFS wants free space for the whole range of `fallocate`, even for the part that has blocks already.

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mount.h>

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "os/descriptors.hpp"
#include "peerq/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// The smallest XFS, mounted on a loop device for one test.
class XfsDisk {
 public:
  XfsDisk() {
    const std::string command =
        fmt::format("cd '{}' && truncate -s 300M image && mkfs.xfs -q image && mount -o loop image \"$PWD\"",
                    directory_.path());
    REQUIRE(std::system(command.c_str()) == 0);  // NOLINT(cert-env33-c,concurrency-mt-unsafe)
  }
  XfsDisk(const XfsDisk&) = delete;
  XfsDisk& operator=(const XfsDisk&) = delete;
  ~XfsDisk() { ::umount2(directory_.path().c_str(), MNT_DETACH); }

  std::string inside(const std::string& name) const { return directory_.inside(name); }
  storage::Descriptor create(const std::string& name) const {
    return storage::Descriptor(os::open_file(inside(name), O_RDWR | O_CREAT));
  }

 private:
  TemporaryDirectory directory_;
};

TEST_CASE("on XFS a file that is larger than the free space gets more blocks", "[disk][loop_device]") {
  constexpr std::uint64_t step = std::uint64_t{8} << 20;
  const XfsDisk disk;
  const storage::Descriptor file = disk.create("file");
  storage::SystemFileSystem system;
  const std::uint64_t size = system.free_bytes(file.number()).value() / step * step - 4 * step;
  REQUIRE(system.preallocate(file.number(), size));
  REQUIRE(::fallocate(file.number(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, step, step) == 0);

  CHECK(system.preallocate(file.number(), size + step).error() == errc::ok);
  CHECK(system.allocated_bytes(file.number()).value() >= size + step);
  CHECK(system.preallocate(file.number(), size + 8 * step).error() == errc::storage_full);
}

TEST_CASE("on a full XFS a directory opens and delivers", "[disk][loop_device]") {
  const XfsDisk disk;
  const NodeOptions options{.data_dir = disk.inside("data")};
  {
    auto node = Node::open(options).value();
    node.create_queue("orders").value().send("kept").value();
    node.close().value();
  }
  const storage::Descriptor filler = disk.create("filler");
  off_t size = 0;
  for (off_t step = 64 << 20; step >= 4096; step /= 2) {
    while (::fallocate(filler.number(), 0, size, step) == 0) size += step;
  }
  auto node = Node::open(options).value();
  CHECK(node.open_queue("orders").value().receive_and_delete().value().at(0).body() == "kept");
}

}  // namespace
}  // namespace peerq::test
