#pragma once
// Copying a data file block by block: at a pace, without the pages that nobody uses, and with a checksum over
// all of it. What is written is synced a little at a time, so that the disk's queue stays short for those who
// commit meanwhile.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "peerq/port/store_copy.hpp"
#include "storage/backup/backup_directory.hpp"
#include "storage/disk/files.hpp"
#include "storage/lmdb/page_file.hpp"

namespace peerq::storage {

inline constexpr std::size_t copy_block_size = std::size_t{1} << 20;

/// Waits as long as the rate asks, and looks whether to go on. **Thread** one at a time.
class RateLimiter {
 public:
  /// `all`: how many bytes there are to do.
  RateLimiter(std::uint64_t bytes_per_second, port::Look progress, std::uint64_t all);

  /// `bytes` more are done, of which so many were written. **Errors** the looker's own.
  Result<void> done(std::uint64_t bytes, std::uint64_t written);
  /// Nothing more was done.
  Result<void> report_progress();

 private:
  std::uint64_t bytes_per_second_;
  port::Look progress_;
  std::uint64_t all_;
  std::uint64_t done_ = 0;
  std::uint64_t written_ = 0;
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
};

/// Writes a new file from its beginning to its end; pages of zeros become holes. **Thread** one at a time.
class BlockWriter {
 public:
  /// **Errors** data_dir_unsupported, storage_full.
  static Result<BlockWriter> create(const std::string& path);

  /// The next block: of `copy_block_size`, only the last is shorter. **Errors** storage_full,
  /// data_dir_unsupported.
  Result<void> put(std::span<const std::byte> block);
  /// Has what was put written out, step by step. **Errors** as `put`, and the looker's.
  Result<void> flush(RateLimiter& limiter);
  /// **Durable** on return. **Errors** as `write_out`.
  Result<CopiedFile> finish(RateLimiter& limiter);

 private:
  BlockWriter(std::string path, Descriptor file) : path_(std::move(path)), file_(std::move(file)) {}
  Result<void> write(std::span<const std::byte> bytes, std::uint64_t offset);

  std::string path_;
  Descriptor file_;
  CopiedFile copied_;
  /// Written out up to here; and of what lies behind, so much is no hole.
  std::uint64_t flushed_ = 0;
  std::uint64_t unflushed_ = 0;
};

/// A data file as one commit left it.
struct FrozenFile {
  PageFile file;
  PageMeta meta;
  /// Both meta pages, as they are to be.
  std::string meta_pages;
  /// Keeps LMDB from writing to its pages; null: nobody writes.
  std::shared_ptr<void> hold;
};

/// Calls `put` with every block. What is free is given as zeros.
/// **Errors** corrupt, node_failed, and those of `put`.
Result<void> read_blocks(const FrozenFile& frozen,
                         const std::function<Result<void>(std::span<const std::byte>)>& put);

/// Copies a file of a backup. **Errors** corrupt: it is not what the backup wrote; node_failed: it cannot be
/// read; those of BlockWriter.
Result<void> restore_file(const std::string& from, const std::string& to, const CopiedFile& expected,
                          RateLimiter& limiter);

}  // namespace peerq::storage
