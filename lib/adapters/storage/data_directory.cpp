#include "adapters/storage/data_directory.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string_view>

#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/reserve_file.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/journal/journal_file.hpp"
#include "adapters/storage/journal/journal_frame.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"

namespace peerq::storage {

namespace {

constexpr std::uint64_t new_directory_bytes_min = 512 * 1024;
/// What a quota must leave for the lock files and the first commits.
constexpr std::uint64_t opening_bytes = 512 * 1024;
constexpr std::uint64_t partial_bytes_max = 1024 * 1024;
/// The `statfs` type of every FUSE file system, and of virtiofs.
constexpr std::uint64_t fuse_type = 0x65735546;
constexpr std::string_view format_prefix = "peerq ";

Error unsupported(const std::string& path, std::string_view what) {
  return {errc::data_dir_unsupported, fmt::format("{}: {}", path, what)};
}

/// On a copy-on-write file system, even a lock file with all its blocks needs space for each write. Releases
/// as much of the reserve as that takes.
Result<void> make_room_for_lock_files(const DataDirectory& directory) {
  const Descriptor folder(os::open_file(directory.log_folder(), O_RDONLY | O_DIRECTORY));
  const auto lacks_room = [&] {
    // A quota that is nearly used up would let the lock files be written now, but not after the first commit.
    if (copies_on_write(folder.number()) && probe_space(directory.path(), opening_bytes) == EDQUOT)
      return true;
    return would_mapped_write_fail(directory.log_folder() + "/lock.mdb") ||
           would_mapped_write_fail(directory.state_folder() + "/lock.mdb");
  };
  if (!lacks_room()) return {};
  const std::string path = directory.path() + "/RESERVE";
  ReserveFile reserve;
  reserve.open(path, file_size(path));
  while (reserve.release(2 * opening_bytes)) {
    ::syncfs(folder.number());  // the blocks become free when the file system commits
    if (!lacks_room()) return {};
  }
  return Error(errc::storage_full,
               directory.path() +
                   ": the disk is full or a quota is reached, and no reserve is left to open it with; "
                   "free disk space, delete snapshots of the file system, or raise the quota");
}

/// Durably creates the missing ancestors of `path`.
Result<void> make_ancestors(const std::string& path) {
  const std::string parent = parent_of(path);
  if (path_exists(parent)) return {};
  if (auto made = make_ancestors(parent); !made) return made;
  if (auto made = make_directory(parent); !made) return made;
  return sync_name(parent);
}

Result<void> write_format_file(const std::string& directory, std::uint32_t format) {
  const std::string text = fmt::format("{}{}\n", format_prefix, format);
  if (auto written = write_short_file(directory + "/FORMAT", text); !written) return written;
  return sync_path(directory);
}

}  // namespace

Result<std::uint32_t> DataDirectory::format() const {
  const auto text = read_short_file(path_ + "/FORMAT");
  if (!text) return text.error();
  return number_after<std::uint32_t>(*text, format_prefix);
}

Result<std::uint32_t> DataDirectory::format_of_data() const {
  auto stated = format();
  if (!stated || *stated != 0) return stated;
  if (path_exists(path_ + "/" + backup_file) || path_exists(path_ + "/" + copying_file)) return stated;
  const auto found = inspect_store(path_, {});
  if (found.error() == errc::data_dir_locked) return directory_format;  // a running node keeps changing it
  if (found.error() == errc::version_mismatch) return found.error();
  if (found && found->identity) return found->identity->format;
  if (has_journal_frames()) return directory_format;
  if (!found) return stated;
  // Nothing is applied before the creation is complete, so the log of such a state is corrupt.
  if (found->shard[catalog_shard.value].state.applied != LogIndex()) return directory_format;
  return stated;
}

Result<DirectoryStatus> DataDirectory::inspect(port::FileSystem& file_system,
                                               std::uint32_t newest_format) const {
  std::string nearest = path_;
  while (!path_exists(nearest) && nearest != "/" && nearest != ".") nearest = parent_of(nearest);
  struct stat found{};
  if (stat(nearest.c_str(), &found) != 0) return file_error(errno, nearest, "cannot be read");
  if (!S_ISDIR(found.st_mode)) return unsupported(nearest, "is a file, not a directory; choose another path");
  auto facts = file_system.facts(nearest);
  if (!facts) return std::move(facts).error();
  if (facts->network) {
    const char* name = network_file_system(facts->type);
    return unsupported(
        path_, fmt::format("is on a network file system ({}), where locks and syncs are not reliable; "
                           "choose a directory on a local disk",
                           name != nullptr ? name : "unknown"));
  }
  if (facts->read_only) return unsupported(path_, "is on a read-only file system; mount it writable");
  if (access(nearest.c_str(), (nearest == path_ ? R_OK : 0) | W_OK | X_OK) != 0) {
    const std::string cause = os::error_text(errno);
    const std::string place = nearest == path_ ? "the directory" : "its parent directory " + nearest;
    return unsupported(
        path_, fmt::format("uid {} cannot use {}: {}; change its owner or mode", getuid(), place, cause));
  }
  if (path_exists(path_ + "/" + copying_file)) {
    return unsupported(path_, "holds an unfinished backup or restore; if none is running, remove it");
  }
  if (path_exists(path_ + "/" + backup_file)) {
    return unsupported(path_, "is a backup, not a data directory; restore it into a new directory");
  }
  const auto found_format = format();
  if (!found_format) return found_format.error();
  DirectoryStatus out;
  out.free_bytes = facts->free_bytes;
  if (struct statvfs disk{}; statvfs(nearest.c_str(), &disk) == 0)
    out.disk_size = std::uint64_t{disk.f_blocks} * disk.f_frsize;
  out.is_on_fuse = facts->type == fuse_type;
  out.format = *found_format;
  if (auto known = check_format(path_, out.format, newest_format); !known) return std::move(known).error();
  if (out.complete() && out.format < oldest_directory_format) {
    return unsupported(path_,
                       fmt::format("has format {}, which is older than the first release; open it once "
                                   "with peerq 0.5.0, which upgrades it",
                                   out.format));
  }
  if (!out.complete() && out.free_bytes < new_directory_bytes_min) {
    return Error(
        errc::storage_full,
        fmt::format("{}: a new data directory needs {} KiB, but only {} KiB are free; free disk space", path_,
                    new_directory_bytes_min / 1024, out.free_bytes / 1024));
  }
  return out;
}

Result<void> DataDirectory::make() const {
  if (auto checked = check_links(path_); !checked) return checked;
  if (auto made = make_ancestors(path_); !made) return made;
  if (auto made = make_directory(path_); !made) return made;
  if (const std::string shards = parent_of(path_); shards.ends_with("/shards")) {  // a replica
    os::give_to_owner_of_parent(shards);
    os::give_to_owner_of_parent(path_);
  }
  return {};
}

Result<void> DataDirectory::make_folders() const {
  for (const std::string& folder : {log_folder(), state_folder()}) {
    if (auto made = make_directory(folder); !made) return made;
    os::give_to_owner_of_parent(folder);
  }
  return {};
}

bool DataDirectory::has_journal_frames() const {
  return file_size(journal_path(log_folder())) > journal_frames_begin;
}

bool DataDirectory::holds_data() const { return data_bytes() > partial_bytes_max; }

std::uint64_t DataDirectory::data_bytes() const {
  return file_size(log_folder() + "/data.mdb") + file_size(journal_path(log_folder())) +
         file_size(state_folder() + "/data.mdb");
}

Result<void> DataDirectory::remove_partial_files() const {
  for (const std::string& folder : {log_folder(), state_folder()}) {
    for (const char* file : {"/data.mdb", "/lock.mdb"}) {
      const std::string path = folder + file;
      if (unlink(path.c_str()) != 0 && errno != ENOENT) return file_error(errno, path, "cannot be removed");
    }
  }
  return {};
}

Result<void> DataDirectory::complete(std::uint32_t format) const {
  for (const std::string& folder : {log_folder(), state_folder()}) {
    // LMDB syncs neither its first meta pages nor the folder's entry.
    if (auto synced = sync_path(folder + "/data.mdb"); !synced) return synced;
    if (auto synced = sync_path(folder); !synced) return synced;
  }
  if (auto synced = sync_path(path_); !synced) return synced;
  if (auto synced = sync_name(path_); !synced) return synced;
  return write_format_file(path_, format);
}

Result<void> DataDirectory::raise_format(std::uint32_t format) const {
  const auto stated = this->format();
  if (!stated) return stated.error();
  // An equal number is written again, because an earlier attempt may have failed before its sync.
  return *stated > format ? Result<void>() : write_format_file(path_, format);
}

Result<void> DataDirectory::allocate_lock_files() const {
  if (auto made = make_room_for_lock_files(*this); !made) return made;
  for (const std::string& folder : {log_folder(), state_folder()}) {
    const std::string path = folder + "/lock.mdb";
    const Descriptor file(os::open_file(path, O_RDWR | O_CREAT));
    if (file.number() < 0 && errno == ENOENT) return Error(errc::corrupt, folder + ": is missing");
    if (file.number() < 0) return file_error(errno, path, "cannot be opened");
    overwrite_lock_file_in_place(file.number());
    const std::uint64_t size = std::max(file_size(file.number()), lmdb_lock_file_size);
    // On a full disk XFS refuses even a range that has all its blocks.
    if (file_size(file.number()) == size && is_allocated(file.number(), size)) continue;
    const int code = posix_fallocate(file.number(), 0, static_cast<off_t>(size));
    if (code == ENOSPC || code == EDQUOT) return file_error(code, path, "cannot be allocated");
  }
  return {};
}

bool is_data_directory(const std::string& path) {
  return DataDirectory(path).format_of_data().value_or(directory_format) != 0;
}

bool is_complete_directory(const std::string& path) {
  return DataDirectory(path).format().value_or(directory_format) != 0;
}

}  // namespace peerq::storage
