#pragma once
// RAII wrappers for LMDB, and the mapping of its error codes to peerq's. The rules: use only the default sync
// mode and plain tables; open an environment once per process and never use it in a forked child; begin and
// end a write transaction on the same thread.

#include <lmdb.h>
#include <sys/types.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/integrity/page_guard.hpp"
#include "adapters/storage/lmdb/lock_file_layout.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

class LockableFile;

/// Registers readers in the lock file of an LMDB environment that another process has open.
///
/// LMDB identifies a reader by its process id, and refuses a second process with the same id. In containers
/// both the node and a backup are often process 1, so these readers use a number that no process can have.
/// **Thread** any.
class ReaderTable {
 public:
  struct ReleaseSlot {
    void operator()(LmdbReaderSlot* slot) const noexcept { slot->owner = 0; }
  };
  /// It must not outlive the table.
  using Slot = std::unique_ptr<LmdbReaderSlot, ReleaseSlot>;

  /// Null if no other process uses the folder's lock file, or if it cannot be used in this way. The caller
  /// then leaves the file to LMDB, which initializes it or reports the cause.
  static std::unique_ptr<ReaderTable> join(const std::string& folder);

  ReaderTable(const ReaderTable&) = delete;
  ReaderTable& operator=(const ReaderTable&) = delete;
  ~ReaderTable();

  /// Takes a slot for the last commit; null if none is free. The slot protects that commit only if
  /// `last_commit` still returns it afterwards.
  Slot take_slot() noexcept;
  std::uint64_t last_commit() const noexcept { return header_->last_commit; }

 private:
  explicit ReaderTable(const std::string& path);

  bool map() noexcept;
  bool choose_owner() noexcept;

  const std::unique_ptr<LockableFile> file_;
  LmdbLockHeader* header_ = nullptr;
  std::size_t size_ = 0;
  pid_t owner_ = 0;
};

/// The id of the last commit in LMDB's lock file. Transactions of all processes choose their meta page by it,
/// so raising it is the step that makes a commit visible. LMDB has no call for that.
/// **Thread** the holder of the environment's write transaction.
class CommitCounter {
 public:
  /// Maps the start of the folder's lock file. Call it before LMDB opens the environment, because closing a
  /// descriptor releases the process's locks on the file. **Errors** those of `read_error`.
  static Result<std::unique_ptr<CommitCounter>> map(const std::string& folder);

  CommitCounter(const CommitCounter&) = delete;
  CommitCounter& operator=(const CommitCounter&) = delete;
  ~CommitCounter();

  /// Whether the counter has this value. It does not if LMDB was built with another layout of the file.
  bool is_at(std::uint64_t commit) const noexcept;
  void set(std::uint64_t commit) noexcept;

 private:
  using Header = LmdbLockHeader;

  CommitCounter() = default;

  Header* header_ = nullptr;
};

inline MDB_val lmdb_value(Bytes bytes) noexcept {
  return {bytes.size(), const_cast<std::byte*>(bytes.data())};  // LMDB does not modify its input
}
inline Bytes bytes_of(const MDB_val& value) noexcept {
  return {static_cast<const std::byte*>(value.mv_data), value.mv_size};
}

/// A read snapshot takes two readers. This is enough for the current and the next one of every durable shard,
/// and for over a hundred older ones that streams and pending payload reads pin.
inline constexpr unsigned lmdb_readers_max = 254;
/// The size of `lock.mdb`: a header of three 64-byte lines, and one line for each reader but the first.
inline constexpr std::uint64_t lmdb_lock_file_size = (lmdb_readers_max - 1) * 64 + 3 * 64;

/// The error for any failed call except the commit of a write transaction. `what` names the context.
Error lmdb_error(int code, std::string_view what);

/// A transaction that is aborted unless it was committed.
class LmdbTransaction {
 public:
  LmdbTransaction() = default;
  explicit LmdbTransaction(MDB_txn* transaction, ReaderTable::Slot slot = nullptr) noexcept
      : transaction_(transaction), slot_(std::move(slot)) {}
  LmdbTransaction(LmdbTransaction&& other) noexcept
      : transaction_(std::exchange(other.transaction_, nullptr)), slot_(std::move(other.slot_)) {}
  LmdbTransaction& operator=(LmdbTransaction&& other) noexcept {
    std::swap(transaction_, other.transaction_);
    std::swap(slot_, other.slot_);
    return *this;
  }
  ~LmdbTransaction() {
    if (transaction_ != nullptr) mdb_txn_abort(transaction_);
  }

  MDB_txn* get() const noexcept { return transaction_; }
  MDB_txn* release() noexcept { return std::exchange(transaction_, nullptr); }

 private:
  MDB_txn* transaction_ = nullptr;
  /// Null if LMDB has registered the reader itself.
  ReaderTable::Slot slot_;
};

/// Owns a cursor. It must be closed or destroyed before its transaction ends.
class LmdbCursor {
 public:
  LmdbCursor() = default;
  LmdbCursor(LmdbCursor&& other) noexcept : cursor_(std::exchange(other.cursor_, nullptr)) {}
  LmdbCursor& operator=(LmdbCursor&& other) noexcept {
    std::swap(cursor_, other.cursor_);
    return *this;
  }
  ~LmdbCursor() { close(); }

  /// Returns LMDB's result code.
  int open(MDB_txn* transaction, MDB_dbi table) noexcept {
    close();
    return mdb_cursor_open(transaction, table, &cursor_);
  }
  void close() noexcept {
    if (cursor_ != nullptr) mdb_cursor_close(std::exchange(cursor_, nullptr));
  }
  MDB_cursor* get() const noexcept { return cursor_; }

 private:
  MDB_cursor* cursor_ = nullptr;
};

/// The page usage of an environment.
struct LmdbPages {
  std::uint64_t size = 4096;
  /// Bytes up to the end of the last page that was ever used.
  std::uint64_t end_bytes = 0;
  /// How many of `end_bytes` are not free.
  std::uint64_t live_bytes = 0;
};

/// The outcome of a commit.
enum class CommitOutcome : std::uint8_t {
  durable,
  /// There was no space. Nothing changed, and the environment is still usable.
  full,
  /// The outcome is unknown. The environment must not be used again.
  failed,
};

/// An open environment: a folder with `data.mdb` and `lock.mdb`.
/// **Thread** transactions may run concurrently on different threads; at most one of them writes.
class LmdbEnvironment {
 public:
  struct Options {
    std::string folder;
    std::uint64_t map_size = 0;
    unsigned tables_max = 0;
    /// Check every page at open. If false, the caller has `guard` check each page before its first use.
    bool check_all = false;
    /// Kept alive until the environment is closed; used for the directory lock.
    std::shared_ptr<void> keep_alive = {};
    /// Address space for `guard` to reserve at open, in case there is none left when the file grows.
    std::uint64_t guard_map_size = 0;
    /// If it returns an error, so do commits and `check_not_removed`. It may be null.
    std::function<Result<void>()> check_directory = nullptr;
  };

  /// **Errors** corrupt, version_mismatch, storage_full, limit_exceeded, node_failed.
  static Result<std::shared_ptr<LmdbEnvironment>> open(const Options& options);

  /// Opens, read-only, an environment that another process may have open. Opens no tables and checks no
  /// pages, so there is no `guard` and no `commit_counter`. This process must not have the environment open.
  /// **Errors** those of `open`.
  static Result<std::shared_ptr<LmdbEnvironment>> join(const Options& options);

  LmdbEnvironment(const LmdbEnvironment&) = delete;
  LmdbEnvironment& operator=(const LmdbEnvironment&) = delete;
  ~LmdbEnvironment();

  Result<LmdbTransaction> begin_write();
  Result<LmdbTransaction> begin_read() const;

  /// Opens a table. A missing table is created if `create`, which needs a write transaction; otherwise the
  /// result is 0. The handle is valid as long as the environment.
  /// **Thread** one at a time; other threads may use existing tables meanwhile.
  Result<MDB_dbi> table(const LmdbTransaction& transaction, const std::string& name, bool create);

  /// Adds the commit record and commits. `contents` is the caller's checksum of the rows to verify at the
  /// next open; it is 0 for empty tables. Sets `error` unless the outcome is `durable`.
  CommitOutcome commit(LmdbTransaction transaction, std::uint64_t contents, Error& error);

  /// Recomputes the `contents` checksum from the stored rows.
  using Contents = std::function<Result<std::uint64_t>(const LmdbTransaction&)>;

  /// Ends the transaction in which the tables were opened. In a new file it commits the created tables;
  /// otherwise it verifies the tables against the last commit record.
  /// **Errors** corrupt, and those of a commit.
  Result<void> commit_opening(LmdbTransaction transaction, const Contents& contents);

  /// The trees of the tables, indexed by handle. `commit` must be the id of the last commit.
  Result<std::vector<PageTree>> trees(std::uint64_t commit) const;
  PageGuard& guard() const noexcept { return *guard_; }
  CommitCounter& commit_counter() const noexcept { return *commit_counter_; }
  /// After a write outside LMDB has failed: `begin_write` fails from now on.
  void refuse_writes() noexcept { refuses_writes_ = true; }

  /// The page usage of the opened tables, as the transaction sees it.
  Result<LmdbPages> pages(const LmdbTransaction& transaction) const;

  /// The id of the last commit.
  std::uint64_t last_commit() const noexcept;
  /// The size of the pages freed by this commit and later ones, which a reader of it keeps from being reused.
  Result<std::uint64_t> freed_since(std::uint64_t commit) const;

  /// From now on, commits also fail if the data file of `other` was removed. Call before other threads
  /// commit.
  void depend_on(std::shared_ptr<const LmdbEnvironment> other) noexcept { dependency_ = std::move(other); }

  /// **Errors** node_failed: the data file, or that of the environment given to `depend_on`, was removed or
  /// replaced.
  Result<void> check_not_removed() const;
  /// As `folder`, but it follows a rename. Use it to open files.
  std::string current_folder() const;

  /// Releases the reader slots of dead processes.
  void check_readers() noexcept;

  int descriptor() const noexcept { return descriptor_; }
  const std::string& folder() const noexcept { return folder_; }
  std::uint64_t page_size() const noexcept { return page_size_; }
  MDB_env* get() const noexcept { return environment_; }

 private:
  static Result<std::shared_ptr<LmdbEnvironment>> open_with(const Options& options, unsigned flags);
  explicit LmdbEnvironment(const Options& options);
  Result<void> made_by_this_process() const;
  Result<LmdbTransaction> begin_joined_read() const;
  std::string commit_record(const LmdbTransaction& transaction, std::uint64_t contents) const;

  std::shared_ptr<void> keep_alive_;
  MDB_env* environment_ = nullptr;
  std::string folder_;
  int descriptor_ = -1;
  FilePlace place_;
  std::function<Result<void>()> check_directory_;
  /// The process that opened the environment; used to detect a fork.
  int process_ = 0;
  std::uint64_t page_size_ = 4096;
  std::unique_ptr<PageGuard> guard_;
  std::unique_ptr<CommitCounter> commit_counter_;
  /// Set if `join` has found another process. LMDB then does not use the lock file.
  std::unique_ptr<ReaderTable> reader_table_;
  std::atomic<bool> refuses_writes_{false};
  std::shared_ptr<const LmdbEnvironment> dependency_;
  /// Table names by handle. The vector is never resized, so other threads can read it while tables are added.
  std::vector<std::string> names_;
  /// One past the highest committed handle. Other threads read only the names below it.
  std::atomic<MDB_dbi> names_end_{0};
  /// The same, including the handles opened in the current write transaction. Used only by the writer.
  MDB_dbi names_pending_end_ = 0;
  /// Whether `table` has created a table.
  bool created_ = false;
};

}  // namespace peerq::storage
