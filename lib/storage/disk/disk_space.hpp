#pragma once
// How much may still be written to the log and the state, given `max_disk_bytes` and the disk, and the
// reserve that lets deletes, checkpoints and trims continue when nothing else fits (S54).
//
// Normally a file is written in place: it has blocks for all its pages, so free pages are room, and its
// reserve is allocated past its end. Two kinds of file need new blocks even to reuse a free page:
// - a sparse file (a restored backup, a sparse copy) whose holes are too large to fill. LMDB reuses the
//   oldest free pages first, so it writes to every hole in turn;
// - a file on a copy-on-write file system, or one that shares its blocks with a copy.
// Such a file is charged for every write, returns the blocks of its free pages when the disk runs low, and
// keeps its reserve in a ReserveFile.

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>

#include "peerq/port/file_system.hpp"
#include "storage/disk/reserve_file.hpp"

namespace peerq::storage {

/// The two files that grow.
enum class DataFile : std::uint8_t { log = 0, state = 1 };

/// **Thread** any.
class DiskSpace {
 public:
  struct Options {
    /// 0 = no limit but the disk.
    std::uint64_t max_bytes = 0;
    std::uint64_t log_reserve = 0;
    std::uint64_t state_reserve = 0;
    /// The largest size of each file by itself, as its memory map allows; 0 = no limit.
    std::uint64_t log_max_bytes = 0;
    std::uint64_t state_max_bytes = 0;
    /// The page size of the log file.
    std::uint64_t log_page_size = 4096;
  };

  DiskSpace(Options options, port::FileSystem& file_system);

  /// From now on `descriptor` is the file. `punch` returns the blocks of its free pages to the file system;
  /// `prepare` calls it, for either file.
  void attach(DataFile file, int descriptor, std::function<void()> punch);

  /// Replaces the options and sets the reserve aside. Call it once both files are attached, before they are
  /// used by several threads. `reserve_path` names the ReserveFile, which exists only if it is needed.
  void allocate_reserve(Options options, const std::string& reserve_path);

  /// Whether `bytes` more can be written to the file; provides blocks for them. The caller must not have a
  /// write transaction on either file.
  bool prepare(DataFile file, std::uint64_t bytes);

  /// What the file is after a commit: bytes up to its last page, and those of them in use.
  void committed(DataFile file, std::uint64_t end_bytes, std::uint64_t live_bytes);

  /// How many bytes of new messages may come in: the log takes them, then the state beside `unwritten`
  /// others, and the reserve is left. 0 when that is less than a few pages.
  std::uint64_t send_capacity(std::uint64_t unwritten);

  /// Whether it is worth some work that more can be written.
  bool is_low();

  /// Bytes that can be written to the file before it is full, free pages inside it too.
  std::uint64_t available_bytes(DataFile file);

  /// Whether the size limit of one file is nearer than `max_bytes` and the end of the disk.
  bool is_bound_by_file_limit();

  std::uint64_t end_bytes(DataFile file) const;
  std::uint64_t live_bytes(DataFile file) const;

 private:
  struct File {
    int descriptor = -1;
    std::uint64_t reserve = 0;
    std::uint64_t end = 0;
    std::uint64_t live = 0;
    /// Blocks are allocated up to here.
    std::uint64_t allocated = 0;
    bool can_allocate = true;
    /// Overwriting a page needs no new block. If false, `allocated` is the total size of the file's blocks.
    bool in_place = true;
    bool copies_on_write = false;
    std::function<void()> punch;

    /// The blocks of free pages, which `punch` returns.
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
  /// What the disk has left once the blocks of free pages are returned.
  std::uint64_t disk_obtainable();
  /// What the limit still allows the file to grow; what is allocated ahead is not counted as grown. The state
  /// leaves the log what it cannot do without: a file never shrinks.
  std::uint64_t shared_limit_left(const File& file) const noexcept;
  /// How much the file may grow under its own size limit.
  std::uint64_t file_limit_left(const File& file) const noexcept;
  /// The smaller of the two.
  std::uint64_t limit_left(const File& file) const noexcept;
  std::uint64_t disk_left();
  /// Whether the reserve is left when the files have taken so much more.
  bool leaves_reserve(std::uint64_t log_bytes, std::uint64_t state_bytes, std::uint64_t disk_left) const;
  bool may_allocate_ahead(const File& file);
  /// Takes blocks for the reserve and so many bytes.
  void top_up(File& file, std::uint64_t bytes);

  Options options_;
  port::FileSystem* file_system_;
  mutable std::mutex mutex_;
  std::array<File, 2> files_;
  ReserveFile reserve_file_;
  /// Bytes written since `sync_free_space`.
  std::uint64_t unreported_ = 0;
  std::uint64_t disk_left_ = 0;
  unsigned cached_queries_left_ = 0;
};

}  // namespace peerq::storage
