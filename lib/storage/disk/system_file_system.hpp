#pragma once
// The file system port on Linux: statfs and fallocate.

#include "peerq/port/file_system.hpp"

namespace peerq::storage {

/// **Thread** any.
class SystemFileSystem final : public port::FileSystem {
 public:
  Result<port::FileSystemFacts> facts(const std::string& path) override;
  Result<std::uint64_t> free_bytes(int descriptor) override;
  Result<std::uint64_t> allocated_bytes(int descriptor) override;
  Result<void> preallocate(int descriptor, std::uint64_t size) override;
};

/// Whether overwriting a part of an open file may need new blocks: on a copy-on-write file system, or because
/// the file shares blocks with a copy of it.
bool copies_on_write(int descriptor);

/// Has btrfs overwrite LMDB's lock file in place. LMDB writes to it through a map, and a write that finds no
/// new block ends the process with SIGBUS. Empties the file if that is necessary and no process uses it.
void overwrite_lock_file_in_place(int descriptor);

/// The name of a network file system by its `statfs` type number, or null. What is called local here keeps
/// its own pages: LMDB's memory map and locks work on it.
const char* network_file_system(std::uint64_t type) noexcept;

}  // namespace peerq::storage
