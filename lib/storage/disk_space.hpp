#pragma once
// How much may still be written: the limit of the options and the disk's own, over both environments, and a
// reserve of blocks that are allocated ahead, so that deletes, checkpoints and trims go on when nothing else
// fits (S54).

#include <array>
#include <cstdint>
#include <mutex>

#include "peerq/port/file_system.hpp"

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
  };

  DiskSpace(Options options, port::FileSystem& file_system);

  /// From now on `descriptor` is the file.
  void attach(DataFile file, int descriptor);

  /// Whether `bytes` more can be written to the file: sees to it that there are blocks for them.
  bool prepare(DataFile file, std::uint64_t bytes);

  /// What the file is after a commit: bytes up to its last page, and those of them in use.
  void committed(DataFile file, std::uint64_t end_bytes, std::uint64_t live_bytes);

  /// How many bytes of new messages may come in: the log takes them, then the state beside `unwritten`
  /// others, and the reserve is left. 0 when that is less than a few pages.
  std::uint64_t send_room(std::uint64_t unwritten);

  /// Whether it is worth some work that more can be written.
  bool is_short();

  /// Bytes that can be written to the file before it is full, free pages inside it too.
  std::uint64_t room(DataFile file);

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

    std::uint64_t free_inside() const noexcept { return end - live; }
    std::uint64_t allocated_ahead() const noexcept { return allocated > end ? allocated - end : 0; }
  };

  static std::size_t index(DataFile file) noexcept { return static_cast<std::size_t>(file); }
  bool allocate(File& file, std::uint64_t size);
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
  bool may_go_ahead(const File& file);
  /// Takes blocks for the reserve and so many bytes.
  void top_up(File& file, std::uint64_t bytes);

  Options options_;
  port::FileSystem* file_system_;
  mutable std::mutex mutex_;
  std::array<File, 2> files_;
  std::uint64_t disk_left_ = 0;
  unsigned looks_left_ = 0;
};

}  // namespace peerq::storage
