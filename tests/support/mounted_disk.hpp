#pragma once
// A file system that one test has to itself.

#include <fmt/format.h>
#include <sys/mount.h>

#include <fcntl.h>
#include <unistd.h>
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string>

#include "support/temporary_directory.hpp"

namespace peerq::test {

class MountedDisk : public TemporaryDirectory {
 public:
  /// A tmpfs.
  explicit MountedDisk(const std::string& size) {
    const int done = ::mount("tmpfs", path().c_str(), "tmpfs", 0, ("size=" + size).c_str());
    INFO("mounting a tmpfs (the tests run as root): " << std::strerror(errno));
    REQUIRE(done == 0);
  }
  /// What the command `mkfs` makes, on a loop device.
  MountedDisk(const std::string& size, const std::string& mkfs) {
    run(fmt::format("truncate -s {} image && {} image && mount -o loop image \"$PWD\"", size, mkfs));
  }
  ~MountedDisk() { ::umount2(path().c_str(), MNT_DETACH); }

  std::uint64_t free_bytes() const { return std::filesystem::space(path()).available; }
  /// Somebody else takes all that is left.
  void fill(const std::string& name = "filler") const {
    const int file = ::open(inside(name).c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    REQUIRE(file >= 0);
    const std::string block(4096, 'x');
    while (::write(file, block.data(), block.size()) > 0) {
    }
    // The free space cannot be checked instead: a running node may give up its reserve at any moment.
    const int code = errno;
    ::close(file);
    REQUIRE(code == ENOSPC);
  }
  /// Runs a shell command in the root of the disk.
  void run(const std::string& command) const {
    const std::string line = fmt::format("cd '{}' && ({}) >/dev/null", path(), command);
    INFO(line);
    REQUIRE(std::system(line.c_str()) == 0);  // NOLINT(cert-env33-c,concurrency-mt-unsafe)
  }
};

}  // namespace peerq::test
