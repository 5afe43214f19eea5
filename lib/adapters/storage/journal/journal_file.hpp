#pragma once
// Block-aligned access to the journal's file. It uses O_DIRECT where the file system supports it, which saves
// a copy and keeps the journal out of the page cache.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <span>
#include <string>

#include "adapters/storage/disk/files.hpp"
#include "os/close_on_fork.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// The unit of all reads and writes: the largest sector of common disks.
inline constexpr std::uint64_t journal_block = 4096;

constexpr std::uint64_t round_up_to_blocks(std::uint64_t bytes) noexcept {
  return (bytes + journal_block - 1) / journal_block * journal_block;
}

/// The journal's file in the folder of the LMDB log.
inline std::string journal_path(const std::string& log_folder) { return log_folder + "/journal"; }

/// Reusable memory that is aligned for direct I/O.
class BlockBuffer {
 public:
  /// Returns `size` bytes with unspecified contents. Invalidates the result of the previous call.
  std::span<std::byte> take(std::size_t size);
  std::size_t capacity() const noexcept { return capacity_; }

 private:
  struct Free {
    void operator()(std::byte* memory) const noexcept {
      ::operator delete(memory, std::align_val_t{journal_block});
    }
  };

  std::unique_ptr<std::byte, Free> memory_;
  std::size_t capacity_ = 0;
};

/// Offsets and sizes are multiples of `journal_block`, and bytes are aligned to it. A shorter write may
/// turn direct I/O off. A forked child loses the descriptor, so it cannot write. **Thread** any.
class JournalFile {
 public:
  enum class Mode : std::uint8_t { read, write, replace };

  /// `replace` creates the file or empties it. **Errors** corrupt: it is missing; those of `file_error`.
  static Result<std::unique_ptr<JournalFile>> open(const std::string& path, Mode mode);

  JournalFile(std::string path, Descriptor file);

  /// Returns what was read. At the end of the file that does not fill `out`, and may end within a block.
  /// **Errors** node_failed; `io_fault` if the disk cannot deliver a block.
  Result<Bytes> read(std::uint64_t offset, std::span<std::byte> out, errc io_fault = errc::node_failed) const;
  /// **Errors** storage_full: a part may have been written; forked; node_failed.
  Result<void> write(std::uint64_t offset, Bytes bytes) const;
  /// Makes the contents and the size durable. **Errors** node_failed.
  Result<void> sync() const;
  /// **Errors** node_failed.
  Result<void> resize(std::uint64_t size) const;
  /// The size, rounded down to whole blocks. **Errors** node_failed.
  Result<std::uint64_t> size() const;
  /// **Errors** node_failed: the file was removed or replaced.
  Result<void> check_not_removed() const { return place_.check_not_removed(); }

  const std::string& path() const noexcept { return path_; }
  /// See FilePlace::current_path.
  std::optional<std::string> current_path() const { return place_.current_path(); }

 private:
  bool may_retry(int code) const noexcept;
  Error failure(int code, std::string_view what) const;

  std::string path_;
  Descriptor file_;
  os::CloseOnFork close_on_fork_;
  /// The process that opened the file.
  int process_;
  FilePlace place_;
};

}  // namespace peerq::storage
