#pragma once
// File and folder operations shared within this module, and the mapping of system errors to peerq's.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

#include "os/descriptor.hpp"
#include "os/parsing.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

using os::Descriptor;

/// Maps an errno value: storage_full for a full disk, limit_exceeded for a resource limit, else
/// data_dir_unsupported.
Error file_error(int code, const std::string& path, std::string_view what);

/// For a data file that cannot be opened or mapped: limit_exceeded for a resource limit, else node_failed.
Error read_error(int code, const std::string& path);
/// The error for a directory in which an expected file was not found: `why`, unless the directory itself is
/// missing or inaccessible.
Error wrong_directory_error(const std::string& directory, std::string_view why);
/// The error for a write that was not attempted because it would not fit.
Error no_space_error(const std::string& folder);

/// Syncs the contents of a file or folder to disk.
Result<void> sync_path(const std::string& path);

/// Syncs the entry for `path` in its parent folder, even if the parent is not readable.
Result<void> sync_name(const std::string& path);

std::string parent_of(const std::string& path);
bool path_exists(const std::string& path);
/// Both return 0 on an error.
std::uint64_t file_size(int descriptor);
std::uint64_t file_size(const std::string& path);

/// Finds out what has happened to the path by which a file or folder was opened. **Thread** any.
class FilePlace {
 public:
  FilePlace() = default;
  /// `descriptor` must stay open, which also keeps the system from giving the inode to another file.
  FilePlace(int descriptor, std::string path);

  /// Whether the path leads to another file, or the path of a folder to another folder.
  bool is_replaced() const noexcept;
  /// Writes to a file that was removed or replaced succeed, but the next open does not find them. A rename
  /// alone is no error. **Errors** node_failed.
  Result<void> check_not_removed() const;
  /// The path that leads to it now. None if it was removed, or if it was renamed and /proc is not available.
  std::optional<std::string> current_path() const;

 private:
  struct Inode {
    std::pair<std::uint32_t, std::uint32_t> device;
    std::uint64_t number = 0;
    bool is_folder = false;

    friend bool operator==(const Inode&, const Inode&) = default;
  };

  /// The arguments are those of `statx`. An empty path means the descriptor itself.
  static std::optional<Inode> inode_at(int descriptor, const char* path) noexcept;
  bool is_own(const std::optional<Inode>& inode) const noexcept;

  int descriptor_ = -1;
  std::string path_;
  /// What the path led to at first. None if that is unknown; the file then never counts as replaced.
  std::optional<Inode> inode_;
  /// False on a file system that reports 0 links for every file, as a FUSE driver may.
  bool counts_links_ = false;
};

/// The free space of the file system that holds an open file; 0 on an error.
std::uint64_t free_bytes_of(int descriptor);

/// Keeps root from following the symbolic links in another user's data directory, except those that lead to a
/// folder of the same user. LMDB opens its files by path, so they are checked beforehand.
/// **Errors** data_dir_unsupported.
Result<void> check_links(const std::string& directory);

/// Succeeds if the path exists already.
Result<void> make_directory(const std::string& path);

/// Reads up to `most` bytes from the start of the file; empty if the file does not exist.
/// **Errors** those of `file_error`.
Result<std::string> read_short_file(const std::string& path, std::size_t most = 64);

/// Parses a line that consists of `prefix`, digits and a newline; 0 if it is malformed or truncated.
template <class Number>
Number number_after(std::string_view line, std::string_view prefix) noexcept {
  if (!line.starts_with(prefix) || !line.ends_with('\n')) return 0;
  const std::string_view digits = line.substr(prefix.size(), line.size() - prefix.size() - 1);
  return os::parse_integer<Number>(digits).value_or(0);
}

/// Replaces the file's contents. **Durable** the contents on return, but not the entry in the folder.
Result<void> write_short_file(const std::string& path, std::string_view text);

}  // namespace peerq::storage
