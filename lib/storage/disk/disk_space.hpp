#pragma once
// Computes how much may still be written to the log and the state, given `max_disk_bytes` and the disk, and
// keeps the reserve that lets deletes, checkpoints and trims continue when nothing else fits (S54).
//
// Normally a file is written in place: it has blocks for all its pages, so free pages count as available
// space, and its reserve is allocated past its end. Two kinds of file need new blocks even to reuse a page:
// - a sparse file (a restored backup, a sparse copy) whose holes are too large to fill. LMDB reuses the
//   oldest free pages first, so it writes to every hole in turn;
// - a file on a copy-on-write file system, or one that shares its blocks with a copy.
// Such a file is charged for every write, returns the blocks of its free pages when the disk runs low, and
// keeps its reserve in a ReserveFile.
//
// The journal has no reserve. Its file counts against the limit, and its records count as if they were in the
// log already, so that they can always be moved there.

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>

#include "peerq/port/file_system.hpp"
#include "storage/disk/reserve_file.hpp"

namespace peerq::storage {

/// The two files that grow.
enum class DataFile : std::uint8_t { log = 0, state = 1 };

/// Accounts for the space of both data files. **Thread** any.
class DiskSpace {
 public:
  struct Options {
    /// 0 = no limit but the disk.
    std::uint64_t max_bytes = 0;
    /// Bytes in each file that new messages may not use.
    std::uint64_t log_reserve = 0;
    std::uint64_t state_reserve = 0;
    /// The largest size of each file by itself, as its memory map allows; 0 = no limit.
    std::uint64_t log_max_bytes = 0;
    std::uint64_t state_max_bytes = 0;
    /// The page size of the log file.
    std::uint64_t log_page_size = 4096;
  };

  DiskSpace(Options options, port::FileSystem& file_system);

  /// Registers the open file. `punch` returns the blocks of its free pages to the file system; `prepare` may
  /// call it for either file.
  void attach(DataFile file, int descriptor, std::function<void()> punch);

  /// Replaces the options and allocates the reserve. Call it once both files are attached and before several
  /// threads use them. `reserve_path` names the ReserveFile, which exists only if it is needed.
  void allocate_reserve(Options options, const std::string& reserve_path);

  /// Allocates blocks for `bytes` more in the file, and returns whether they can be written. The caller must
  /// not have a write transaction on either file.
  bool prepare(DataFile file, std::uint64_t bytes);

  /// Records the file's size after a commit: the bytes up to its last page, and how many of them are in use.
  void committed(DataFile file, std::uint64_t end_bytes, std::uint64_t live_bytes);

  /// Records the size of the journal's file, and the space that its records will need in the log. Takes no
  /// lock.
  void set_journal(std::uint64_t file_bytes, std::uint64_t log_bytes) noexcept {
    journal_bytes_.store(file_bytes, std::memory_order_relaxed);
    journalled_bytes_.store(log_bytes, std::memory_order_relaxed);
  }

  /// Whether the journal can take `bytes` more without using space that the other files need.
  bool may_grow_journal(std::uint64_t bytes);

  /// Whether overwriting a page of the file needs no new block.
  bool is_in_place(DataFile file) const;

  /// How many bytes of new messages can be accepted without using the reserve. They must fit in the log, and
  /// in the state together with the `unwritten` bytes that await a checkpoint. 0 if less than a few pages.
  std::uint64_t send_capacity(std::uint64_t unwritten);

  /// Whether space is low enough to justify extra work to free some.
  bool is_low();

  /// Bytes that can be written to the file before it is full, including its free pages.
  std::uint64_t available_bytes(DataFile file);

  /// Whether a file will reach its own size limit before `max_bytes` is reached or the disk is full.
  bool is_bound_by_file_limit();

  std::uint64_t end_bytes(DataFile file) const;
  std::uint64_t live_bytes(DataFile file) const;

 private:
  struct File {
    int descriptor = -1;
    std::uint64_t reserve = 0;
    /// As reported to `committed`; `live` is at most `end`.
    std::uint64_t end = 0;
    std::uint64_t live = 0;
    /// The offset up to which blocks are allocated.
    std::uint64_t allocated = 0;
    /// False once the file system has refused preallocation as unsupported.
    bool can_allocate = true;
    /// Overwriting a page needs no new block. If false, `allocated` is the total size of the file's blocks.
    bool in_place = true;
    bool copies_on_write = false;
    std::function<void()> punch;

    /// The bytes that `punch` would return to the file system.
    std::uint64_t returnable() const noexcept {
      return in_place || allocated < live ? 0 : std::min(allocated - live, free_inside());
    }
    std::uint64_t free_inside() const noexcept { return end - live; }
    std::uint64_t allocated_ahead() const noexcept { return allocated > end ? allocated - end : 0; }
  };

  static std::size_t index(DataFile file) noexcept { return static_cast<std::size_t>(file); }
  bool allocate(File& file, std::uint64_t size);
  void measure(File& file);
  void fill_holes();
  void free_blocks_for(std::uint64_t bytes);
  void refill_reserve_file();
  void sync_free_space(std::unique_lock<std::mutex>& lock);
  std::uint64_t reserves() const noexcept { return options_.log_reserve + options_.state_reserve; }
  std::uint64_t log_size_min() const noexcept { return options_.log_reserve + options_.log_reserve / 2; }
  /// The free disk space after the blocks of free pages are returned.
  std::uint64_t disk_obtainable();
  /// How much the file may grow under `max_bytes`; preallocated blocks do not count as growth. The state must
  /// leave the log its minimum size, because files never shrink. A checkpoint is never refused and can take
  /// that space; the log may then reach its minimum size anyway, because otherwise nothing could be deleted.
  std::uint64_t shared_limit_left(const File& file) const noexcept;
  /// How much the file may grow under its own size limit.
  std::uint64_t file_limit_left(const File& file) const noexcept;
  /// The smaller of `shared_limit_left` and `file_limit_left`.
  std::uint64_t limit_left(const File& file) const noexcept;
  /// The free disk space; cached while it is plentiful.
  std::uint64_t disk_left();
  /// Whether the reserve would remain intact after the files take this many more bytes.
  bool leaves_reserve(std::uint64_t log_bytes, std::uint64_t state_bytes, std::uint64_t disk_left) const;
  bool may_allocate_ahead(const File& file);
  /// Preallocates blocks for the file's reserve plus `bytes`, if the limits and the disk allow it.
  void top_up(File& file, std::uint64_t bytes);

  Options options_;
  port::FileSystem* file_system_;
  /// As reported to `set_journal`.
  std::atomic<std::uint64_t> journal_bytes_{0};
  std::atomic<std::uint64_t> journalled_bytes_{0};
  /// The argument of the last `send_capacity`.
  std::atomic<std::uint64_t> unwritten_{0};
  /// Guards the members that are not atomic.
  mutable std::mutex mutex_;
  std::array<File, 2> files_;
  ReserveFile reserve_file_;
  /// Bytes written since `sync_free_space`.
  std::uint64_t unreported_ = 0;
  /// The cached result of `disk_left`, and how many more calls may use it.
  std::uint64_t disk_left_ = 0;
  unsigned cached_queries_left_ = 0;
};

}  // namespace peerq::storage
