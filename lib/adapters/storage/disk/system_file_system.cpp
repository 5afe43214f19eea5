#include "storage/disk/system_file_system.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <span>
#include <vector>

namespace peerq::storage {

namespace {

std::uint64_t free_of(const struct statvfs& portable) {
  return std::uint64_t{portable.f_bavail} * portable.f_frsize;
}

constexpr std::uint32_t btrfs_type = 0x9123683e;

bool is_copy_on_write_type(std::uint32_t type) noexcept {
  constexpr std::uint32_t zfs = 0x2fc12fc1;
  constexpr std::uint32_t bcachefs = 0xca451a4e;
  constexpr std::uint32_t nilfs = 0x3434;
  return type == btrfs_type || type == zfs || type == bcachefs || type == nilfs;
}

/// The extents of a file that begin below `end`, in order. Empty if the file system does not list them.
std::vector<fiemap_extent> extents_of(int descriptor, std::uint64_t end) {
  constexpr std::uint32_t batch = 256;
  std::vector<std::uint64_t> buffer((sizeof(fiemap) + batch * sizeof(fiemap_extent)) / sizeof(std::uint64_t));
  auto* map = reinterpret_cast<fiemap*>(buffer.data());
  map->fm_extent_count = batch;
  std::vector<fiemap_extent> extents;
  while (map->fm_start < end) {
    map->fm_length = end - map->fm_start;
    if (ioctl(descriptor, FS_IOC_FIEMAP, map) != 0 || map->fm_mapped_extents == 0) break;
    const std::span found(&map->fm_extents[0], map->fm_mapped_extents);
    extents.insert(extents.end(), found.begin(), found.end());
    if ((found.back().fe_flags & FIEMAP_EXTENT_LAST) != 0) break;
    map->fm_start = found.back().fe_logical + found.back().fe_length;
  }
  return extents;
}

/// True after `cp --reflink`, which is what `cp` does by default on XFS.
bool has_shared_extents(int descriptor) {
  return std::ranges::any_of(extents_of(descriptor, FIEMAP_MAX_OFFSET), [](const fiemap_extent& extent) {
    return (extent.fe_flags & FIEMAP_EXTENT_SHARED) != 0;
  });
}

struct FileGap {
  std::uint64_t offset = 0;
  std::uint64_t size = 0;
};

/// The parts of [0, size) that may have no blocks. XFS takes back a delayed allocation when it runs low.
std::vector<FileGap> gaps_of(int descriptor, std::uint64_t size) {
  std::vector<FileGap> gaps;
  std::uint64_t covered = 0;
  for (const fiemap_extent& extent : extents_of(descriptor, size)) {
    if ((extent.fe_flags & FIEMAP_EXTENT_DELALLOC) != 0) continue;
    if (extent.fe_logical > covered) gaps.push_back({covered, extent.fe_logical - covered});
    covered = extent.fe_logical + extent.fe_length;
  }
  if (covered < size) gaps.push_back({covered, size - covered});
  return gaps;
}

}  // namespace

const char* network_file_system(std::uint64_t type) noexcept {
  switch (type) {
    case 0x6969: return "NFS";
    case 0x517b: return "SMB";
    case 0xfe534d42: return "SMB2";
    case 0xff534d42: return "CIFS";
    case 0x00c36400: return "CephFS";
    case 0x01021997: return "9P";
    case 0x5346414f:
    case 0x6b414653: return "AFS";
    case 0x73757245: return "Coda";
    case 0x0bd00bd0: return "Lustre";
    case 0x01161970: return "GFS2";
    case 0x7461636f: return "OCFS2";
    case 0x19830326: return "BeeGFS";
    case 0x47504653: return "GPFS";
    case 0x013111a8: return "IBRIX";
    case 0xaad7aaea: return "PanFS";
    case 0x564c: return "NCP";
    case 0x786f4256: return "VirtualBox shared folder";
    default: return nullptr;
  }
}

Result<port::FileSystemInfo> SystemFileSystem::facts(const std::string& path) {
  struct statfs system {};
  struct statvfs portable {};
  if (statfs(path.c_str(), &system) != 0 || statvfs(path.c_str(), &portable) != 0) {
    return Error(errc::data_dir_unsupported,
                 fmt::format("{}: cannot query the file system: {}", path, std::strerror(errno)));
  }
  port::FileSystemInfo facts;
  facts.type = static_cast<std::uint32_t>(system.f_type);
  facts.network = network_file_system(facts.type) != nullptr;
  facts.read_only = (portable.f_flag & ST_RDONLY) != 0;
  facts.free_bytes = free_of(portable);
  return facts;
}

Result<std::uint64_t> SystemFileSystem::free_bytes(int descriptor) {
  struct statvfs portable {};
  if (fstatvfs(descriptor, &portable) != 0) {
    return Error(errc::data_dir_unsupported,
                 fmt::format("cannot query the free disk space: {}", std::strerror(errno)));
  }
  return free_of(portable);
}

Result<std::uint64_t> SystemFileSystem::allocated_bytes(int descriptor) {
  constexpr std::uint64_t unit = 512;  // regardless of the block size; see stat(2)
  struct stat facts {};
  if (fstat(descriptor, &facts) != 0) {
    return Error(errc::data_dir_unsupported,
                 fmt::format("cannot query the size of a data file: {}", std::strerror(errno)));
  }
  return unit * static_cast<std::uint64_t>(facts.st_blocks);
}

bool copies_on_write(int descriptor) {
  struct statfs system {};
  if (fstatfs(descriptor, &system) != 0) return false;
  return is_copy_on_write_type(static_cast<std::uint32_t>(system.f_type)) || has_shared_extents(descriptor);
}

void overwrite_lock_file_in_place(int descriptor) {
  struct statfs system {};
  if (fstatfs(descriptor, &system) != 0 || static_cast<std::uint32_t>(system.f_type) != btrfs_type) return;
  int flags = 0;
  if (ioctl(descriptor, FS_IOC_GETFLAGS, &flags) != 0 || (flags & FS_NOCOW_FL) != 0) return;
  // Every user of the file locks its first byte. The lock ends when the descriptor is closed.
  struct flock lock {};
  lock.l_type = F_WRLCK;
  lock.l_whence = SEEK_SET;
  lock.l_len = 1;
  // The flag can only be set on an empty file.
  if (fcntl(descriptor, F_SETLK, &lock) != 0 || ftruncate(descriptor, 0) != 0) return;
  flags = (flags & ~(FS_COMPR_FL | FS_NOCOMP_FL)) | FS_NOCOW_FL;
  ioctl(descriptor, FS_IOC_SETFLAGS, &flags);
}

bool is_allocated(int descriptor, std::uint64_t size) { return gaps_of(descriptor, size).empty(); }

/// Asks only for the gaps, because XFS wants free space for the whole range, even where it has blocks.
Result<void> SystemFileSystem::preallocate(int descriptor, std::uint64_t size) {
  for (const FileGap& gap : gaps_of(descriptor, size)) {
    while (fallocate(descriptor, FALLOC_FL_KEEP_SIZE, static_cast<off_t>(gap.offset),
                     static_cast<off_t>(gap.size)) != 0) {
      if (errno == EINTR) continue;
      if (errno == ENOSPC || errno == EDQUOT || errno == EFBIG) return errc::storage_full;
      return errc::not_supported;
    }
  }
  return {};
}

}  // namespace peerq::storage
