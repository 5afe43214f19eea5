#pragma once
// An environment's data file, read without LMDB and without its lock file. Everything is read into buffers of
// our own before it is looked at: a running node may change the file meanwhile, and a map of a file that is
// cut short ends the process.

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "peerq/base/result.hpp"
#include "storage/disk/files.hpp"
#include "storage/lmdb/page_meta.hpp"

namespace peerq::storage {

/// **Thread** any.
class PageFile {
 public:
  /// **Errors** corrupt: it is not there; node_failed.
  static Result<PageFile> open(const std::string& path);

  /// Fills `out` from this place of the file. **Errors** corrupt: the file ends before; node_failed.
  Result<void> read(std::uint64_t offset, std::span<std::byte> out) const;

  /// What the last commit left. **Errors** corrupt, version_mismatch, node_failed.
  Result<PageMeta> newest_meta() const;

  /// Whether the pages of this commit are still whole, so that what was read of them was true. LMDB writes to
  /// a page two commits after the one that freed it.
  bool is_intact(const PageMeta& meta) const;

  std::uint64_t size() const;
  const std::string& path() const noexcept { return path_; }

 private:
  PageFile(std::string path, Descriptor file) : path_(std::move(path)), file_(std::move(file)) {}

  std::string path_;
  Descriptor file_;
};

}  // namespace peerq::storage
