#pragma once
// Steps with files and folders that several here take, and the system's errors in our words.

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

#include "peerq/base/result.hpp"

namespace peerq::storage {

/// An open file that is closed at the end; below 0 = none.
class Descriptor {
 public:
  explicit Descriptor(int number = -1) noexcept : number_(number) {}
  Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(number_, other.number_);
    return *this;
  }
  ~Descriptor();

  int number() const noexcept { return number_; }

 private:
  int number_;
};

/// storage_full for a full disk, limit_exceeded for a resource limit, else data_dir_unsupported.
Error file_error(int code, const std::string& path, std::string_view what);

/// For a data file that cannot be opened or mapped: limit_exceeded for a resource limit, else node_failed.
Error read_error(int code, const std::string& path);
/// The error for a directory in which an expected file was not found: `why`, unless the directory itself is
/// missing or inaccessible.
Error wrong_directory_error(const std::string& directory, std::string_view why);
/// The error for a write that was not attempted because it would not fit.
Error no_space_error(const std::string& folder);

/// A file's or a folder's contents are on the disk on return.
Result<void> sync_path(const std::string& path);

/// The entry for `path` in its parent folder is on the disk on return, even if the parent cannot be read.
Result<void> sync_name(const std::string& path);

std::string parent_of(const std::string& path);
bool path_exists(const std::string& path);
std::uint64_t file_size(int descriptor);
std::uint64_t file_size(const std::string& path);

/// Whether an open file has no name left, so that its contents vanish when it is closed.
bool is_unlinked(int descriptor) noexcept;

/// Bytes that may still be written to the file system of an open file; 0 when it does not say.
std::uint64_t free_bytes_of(int descriptor);

/// One that is there already is a success.
Result<void> make_directory(const std::string& path);

/// Up to `most` bytes of the file's beginning; empty if the file does not exist. **Errors** those of
/// `file_error`.
Result<std::string> read_short_file(const std::string& path, std::size_t most = 64);

/// The number in a line that is `prefix` and digits; 0 when it is not, or was cut short.
template <class Number>
Number number_after(std::string_view line, std::string_view prefix) noexcept {
  if (!line.starts_with(prefix) || !line.ends_with('\n')) return 0;
  const std::string_view digits = line.substr(prefix.size(), line.size() - prefix.size() - 1);
  Number number = 0;
  const auto [end, code] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
  return code == std::errc() && end == digits.data() + digits.size() ? number : 0;
}

/// Replaces the file's contents. **Durable** on return, its name in the folder not.
Result<void> write_short_file(const std::string& path, std::string_view text);

}  // namespace peerq::storage
