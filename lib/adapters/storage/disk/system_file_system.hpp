#pragma once
// The file system port on Linux: statfs and fallocate.

#include <cstdint>
#include <optional>
#include <string>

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

/// What the btrfs quota of the subvolume with this open file leaves, which `statfs` ignores. Returns nothing
/// if there is no such quota, or if /sys does not show it. The quotas of groups of subvolumes are not seen.
std::optional<std::uint64_t> subvolume_quota_left(int descriptor);

/// Tries to allocate `bytes` in the folder, and frees them again. Returns ENOSPC or EDQUOT if they do not
/// fit, and 0 if they do or the file system cannot tell.
int probe_space(const std::string& folder, std::uint64_t bytes);

/// Whether a write to a map of this copy-on-write file would raise SIGBUS now. Linux before 5.14 cannot tell,
/// and the result is then false. It closes a descriptor of the file, which releases the process's locks on
/// it.
bool would_mapped_write_fail(const std::string& path);

/// The name of the network file system with this `statfs` type, or null. Every other type counts as local:
/// LMDB's memory map and locks are assumed to work on it.
const char* network_file_system(std::uint64_t type) noexcept;

}  // namespace peerq::storage
