#pragma once
// The file system port on Linux: statfs and fallocate.

#include "peerq/port/file_system.hpp"

namespace peerq::storage {

/// **Thread** any.
class SystemFileSystem final : public port::FileSystem {
 public:
  Result<port::FileSystemInfo> facts(const std::string& path) override;
  Result<std::uint64_t> free_bytes(int descriptor) override;
  Result<std::uint64_t> allocated_bytes(int descriptor) override;
  Result<void> preallocate(int descriptor, std::uint64_t size) override;
};

/// Whether overwriting a part of an open file may need new blocks: on a copy-on-write file system, or because
/// the file shares blocks with a copy of it.
bool copies_on_write(int descriptor);

/// Whether the file system confirms that all of [0, size) of an open file has blocks.
bool is_allocated(int descriptor, std::uint64_t size);

/// Makes btrfs overwrite LMDB's lock file in place. LMDB writes to it through a map, and a write that finds
/// no free block kills the process with SIGBUS. Truncates the file if that is necessary and no process uses
/// it.
void overwrite_lock_file_in_place(int descriptor);

/// The name of the network file system with this `statfs` type, or null. Every other type counts as local:
/// LMDB's memory map and locks are assumed to work on it.
const char* network_file_system(std::uint64_t type) noexcept;

}  // namespace peerq::storage
