#pragma once
// Copies a data file block by block, at a limited rate, skipping free pages and computing a checksum of the
// whole. Data is flushed in small steps, which keeps the disk's queue short for concurrent commits.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/lmdb/page_file.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::storage {

inline constexpr std::size_t copy_block_size = port::PinnedStore::block_size;

/// Limits the write rate of a copy and reports its progress. **Thread** one at a time.
class RateLimiter {
 public:
  /// A rate of 0 means no limit. `all` is the total number of bytes to process.
  RateLimiter(std::uint64_t bytes_per_second, port::Look progress, std::uint64_t all);

  /// Records that `bytes` more were processed and `written` of them written, then sleeps as the rate
  /// requires.
  /// **Errors** those of the progress callback.
  Result<void> done(std::uint64_t bytes, std::uint64_t written);
  /// Calls the progress callback, if there is one, with the current totals.
  Result<void> report_progress();

 private:
  std::uint64_t bytes_per_second_;
  port::Look progress_;
  std::uint64_t all_;
  /// Bytes processed, and bytes written. Only the latter count against the rate.
  std::uint64_t done_ = 0;
  std::uint64_t written_ = 0;
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
};

/// Writes a new file sequentially. Pages of zeros become holes. **Thread** one at a time.
class BlockWriter {
 public:
  /// The file must not exist. **Errors** data_dir_unsupported, storage_full.
  static Result<BlockWriter> create(const std::string& path);

  /// Appends a block. Every block but the last has `copy_block_size` bytes.
  /// **Errors** storage_full, data_dir_unsupported.
  Result<void> put(std::span<const std::byte> block);
  /// Flushes the appended blocks in steps of a fixed size; a remainder stays for the next call.
  /// **Errors** those of `put` and of the progress callback.
  Result<void> flush(RateLimiter& limiter);
  /// Syncs the file and returns its size and checksum. **Durable** on return. **Errors** those of `flush`.
  Result<CopiedFile> finish(RateLimiter& limiter);

 private:
  BlockWriter(std::string path, Descriptor file) : path_(std::move(path)), file_(std::move(file)) {}
  Result<void> write(std::span<const std::byte> bytes, std::uint64_t offset);

  std::string path_;
  Descriptor file_;
  /// The size and checksum of the blocks appended so far.
  CopiedFile copied_;
  /// The offset up to which the file is flushed.
  std::uint64_t flushed_ = 0;
  /// Bytes written but not yet counted as flushed, excluding holes.
  std::uint64_t unflushed_ = 0;
};

/// A data file as of one commit.
struct FrozenFile {
  PageFile file;
  PageMeta meta;
  /// The two meta pages that the copy must have.
  std::string meta_pages;
  /// A read transaction that keeps LMDB from overwriting the commit's pages; null if there is no writer.
  std::shared_ptr<void> hold;
};

/// A bitmap of the free pages, indexed by page number. **Errors** corrupt, node_failed.
Result<std::vector<bool>> free_pages(const PageFile& file, const PageMeta& meta);

/// Fills the block that starts at `offset`. Free pages become zeros. **Errors** corrupt, node_failed.
ReadResult read_block(const FrozenFile& frozen, const std::vector<bool>& free, std::uint64_t offset,
                      std::span<std::byte> block);

/// Copies a file out of a backup and verifies it against `expected`.
/// **Errors** corrupt: size or checksum differ; node_failed: the file cannot be read; those of BlockWriter.
Result<void> restore_file(const std::string& from, const std::string& to, const CopiedFile& expected,
                          RateLimiter& limiter);

}  // namespace peerq::storage
