#pragma once
// The disk budget of a store (S54). The state is charged for its pages, for the changes that await a
// checkpoint, and for the *allowance*: the rows that its messages will need when they are leased, delayed or
// returned. Both files keep a reserve beyond that, from which each kind of growth must leave a part:
//
//   new messages and other data   all of it
//   notes on stored data          half
//   leases and checkpoints        a quarter of the state's, whatever `max_disk_bytes` says
//   a received snapshot           all of it, but its first half reserve is always tried
//
// Notes are reasons, rejects, held groups and redrives. The allowance is `message_rows_bytes` for each
// message, less what the tables of message states take already, so a change of state leaves the sum about
// unchanged. Leases and sessions are limited only if the allowance is not on the disk, and must then also
// leave 128 bytes for each lease beyond 1,000.
//
// The reserves grow in *steps*, one for each MiB that is stored, up to their full size. A step counts only
// once both files have its blocks. New data must leave room for the steps that it causes, and these are
// allocated before it is acknowledged. The blocks of steps that are no longer needed are returned by a
// shrink. Open sessions add steps too, because they go on storing replies while the disk is full. A session
// stores the replies to its last 1,024 sends, extensions, nacks and releases. The reserves have space for 64
// sessions that settle one message at a time, if they were open before the disk filled. Later ones divide
// what is left, which is about 10,000 replies in the smallest directory.
//
// Steps are added when a large send is admitted, before the log takes a record (which covers followers), and
// after entries are applied. That only allocates blocks beyond the end of a file, or extends the ReserveFile.
// An open computes the size again, so it is not recorded, and a crash leaves nothing to repair.
//
// The log's free pages are scattered, so a write that exceeds half of them needs blocks past the end of the
// file. While less than 1 GiB is free or the reserves are growing, a large send is admitted only once the log
// holds those blocks. Neither the state nor a shrink takes them while the send is pending.
//
// `max_disk_bytes` only decides what is admitted. It never fails a write, because that write may be a delete.
//
// Normally a file is written in place: it has blocks for all its pages, so free pages count as available
// space, and its reserve is allocated past its end. Two kinds of file need new blocks even to reuse a page:
// - a sparse file (a restored backup, a sparse copy) whose holes are too large to fill. LMDB reuses the
//   oldest free pages first, so it writes to every hole in turn;
// - a file on a copy-on-write file system, or one that shares its blocks with a copy.
// Such a file is charged for every write, returns the blocks of its free pages when the disk runs low, and
// keeps its reserve in a ReserveFile.
//
// A quota can refuse a write although the file system reports free space. After such a refusal, the space
// that was reported then counts as *unusable*, until trial allocations show that more of it can be had.
//
// The journal has no reserve. Its file counts against the limit, and its records count as if they were in the
// log already, so that they can always be moved there.

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "adapters/storage/disk/disk_share.hpp"
#include "adapters/storage/disk/reserve_file.hpp"
#include "peerq/port/file_system.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

/// The two files that grow.
enum class DataFile : std::uint8_t { log = 0, state = 1 };

/// What a message's row and index rows take in the state at most, in pages that splits have left half empty.
/// It also covers a first dead-lettering without a reason.
inline constexpr std::uint64_t message_rows_bytes = 256;

/// Whether compacting a file gains twice what it moves, or gains a fifth of the file and moves little.
constexpr bool is_worth_compacting(std::uint64_t end_bytes, std::uint64_t live_bytes) noexcept {
  constexpr std::uint64_t little = std::uint64_t{32} << 20;
  return live_bytes <= end_bytes / 3 || (live_bytes <= little && live_bytes <= end_bytes / 5 * 4);
}

/// Accounts for the space of both data files. **Thread** any.
class DiskSpace {
 public:
  struct Options {
    /// 0 = no limit but the disk.
    std::uint64_t max_bytes = 0;
    /// The full size of the reserves: bytes in each file that new messages may not use.
    std::uint64_t log_reserve = 0;
    std::uint64_t state_reserve = 0;
    /// The largest size of each file by itself, as its memory map allows; 0 = no limit.
    std::uint64_t log_max_bytes = 0;
    std::uint64_t state_max_bytes = 0;
    /// The page size of the log file.
    std::uint64_t log_page_size = 4096;
    /// The size of each reserve in an empty store, and of each further step; 0 = the full size at once.
    std::uint64_t log_reserve_step = 0;
    std::uint64_t state_reserve_step = 0;
  };

  DiskSpace(Options options, port::FileSystem& file_system);

  /// Registers the open file. `punch` returns the blocks of its free pages to the file system; `prepare` may
  /// call it for either file.
  void attach(DataFile file, int descriptor, std::function<void()> punch);

  /// Replaces the options and allocates the reserve. Call it once both files are attached and before several
  /// threads use them. `reserve_path` names the ReserveFile, which exists only if it is needed.
  void allocate_reserve(Options options, const std::string& reserve_path);
  /// Allocates what `allocate_reserve` has left out, whatever `max_bytes` says, and returns whether the disk
  /// has it. It concerns only files that are written in place.
  bool complete_reserve();

  /// From now on `max_bytes` is shared with the other members; null ends that. Call it while no other thread
  /// calls `claim_sends` or `stores`.
  void set_share(std::unique_ptr<DiskShare::Member> member);
  /// See port::Store::claim_room. While the reserves are growing or less than 1 GiB is free, it also
  /// allocates blocks in both files for sends that exceed an eighth of the log's reserve.
  bool claim_sends(std::uint64_t bytes);
  /// See port::Store. What the last `measure_room` has promised to this store's own files is not available.
  bool reserve_replicas(std::uint32_t count);
  void release_replicas();
  /// Call it when the store is open; see DiskShare::Member::end_reservation.
  void end_reservation();

  /// Allocates blocks for `bytes` more in the file, and returns whether the disk and the file's own limit
  /// allow them. The caller must not have a write transaction on either file.
  bool prepare(DataFile file, std::uint64_t bytes);

  /// Call it after the file system has refused a write for lack of space. On a copy-on-write file system, it
  /// releases a part of the reserve, whatever free space is reported. The precondition of `prepare` applies.
  void note_refused_write();

  /// Records the file's size after a commit: the bytes up to its last page, and how many of them are in use.
  void committed(DataFile file, std::uint64_t end_bytes, std::uint64_t live_bytes);

  /// Records how many messages the state has, and what their rows and index rows take now.
  void set_messages(std::uint64_t count, std::uint64_t row_bytes);
  /// See port::Store. Takes no lock.
  void set_sessions(std::uint64_t count) noexcept { sessions_.store(count, std::memory_order_relaxed); }
  /// Whether a checkpoint may leave the state with `live_bytes` in use. One that grows it must leave space
  /// for another that deletes.
  bool may_checkpoint(std::uint64_t live_bytes);

  /// Records the size of the journal's file, and the space that its records will need in the log. Takes no
  /// lock.
  void set_journal(std::uint64_t file_bytes, std::uint64_t log_bytes) noexcept {
    journal_bytes_.store(file_bytes, std::memory_order_relaxed);
    journalled_bytes_.store(log_bytes, std::memory_order_relaxed);
  }

  /// Whether the journal can take `bytes` more without using space that the other files need.
  bool may_grow_journal(std::uint64_t bytes);
  /// How many stores of this node share the disk, with this one.
  std::uint32_t stores() const;

  /// Whether overwriting a page of the file needs no new block.
  bool is_in_place(DataFile file) const;

  /// What the budget has left, given the `unwritten` bytes that await a checkpoint.
  port::StoreUsage measure_room(std::uint64_t unwritten);
  /// The `send_room` of `measure_room`.
  std::uint64_t send_capacity(std::uint64_t unwritten) { return measure_room(unwritten).send_room; }
  /// Whether a received snapshot of `staged` bytes so far may grow by `bytes`. A small one may use the
  /// reserve, because it replaces the state that has filled the disk.
  bool may_stage(std::uint64_t staged, std::uint64_t bytes);

  /// Whether space is low enough to justify extra work to free some.
  bool is_low();

  /// Bytes that can be written to the file before it is full, including its free pages.
  std::uint64_t available_bytes(DataFile file);

  /// Whether a file will reach its own size limit before `max_bytes` is reached or the disk is full.
  bool is_bound_by_file_limit();

  /// What compacting and truncating the file would return, if `freeable` of its live bytes were freed first.
  std::uint64_t surplus(DataFile file, std::uint64_t freeable) const;
  /// The size to which the file can be truncated without losing pages, the reserve or promised space.
  std::uint64_t kept_bytes(DataFile file) const;
  /// Whether blocks are preallocated beyond this offset.
  bool has_blocks_beyond(DataFile file, std::uint64_t offset) const;
  /// Records that the file has no blocks beyond `size`. `is_final` is false if more will be truncated.
  void truncated(DataFile file, std::uint64_t size, bool is_final);

  std::uint64_t end_bytes(DataFile file) const;
  std::uint64_t live_bytes(DataFile file) const;

 private:
  struct File {
    int descriptor = -1;
    /// Always `reserve_at(steps_)`.
    std::uint64_t reserve = 0;
    /// From the options. The step is never 0.
    std::uint64_t reserve_max = 0;
    std::uint64_t reserve_step = 1;
    /// As reported to `committed`; `live` is at most `end`.
    std::uint64_t end = 0;
    std::uint64_t live = 0;
    /// The offset up to which blocks are allocated.
    std::uint64_t allocated = 0;
    /// After a compaction has lowered `end`: the size that is still to be truncated. Otherwise 0.
    std::uint64_t untruncated = 0;
    /// False once the file system has refused preallocation as unsupported.
    bool can_allocate = true;
    /// Overwriting a page needs no new block. If false, `allocated` is the total size of the file's blocks.
    bool in_place = true;
    bool copies_on_write = false;
    std::function<void()> punch;

    std::uint64_t reserve_at(std::uint64_t steps) const noexcept {
      return std::min(reserve_max, steps * reserve_step);
    }
    /// The bytes that `punch` would return to the file system.
    std::uint64_t returnable() const noexcept {
      return in_place || allocated < live ? 0 : std::min(allocated - live, free_inside());
    }
    std::uint64_t free_inside() const noexcept { return end - live; }
    /// Whether a write can do without new blocks. Free pages are scattered, so only half of them count.
    bool fits_inside(std::uint64_t bytes) const noexcept { return bytes <= free_inside() / 2; }
    /// The bytes that a write of `added` bytes needs past the end of the file. Half of the reserve covers the
    /// other pages of its commit.
    std::uint64_t tail_for(std::uint64_t added, std::uint64_t reserve_bytes) const noexcept {
      const std::uint64_t write = added + reserve_bytes / 2;
      return fits_inside(write) ? 0 : write;
    }
    std::uint64_t allocated_ahead() const noexcept { return allocated > end ? allocated - end : 0; }
    std::uint64_t size() const noexcept { return std::max({end, allocated, untruncated}); }
    /// How much more to allocate, so that one call serves many commits. A small file takes little.
    std::uint64_t step(std::uint64_t bytes) const noexcept {
      return std::clamp(bytes, reserve / 16, reserve);
    }
    /// The space that the file needs with these pages.
    std::uint64_t needed(std::uint64_t end_bytes, std::uint64_t live_bytes) const noexcept {
      return in_place ? std::max(end_bytes, live_bytes + reserve) + step(end_bytes / 16) : end_bytes;
    }
  };

  static std::size_t index(DataFile file) noexcept { return static_cast<std::size_t>(file); }
  bool is_log(const File& file) const noexcept { return &file == files_.data(); }
  void plan_reserves();
  /// The steps that the reserves need once the files have grown by `added` bytes in all.
  std::uint64_t wanted_steps(std::uint64_t added) const noexcept;
  /// Takes the steps of `wanted_steps`, as far as the limits and the disk allow.
  void grow_reserves(std::uint64_t steps);
  /// Allocates the blocks for this many steps, and returns whether they were available.
  bool allocate_steps(std::uint64_t steps);
  void set_steps(std::uint64_t steps);
  /// The size of the ReserveFile with this many steps.
  std::uint64_t outside_bytes(std::uint64_t steps) const noexcept;
  bool allocate(File& file, std::uint64_t size);
  void measure(File& file);
  void fill_holes();
  void free_blocks_for(std::uint64_t bytes);
  void refill_reserve_file();
  /// Whether `bytes` really fit on a disk that reports them as free. If not, its free space becomes unusable.
  bool confirm_room(std::uint64_t bytes);
  /// Lowers `unusable_` if more can be allocated than `disk_left` says. It tries once a second at most.
  void maybe_regain_unusable();
  /// The free space according to the file system and its visible quota.
  std::uint64_t reported_left() const;
  bool has_copy_on_write_file() const noexcept {
    return files_[0].copies_on_write || files_[1].copies_on_write;
  }
  void sync_free_space(std::unique_lock<std::mutex>& lock);
  std::uint64_t reserves() const noexcept { return files_[0].reserve + files_[1].reserve; }
  std::uint64_t log_size_min() const noexcept { return options_.log_reserve + options_.log_reserve / 2; }
  /// The free disk space after the blocks of free pages are returned.
  std::uint64_t disk_obtainable();
  /// What the file counts against `max_bytes`. The log counts at least its minimum size, because a busy state
  /// does not shrink. Beside other stores, preallocated blocks count too, or the excess of all would add up.
  std::uint64_t counted_size(const File& file) const noexcept;
  /// The same for all files, with the journal.
  std::uint64_t counted_size() const noexcept;
  /// How much the file may grow under `max_bytes`.
  std::uint64_t shared_limit_left(const File& file) const noexcept;
  /// How much the file may grow under its own size limit.
  std::uint64_t file_limit_left(const File& file) const noexcept;
  /// The smaller of `shared_limit_left` and `file_limit_left`.
  std::uint64_t limit_left(const File& file) const noexcept;
  /// The free disk space that is not reserved for other stores; cached while it is plentiful.
  std::uint64_t disk_left();
  /// Whether `bytes` of new data fit in both files, and leave the reserves divided by `reserve_divisor`.
  bool fits(std::uint64_t bytes, std::uint64_t reserve_divisor, std::uint64_t disk_left) const;
  /// The most bytes that `fits` accepts; 0 if that is less than a few pages. The search begins at `estimate`,
  /// an earlier result.
  std::uint64_t capacity(std::uint64_t reserve_divisor, std::uint64_t disk_left,
                         std::uint64_t estimate) const;
  /// Bytes that can be written to the file, including its free pages, if it may grow by `growth_max`.
  std::uint64_t writable_bytes(const File& file, std::uint64_t growth_max);
  /// The same without regard to `max_bytes`.
  std::uint64_t writable_bytes(const File& file) { return writable_bytes(file, file_limit_left(file)); }
  bool may_allocate_ahead(const File& file);
  /// Preallocates blocks for the file's reserve plus `bytes`, and returns whether the limits and the disk
  /// allow it. It does nothing for a file that is not written in place.
  bool top_up(File& file, std::uint64_t bytes);
  /// What `bytes` of sends take in the log.
  std::uint64_t in_log(std::uint64_t bytes) const noexcept;
  /// The bytes to hold past the end of the log, so that `prepare` accepts the journal's records and `sends`
  /// bytes of pending sends in one write.
  std::uint64_t log_tail(std::uint64_t sends) const noexcept;
  /// Preallocates `log_tail`, and returns whether the disk has it. `top_up` is not enough, because it counts
  /// every free page.
  bool secure_log(std::uint64_t sends);

  /// The space that the journal's records will take in the log, or the deltas in the state.
  std::uint64_t promised(const File& file) const noexcept;
  /// The part of the file's growth that is budgeted for its messages' future rows.
  std::uint64_t allowance(const File& file) const noexcept { return is_log(file) ? 0 : allowance_; }
  /// The allowance, if blocks are preallocated for it: only on a disk that is nearly full.
  std::uint64_t held_allowance(const File& file) const noexcept;
  /// What the store takes once all that it has accepted is written, with its full reserves.
  std::uint64_t wanted_bytes() const noexcept;
  /// What a new replica takes of `max_bytes`.
  std::uint64_t replica_claim() const noexcept;
  /// See port::StoreUsage.
  std::uint32_t replica_room() const noexcept;
  /// Updates this store's claim in the share, and `max_bytes_`.
  void update_claim();

  Options options_;
  /// Null unless the limit is shared.
  std::unique_ptr<DiskShare::Member> share_;
  port::FileSystem* file_system_;
  /// As reported to `set_journal`.
  std::atomic<std::uint64_t> journal_bytes_{0};
  std::atomic<std::uint64_t> journalled_bytes_{0};
  std::atomic<std::uint64_t> sessions_{0};   ///< As reported to `set_sessions`.
  std::atomic<std::uint64_t> unwritten_{0};  ///< The argument of the last `measure_room`.
  std::atomic<bool> is_ample_{false};        ///< Whether `disk_left` last found plenty of space.
  /// Whether the reserves have had their full size since the last truncation, so that they still have the
  /// blocks.
  std::atomic<bool> is_grown_{false};
  /// The pending sends for which `claim_sends` has allocated blocks. A shrink leaves them to the log.
  std::atomic<std::uint64_t> secured_sends_{0};
  /// Guards the members that are not atomic.
  mutable std::mutex mutex_;
  std::array<File, 2> files_;
  /// The steps of the reserves: from 1 to `steps_max_`, at which both have their full size.
  std::uint64_t steps_ = 1;
  std::uint64_t steps_max_ = 1;
  /// The part of `Options::max_bytes` that other stores leave; 0 = no limit.
  std::uint64_t max_bytes_;
  /// The `send_room` of the last `measure_room`.
  std::uint64_t send_room_ = 0;
  std::uint64_t allowance_ = 0;
  ReserveFile reserve_file_;
  /// Bytes written since `sync_free_space`.
  std::uint64_t unreported_ = 0;
  /// The part of `reported_left` that cannot be had. It is 0 unless a file is copy-on-write.
  std::uint64_t unusable_ = 0;
  std::chrono::steady_clock::time_point next_regain_at_;
  /// The cached result of `disk_left`, and how many more calls may use it.
  std::uint64_t disk_left_ = 0;
  unsigned cached_queries_left_ = 0;
};

}  // namespace peerq::storage
