#include "adapters/storage/disk/files.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <climits>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"

namespace peerq::storage {

namespace {

Result<void> check_link(const std::string& path) {
  const uid_t owner = os::foreign_owner_of_parent(path);
  struct stat status{};
  if (owner == 0 || lstat(path.c_str(), &status) != 0 || !S_ISLNK(status.st_mode)) return {};
  if (stat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == owner) return {};
  return Error(
      errc::data_dir_unsupported,
      fmt::format("{}: is a symbolic link in a directory of uid {}, which root follows only to a folder "
                  "of that user; run as that user",
                  path, owner));
}

bool is_unlinked(int descriptor) noexcept {
  // Not fstat: asking for timestamps makes recent kernels update the inode at the next write.
  struct statx info{};
  if (statx(descriptor, "", AT_EMPTY_PATH, STATX_NLINK, &info) != 0) return false;
  return (info.stx_mask & STATX_NLINK) != 0 && info.stx_nlink == 0;
}

}  // namespace

Error file_error(int code, const std::string& path, std::string_view what) {
  std::string detail = fmt::format("{}: {}: {}", path, what, os::error_text(code));
  if (code == ENOSPC || code == EDQUOT) return {errc::storage_full, std::move(detail)};
  return {os::is_resource_error(code) ? errc::limit_exceeded : errc::data_dir_unsupported, std::move(detail)};
}

Error read_error(int code, const std::string& path) {
  return {os::is_resource_error(code) ? errc::limit_exceeded : errc::node_failed,
          fmt::format("{}: {}", path, os::error_text(code))};
}

Error wrong_directory_error(const std::string& directory, std::string_view why) {
  if (access((directory + "/.").c_str(), X_OK) != 0) return file_error(errno, directory, "cannot be opened");
  return {errc::data_dir_unsupported, fmt::format("{}: {}", directory, why)};
}

Error no_space_error(const std::string& folder) {
  return {errc::storage_full, folder +
                                  ": the disk is full or a size limit is reached; free disk "
                                  "space or delete messages, or raise `max_disk_bytes` if it is set"};
}

Result<void> sync_path(const std::string& path) {
  const Descriptor file(os::open_file(path, O_RDONLY));
  if (file.number() < 0 || fsync(file.number()) != 0) return file_error(errno, path, "cannot be synced");
  return {};
}

Result<void> sync_name(const std::string& path) {
  const std::string parent = parent_of(path);
  if (faccessat(AT_FDCWD, parent.c_str(), R_OK, AT_EACCESS) == 0) return sync_path(parent);
  // A folder can only be synced through a readable descriptor. Syncing the whole file system includes it.
  const Descriptor file(os::open_file(path, O_RDONLY));
  if (file.number() < 0 || syncfs(file.number()) != 0) return file_error(errno, path, "cannot be synced");
  return {};
}

std::string parent_of(const std::string& path) {
  std::string out = path;
  while (out.size() > 1 && out.back() == '/') out.pop_back();
  const std::size_t slash = out.rfind('/');
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : out.substr(0, slash);
}

bool path_exists(const std::string& path) {
  struct stat info{};
  return stat(path.c_str(), &info) == 0;
}

std::uint64_t file_size(int descriptor) {
  struct stat info{};
  return fstat(descriptor, &info) == 0 ? static_cast<std::uint64_t>(info.st_size) : 0;
}

std::uint64_t file_size(const std::string& path) {
  struct stat info{};
  return stat(path.c_str(), &info) == 0 ? static_cast<std::uint64_t>(info.st_size) : 0;
}

FilePlace::FilePlace(int descriptor, std::string path)
    : descriptor_(descriptor),
      path_(std::move(path)),
      inode_(inode_at(AT_FDCWD, path_.c_str())),
      counts_links_(!is_unlinked(descriptor)) {}

/// Like `is_unlinked`, it must not ask for timestamps.
std::optional<FilePlace::Inode> FilePlace::inode_at(int descriptor, const char* path) noexcept {
  struct statx info{};
  if (statx(descriptor, path, AT_EMPTY_PATH, STATX_TYPE | STATX_INO, &info) != 0) return std::nullopt;
  return Inode{{info.stx_dev_major, info.stx_dev_minor}, info.stx_ino, S_ISDIR(info.stx_mode)};
}

/// An overlay file system may renumber an open file, so the descriptor is asked again after a mismatch.
bool FilePlace::is_own(const std::optional<Inode>& inode) const noexcept {
  return inode && (inode == inode_ || inode == inode_at(descriptor_, ""));
}

bool FilePlace::is_replaced() const noexcept {
  if (!inode_) return false;
  const auto found = inode_at(AT_FDCWD, path_.c_str());
  return found && found->is_folder == inode_->is_folder && !is_own(found);
}

/// Commits call this, so the usual case takes one system call.
Result<void> FilePlace::check_not_removed() const {
  if (is_own(inode_at(AT_FDCWD, path_.c_str()))) return {};
  const bool is_removed = counts_links_ && is_unlinked(descriptor_);
  if (!is_removed && !is_replaced()) return {};
  return Error(errc::node_failed, path_ + " was removed or replaced while it was open");
}

std::optional<std::string> FilePlace::current_path() const {
  if (!inode_ || is_own(inode_at(AT_FDCWD, path_.c_str()))) return path_;
  const std::string link = fmt::format("/proc/thread-self/fd/{}", descriptor_);
  std::array<char, PATH_MAX> target{};
  if (::readlink(link.c_str(), target.data(), target.size() - 1) <= 0) return std::nullopt;
  if (!is_own(inode_at(AT_FDCWD, target.data()))) return std::nullopt;
  return target.data();
}

std::uint64_t free_bytes_of(int descriptor) {
  struct statvfs info{};
  if (fstatvfs(descriptor, &info) != 0) return 0;
  return std::uint64_t{info.f_bavail} * info.f_frsize;
}

Result<void> check_links(const std::string& directory) {
  if (const std::string shards = parent_of(directory); shards.ends_with("/shards")) {  // a replica
    if (auto checked = check_link(shards); !checked) return checked;
    if (auto checked = check_link(directory); !checked) return checked;
  }
  for (const char* name : {"/LOCK", "/FORMAT", "/CLOCK", "/PLACE", "/FOUNDER", "/PEER", "/ORIGIN", "/UPGRADE",
                           "/RESERVE", "/REPLICAS", "/shards", "/log", "/log/data.mdb", "/log/lock.mdb",
                           "/log/journal", "/state", "/state/data.mdb", "/state/lock.mdb"}) {
    if (auto checked = check_link(directory + name); !checked) return checked;
  }
  return {};
}

Result<void> make_directory(const std::string& path) {
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return file_error(errno, path, "cannot be created");
  return {};
}

Result<std::string> read_short_file(const std::string& path, std::size_t most) {
  const Descriptor file(os::open_file(path, O_RDONLY));
  if (file.number() < 0 && (errno == ENOENT || errno == ENOTDIR)) return std::string();
  if (file.number() < 0) return file_error(errno, path, "cannot be opened");
  std::string text(most, '\0');
  const ssize_t size = read(file.number(), text.data(), text.size());
  if (size < 0) return file_error(errno, path, "cannot be read");
  text.resize(static_cast<std::size_t>(size));
  return text;
}

Result<void> write_short_file(const std::string& path, std::string_view text) {
  // Overwrite before truncating, so that a crash leaves the old text or the new one, provided that both fit
  // in one sector.
  const Descriptor file(os::open_file(path, O_WRONLY | O_CREAT));
  if (file.number() < 0) return file_error(errno, path, "cannot be created");
  errno = 0;
  if (write(file.number(), text.data(), text.size()) != static_cast<ssize_t>(text.size())) {
    return file_error(errno != 0 ? errno : ENOSPC, path, "cannot be written");
  }
  if (ftruncate(file.number(), static_cast<off_t>(text.size())) != 0) {
    return file_error(errno, path, "cannot be written");
  }
  if (fsync(file.number()) != 0) return file_error(errno, path, "cannot be synced");
  return {};
}

}  // namespace peerq::storage
