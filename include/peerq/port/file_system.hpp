#pragma once
// Checks a file system and reserves space before data is written to it. The implementations are the system's
// (lib/adapters/storage) and one in the tests, which simulates a network file system or a full disk.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string>

#include "peerq/base/result.hpp"

namespace peerq::port {

struct FileSystemInfo {
  /// The type number that `statfs` reports.
  std::uint64_t type = 0;
  bool network = false;
  bool read_only = false;
  std::uint64_t free_bytes = 0;
};

/// **Thread** any.
class FileSystem {
 public:
  virtual ~FileSystem() = default;
  /// Describes the file system that holds `path`. **Errors** data_dir_unsupported.
  virtual Result<FileSystemInfo> facts(const std::string& path) = 0;
  /// Returns the bytes available on the file system of an open file, even if its path now leads elsewhere.
  /// **Errors** data_dir_unsupported.
  virtual Result<std::uint64_t> free_bytes(int descriptor) = 0;
  /// Returns the size of the blocks allocated to an open file, including those beyond its end.
  /// **Errors** data_dir_unsupported.
  virtual Result<std::uint64_t> allocated_bytes(int descriptor) = 0;
  /// Reserves blocks for [0, size) of the file without changing its length.
  /// **Errors** storage_full; not_supported: the file system cannot preallocate, and the caller continues.
  virtual Result<void> preallocate(int descriptor, std::uint64_t size) = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
