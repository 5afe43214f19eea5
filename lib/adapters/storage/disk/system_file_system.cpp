#include "adapters/storage/disk/system_file_system.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/btrfs.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <span>
#include <vector>

#include "adapters/storage/disk/files.hpp"
#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"

namespace peerq::storage {

namespace {

std::uint64_t free_of(const struct statvfs& portable) {
  return std::uint64_t{portable.f_bavail} * portable.f_frsize;
}

constexpr std::uint32_t btrfs_type = 0x9123683e;

/// What a btrfs quota must leave for the file system's own metadata, which counts against it too.
constexpr std::uint64_t quota_metadata_bytes = std::uint64_t{1} << 20;
/// MADV_POPULATE_WRITE, which older C libraries do not define.
constexpr int populate_write_advice = 23;

bool is_on_btrfs(int descriptor) {
  struct statfs system{};
  return fstatfs(descriptor, &system) == 0 && static_cast<std::uint32_t>(system.f_type) == btrfs_type;
}

/// The folder in /sys for the quota group of the file's subvolume; empty if the file is not on btrfs.
///
/// Without this folder, or if the quota is that of a group of subvolumes, the node learns of a quota only
/// when a write fails. btrfs can then kill the process with SIGBUS, because LMDB writes its lock files
/// through a memory map. The next open releases a part of RESERVE, so that the queues can be drained.
std::string quota_group_folder(int descriptor) {
  constexpr std::uint64_t subvolume_root = 256;  // looking up this inode needs no privilege
  btrfs_ioctl_fs_info_args volume{};
  btrfs_ioctl_ino_lookup_args subvolume{};
  subvolume.objectid = subvolume_root;
  if (!is_on_btrfs(descriptor) || ioctl(descriptor, BTRFS_IOC_FS_INFO, &volume) != 0 ||
      ioctl(descriptor, BTRFS_IOC_INO_LOOKUP, &subvolume) != 0)
    return {};
  std::string uuid;
  for (std::size_t i = 0; i < BTRFS_FSID_SIZE; ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) uuid += '-';
    uuid += fmt::format("{:02x}", volume.fsid[i]);
  }
  return fmt::format("/sys/fs/btrfs/{}/qgroups/0_{}/", uuid, subvolume.treeid);
}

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
  struct statfs system{};
  struct statvfs portable{};
  if (statfs(path.c_str(), &system) != 0 || statvfs(path.c_str(), &portable) != 0) {
    return Error(errc::data_dir_unsupported,
                 fmt::format("{}: cannot query the file system: {}", path, std::strerror(errno)));
  }
  port::FileSystemInfo facts;
  facts.type = static_cast<std::uint32_t>(system.f_type);
  facts.network = network_file_system(facts.type) != nullptr;
  facts.read_only = (portable.f_flag & ST_RDONLY) != 0;
  facts.free_bytes = free_of(portable);
  if (facts.type == btrfs_type) {
    const Descriptor folder(os::open_file(path, O_RDONLY | O_DIRECTORY));
    if (const auto left = subvolume_quota_left(folder.number()))
      facts.free_bytes = std::min(facts.free_bytes, *left);
  }
  return facts;
}

Result<std::uint64_t> SystemFileSystem::free_bytes(int descriptor) {
  struct statvfs portable{};
  if (fstatvfs(descriptor, &portable) != 0) {
    return Error(errc::data_dir_unsupported,
                 fmt::format("cannot query the free disk space: {}", std::strerror(errno)));
  }
  return free_of(portable);
}

Result<std::uint64_t> SystemFileSystem::allocated_bytes(int descriptor) {
  constexpr std::uint64_t unit = 512;  // regardless of the block size; see stat(2)
  struct stat facts{};
  if (fstat(descriptor, &facts) != 0) {
    return Error(errc::data_dir_unsupported,
                 fmt::format("cannot query the size of a data file: {}", std::strerror(errno)));
  }
  return unit * static_cast<std::uint64_t>(facts.st_blocks);
}

bool copies_on_write(int descriptor) {
  struct statfs system{};
  if (fstatfs(descriptor, &system) != 0) return false;
  return is_copy_on_write_type(static_cast<std::uint32_t>(system.f_type)) || has_shared_extents(descriptor);
}

void overwrite_lock_file_in_place(int descriptor) {
  if (!is_on_btrfs(descriptor)) return;
  int flags = 0;
  if (ioctl(descriptor, FS_IOC_GETFLAGS, &flags) != 0 || (flags & FS_NOCOW_FL) != 0) return;
  // Every user of the file locks its first byte. The lock ends when the descriptor is closed.
  struct flock lock{};
  lock.l_type = F_WRLCK;
  lock.l_whence = SEEK_SET;
  lock.l_len = 1;
  // The flag can only be set on an empty file.
  if (fcntl(descriptor, F_SETLK, &lock) != 0 || ftruncate(descriptor, 0) != 0) return;
  flags = (flags & ~(FS_COMPR_FL | FS_NOCOMP_FL)) | FS_NOCOW_FL;
  ioctl(descriptor, FS_IOC_SETFLAGS, &flags);
}

std::optional<std::uint64_t> subvolume_quota_left(int descriptor) {
  const std::string group = quota_group_folder(descriptor);
  if (group.empty()) return std::nullopt;
  const auto read = [&group](const std::string& name) {
    return number_after<std::uint64_t>(read_short_file(group + name).value_or(""), "");
  };
  std::optional<std::uint64_t> least;
  for (const std::string kind : {"referenced", "exclusive"}) {
    const std::uint64_t limit = read("max_" + kind);
    if (limit == 0) continue;
    // A commit of the file system moves bytes from the first figure to the second. In this order, they may
    // count twice, but are never missed.
    const std::uint64_t uncommitted = read("rsv_data");
    const std::uint64_t used = uncommitted + read(kind) + quota_metadata_bytes;
    least = std::min(least.value_or(limit), limit - std::min(limit, used));
  }
  return least;
}

int probe_space(const std::string& folder, std::uint64_t bytes) {
  bytes = std::min(bytes, os::resource_limit(RLIMIT_FSIZE).value_or(bytes));  // more would raise SIGXFSZ
  const Descriptor file(os::open_file(folder, O_WRONLY | O_TMPFILE));
  if (file && fallocate(file.number(), 0, 0, static_cast<off_t>(bytes)) == 0) return 0;
  return errno == ENOSPC || errno == EDQUOT ? errno : 0;
}

bool would_mapped_write_fail(const std::string& path) {
  const Descriptor file(os::open_file(path, O_RDWR));
  const std::uint64_t size = file_size(file.number());
  if (size == 0 || !copies_on_write(file.number())) return false;
  // Each new map needs space for a moment, in addition to what the dirty pages of an earlier one hold.
  for (int round = 0; round < 2; ++round) {
    void* const start = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, file.number(), 0);
    if (start == MAP_FAILED) return false;
    const bool has_failed = madvise(start, size, populate_write_advice) != 0 && errno == EFAULT;
    munmap(start, size);
    if (has_failed) return true;
  }
  return false;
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
