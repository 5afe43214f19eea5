#pragma once
// The log of a data directory: a write-ahead journal in front of the LMDB log. A commit is one write and one
// sync of the journal. **Source** docs/contributing/storage.md, journal.
//
// When the journal is crowded, a background thread *moves* its oldest records into the LMDB log, except those
// that a trim has made obsolete. The same LMDB commit advances the JournalMark, which frees their frames.
//
// A light load reuses a file of about 420 KiB, because a growing one would have each block written twice. For
// that, one move empties the journal when its end is recorded, if its frames take between 256 KiB and 1 MiB
// and are mostly padding. At a clean close, the trims after the last checkpoints share one commit, and the
// last move also marks the journal as empty.
//
// The LMDB log always has disk space for all records in the journal. A commit that the journal cannot take
// therefore *bypasses* it: the journal is emptied, and the commit goes to the LMDB log.
// That happens if it exceeds half of the size limit, finds no space, follows a torn frame, or is refused by
// `JournalIndex::accepts`.
//
// If the background thread falls behind or cannot be started, the committing thread makes the move.

#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/path_watch.hpp"
#include "adapters/storage/journal/frame_buffer.hpp"
#include "adapters/storage/journal/journal_reader.hpp"
#include "adapters/storage/log/lmdb_log.hpp"
#include "adapters/storage/store_format.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/signals.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

/// Runs a function on a thread that exists only while there is work.
/// **Thread** one at a time.
class BackgroundTask {
 public:
  /// `step` does a bounded amount of work, and returns whether to call it again.
  explicit BackgroundTask(std::function<bool()> step) : step_(std::move(step)) {}
  BackgroundTask(const BackgroundTask&) = delete;
  BackgroundTask& operator=(const BackgroundTask&) = delete;
  ~BackgroundTask() { stop(); }

  /// An exception ends the thread, which calls `report` from its catch block. Call it before `start`.
  void report_exceptions_to(std::function<void()> report) noexcept { on_exception_ = std::move(report); }

  /// Does nothing if the thread is still running or cannot be created, so call it again while work remains.
  void start() {
    if (is_running_.load()) return;
    wait();
    is_running_ = true;
    try {
      const port::SignalsBlocked blocked;
      thread_ = std::make_unique<std::thread>([this] {
        try {
          while (!is_stopped_.load() && step_()) {
          }
        } catch (...) {
          if (on_exception_) on_exception_();
        }
        is_running_ = false;
      });
    } catch (const std::exception&) {
      is_running_ = false;
    }
  }

  /// Blocks until the thread has run out of work.
  void wait() {
    if (thread_ == nullptr) return;
    if (is_forked()) {
      (void)thread_.release();  // the thread exists only in the parent
      return;
    }
    thread_->join();
    thread_.reset();
  }

  /// Blocks until the current step has ended. No further step runs.
  void stop() {
    is_stopped_ = true;
    wait();
  }

  /// Whether this is a copy of the object in a forked child.
  bool is_forked() const noexcept { return process_ != ::getpid(); }

 private:
  std::function<bool()> step_;
  std::function<void()> on_exception_;
  std::unique_ptr<std::thread> thread_;
  std::atomic<bool> is_running_{false};
  std::atomic<bool> is_stopped_{false};
  int process_ = ::getpid();
};

/// Destroying it without `close` leaves the files as a crash would. **Thread** see port::Log; `start`,
/// `close` and `wait_for_moves` count as commits.
class JournalLog final : public port::Log {
 public:
  /// Creates an empty journal, replacing any other, and then commits `identity` with its mark and `writes` to
  /// the LMDB log. `journal_id` must be unpredictable, so that no message can imitate a frame.
  /// **Durable** on return. **Errors** storage_full, node_failed, data_dir_unsupported, limit_exceeded.
  static Result<void> create(LmdbLog& lmdb, std::uint64_t journal_id, DirectoryIdentity identity,
                             const std::vector<port::LogWrite>& writes);

  /// Recovers the journal and syncs it, but changes nothing. The file grows up to `size_limit`. `lmdb` and
  /// `space` must outlive the object, and nothing else may commit to `lmdb` before `close`.
  /// **Errors** corrupt: also if the journal is missing or another one; node_failed; those of `file_error`.
  static Result<std::unique_ptr<JournalLog>> open(LmdbLog& lmdb, DiskSpace& space, std::uint64_t size_limit);

  /// Appends an empty frame and records in the LMDB log that it is durable. From then on, the loss of a
  /// recovered frame or an older copy of the journal is detected. Does nothing on a full disk.
  /// **Errors** corrupt, node_failed.
  Result<void> start();

  enum class Closing : std::uint8_t { completely, quickly };
  /// Moves everything to the LMDB log and shrinks the file to its first block. `quickly` gives that up after
  /// a few moves; their mark still says where the journal ends. No commit may follow. The next open recovers
  /// what is left, also after an error. **Errors** those of `commit`.
  Result<void> close(Closing closing = Closing::completely);

  Result<port::ShardLogState> state(ShardId shard) override;
  Result<void> commit(const std::vector<port::LogWrite>& writes) override;
  Result<void> read(ShardId shard, LogIndex first, LogIndex last, Visitor visit) override;
  port::LogUsage usage() const override;
  bool records_end() const noexcept override { return true; }
  Result<void> record_end() override;

  struct Activity {
    std::uint64_t file_bytes = 0;
    /// The size of the records at open, plus that of all frames and bypasses since.
    std::uint64_t logged_bytes = 0;
    /// The sequence number of the next frame.
    std::uint64_t end_sequence = 0;
    /// Whether the LMDB log still has trimmed records to remove.
    bool is_trimming = false;
  };
  Activity activity() const;

  /// One step of port::Store::shrink. Moves a part of the frames before `end_sequence`; in the end, empties
  /// the journal and truncates its file. It gives that up if many frames have followed, because commits wait
  /// for the last step. **Thread** any.
  Result<port::ShrinkProgress> shrink(std::uint64_t end_sequence);
  /// Removes some trimmed records from the LMDB log. If there are none, it calls `step` while nothing commits
  /// to the LMDB log. **Thread** any.
  Result<port::ShrinkProgress> shrink_lmdb(const std::function<Result<port::ShrinkProgress>()>& step);

  /// Sets what the background thread calls from its catch block after an exception. Call it before `start`.
  void report_exceptions_to(std::function<void()> report) noexcept {
    mover_.report_exceptions_to(std::move(report));
  }
  /// `paths` must watch the journal and every file that `LmdbEnvironment::check_not_removed` looks up. Call
  /// it before `start`.
  void watch_paths_with(PathWatch paths) noexcept { paths_ = std::move(paths); }
  /// Each commit first raises `format` as far as its entries need. Call it before `start`.
  void raise_on_commit(StoreFormat& format) noexcept { format_ = &format; }
  /// Stores the format in the directory's identity, unless that has a higher one. **Durable** on return.
  /// **Errors** those of `commit`. **Thread** any.
  Result<void> raise_identity_format(std::uint32_t format);

  /// Whether the journal ends with an incomplete frame, which is not part of the log.
  bool is_torn() const noexcept { return is_torn_; }
  /// Blocks until the background thread has ended.
  void wait_for_moves() { mover_.wait(); }

 private:
  enum class Appended : std::uint8_t { durable, needs_room, needs_bypass };
  class ExceptionFence;

  JournalLog(LmdbLog& lmdb, DiskSpace& space, std::unique_ptr<JournalFile> file, DirectoryIdentity identity,
             JournalScan scan, std::uint64_t size_limit);

  Result<Appended> append(const std::vector<port::LogWrite>& writes);
  bool secure_lmdb_space(std::uint64_t bytes);
  std::uint64_t move_size() const noexcept;
  std::uint64_t write_size(std::uint64_t wanted) const;
  std::uint64_t grown_size(std::uint64_t frame_end, std::uint64_t size);
  Result<void> write_durably(const FrameAddress& address, std::uint64_t size,
                             const std::vector<port::LogWrite>& writes);
  Result<void> commit_exclusively(const std::vector<port::LogWrite>& writes);
  void schedule_moves();
  bool move_if_due();
  Result<LogIndex> read_some(ShardId shard, LogIndex first, LogIndex last, Visitor& visit);
  Error fail(Error error);

  // With `moving_` held.
  Result<void> move_oldest(std::uint64_t bytes);
  Result<std::vector<port::LogWrite>> load_before(std::uint64_t sequence, std::unique_lock<std::mutex> lock);
  Result<void> move_before(std::uint64_t sequence);
  Result<void> bypass(const std::vector<port::LogWrite>& writes);
  Result<void> move_all();
  Result<void> restart_ring(const std::vector<port::LogWrite>& writes, std::uint64_t kept_size);
  Result<StoredStates> commit_to_lmdb(const std::vector<port::LogWrite>& writes, const JournalMark& mark);
  void remove_end_file() const;

  // With `mutex_` held.
  bool prefers_growth(std::uint64_t size) const noexcept;
  bool prefers_early_move() const noexcept;
  bool is_crowded() const noexcept;
  bool is_trimming() const noexcept {
    return journal_.index.has_pending_trim() || lmdb_->has_trimmed_records();
  }
  bool is_move_due() const noexcept;
  std::uint64_t oldest_needed_sequence() const noexcept;
  void report_space() noexcept;

  LmdbLog* lmdb_;
  DiskSpace* space_;
  const std::unique_ptr<JournalFile> file_;
  /// Each commit to the LMDB log stores it with a new mark. Only its format changes, with `moving_` held.
  DirectoryIdentity identity_;
  StoreFormat* format_ = nullptr;
  /// The size up to which the file may grow.
  const std::uint64_t size_limit_;

  /// Its holder is *the committing thread*. Taken before `moving_`.
  std::mutex committing_;
  /// Held around every commit to the LMDB log and the update of `journal_` that follows. Taken before
  /// `mutex_`.
  std::mutex moving_;
  /// The mark in the LMDB log. Guarded by `moving_`.
  JournalMark mark_;
  /// The `durable_end` of that mark, or the later one that was written to the end file. Guarded by `moving_`.
  std::uint64_t recorded_end_;
  /// Guards the next two fields. Never held during I/O.
  mutable std::mutex mutex_;
  /// The durable frames. Only the committing thread changes `file_size`, so it reads that without the lock.
  JournalScan journal_;
  /// The first error that cannot be retried. All later commits fail.
  Error failure_;
  /// How many bytes the LMDB log is known to have space for. Each of its commits resets this.
  std::atomic<std::uint64_t> secured_bytes_{0};
  std::atomic<std::uint64_t> logged_bytes_{0};

  // Only the committing thread uses these five.
  /// An incomplete frame has the next sequence number. Nothing is appended until a bypass has skipped that
  /// number, because a later torn write could otherwise complete the frame.
  bool is_torn_;
  /// The most that the frames have taken since `start`.
  std::uint64_t peak_bytes_ = 0;
  /// Kept between commits to avoid allocations.
  FrameBuffer buffer_;
  FrameContents contents_;
  PathWatch paths_;

  /// Declared last, so that its thread ends before the other fields are destroyed.
  BackgroundTask mover_;
};

}  // namespace peerq::storage
