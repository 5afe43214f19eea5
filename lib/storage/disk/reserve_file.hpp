#pragma once
// Disk space held in a file of its own, for data files that cannot hold their reserve themselves.

#include <cstdint>
#include <string>

#include "storage/disk/files.hpp"

namespace peerq::storage {

/// The contents mean nothing. Failures are not errors: the file then holds less, and `missing` says so.
/// **Thread** one at a time.
class ReserveFile {
 public:
  /// Opens or creates the file, which is to hold `size` bytes. With a size of 0, removes it.
  void open(const std::string& path, std::uint64_t size);

  std::uint64_t held() const noexcept { return held_; }
  std::uint64_t missing() const noexcept { return size_ > held_ ? size_ - held_ : 0; }

  /// Takes what is missing from the file system.
  void fill();
  /// Gives up to `bytes` back to the file system; false if it gave nothing.
  bool release(std::uint64_t bytes);

 private:
  Descriptor file_;
  std::uint64_t size_ = 0;
  std::uint64_t held_ = 0;
};

}  // namespace peerq::storage
