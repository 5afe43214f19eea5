#pragma once
// Disk space held in a file of its own, for data files that cannot hold their reserve themselves.

#include <cstdint>
#include <string>

#include "adapters/storage/disk/files.hpp"

namespace peerq::storage {

/// The file's contents are meaningless. Failures are not reported as errors: the file then holds less, as
/// `missing` shows.
/// **Thread** one at a time.
class ReserveFile {
 public:
  /// Opens or creates the file, which is to hold `size` bytes. With a size of 0, removes it.
  void open(const std::string& path, std::uint64_t size);

  std::uint64_t held() const noexcept { return held_; }
  std::uint64_t missing() const noexcept { return size_ > held_ ? size_ - held_ : 0; }
  std::uint64_t excess() const noexcept { return held_ > size_ ? held_ - size_ : 0; }
  /// Changes what the file is to hold. Only `fill` and `release` change the file itself.
  void set_size(std::uint64_t size) noexcept { size_ = size; }

  /// Extends the file to its full size, as far as the disk allows.
  void fill();
  /// Returns up to `bytes` to the file system, or all if it is too full to truncate a file. The result is
  /// false if nothing was released.
  bool release(std::uint64_t bytes);

  /// Whether `bytes` can be allocated beside the file. It is true if that cannot be found out.
  bool has_room_beside(std::uint64_t bytes) const;

 private:
  /// Where the file is now, or is to be created; empty if its folder cannot be found.
  std::string current_path() const;

  Descriptor folder_;
  FilePlace folder_place_;
  std::string name_;
  /// Closed while the file is removed.
  Descriptor file_;
  std::uint64_t size_ = 0;
  std::uint64_t held_ = 0;
};

}  // namespace peerq::storage
