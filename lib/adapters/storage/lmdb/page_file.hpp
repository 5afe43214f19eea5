#pragma once
// Reads an environment's data file without LMDB and without its lock file. Pages are copied into buffers
// before they are examined, because a running node may change the file, and touching the map of a truncated
// file kills the process.

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/lmdb/page_meta.hpp"
#include "adapters/storage/lmdb/read_result.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// **Thread** any.
class PageFile {
 public:
  /// **Errors** corrupt: the file is missing; node_failed.
  static Result<PageFile> open(const std::string& path);

  PageFile(std::string path, Descriptor file) : path_(std::move(path)), file_(std::move(file)) {}

  /// Fills `out` from `offset`. **Errors** corrupt: the file is too short; node_failed.
  ReadResult read(std::uint64_t offset, std::span<std::byte> out) const;

  /// The meta page of the last commit. **Errors** corrupt, version_mismatch, node_failed.
  Result<PageMeta> newest_meta() const;

  /// Whether the pages of this commit are still intact, so that what was read from them is valid. LMDB may
  /// overwrite a page two commits after the one that freed it.
  bool is_intact(const PageMeta& meta) const;

  std::uint64_t size() const;
  int descriptor() const noexcept { return file_.number(); }
  const std::string& path() const noexcept { return path_; }

 private:
  std::string path_;
  Descriptor file_;
};

}  // namespace peerq::storage
