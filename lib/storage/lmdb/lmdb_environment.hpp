#pragma once
// LMDB behind types that clean up after themselves, and its error codes in our words.
// Rules: the default sync mode only, plain tables, an environment is opened once in a process and never used
// in a fork of it, write transactions begin and end on one thread.

#include <lmdb.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"
#include "storage/integrity/page_guard.hpp"

namespace peerq::storage {

inline MDB_val lmdb_value(Bytes bytes) noexcept {
  return {bytes.size(), const_cast<std::byte*>(bytes.data())};  // LMDB does not write to what it is given
}
inline Bytes bytes_of(const MDB_val& value) noexcept {
  return {static_cast<const std::byte*>(value.mv_data), value.mv_size};
}

/// Two snapshots of all shards and the cold payloads that pin older ones.
inline constexpr unsigned lmdb_readers_max = 254;
/// Of `lock.mdb`: a line of 64 bytes for each reader but one, and three for all.
inline constexpr std::uint64_t lmdb_lock_file_size = (lmdb_readers_max - 1) * 64 + 3 * 64;

/// Any failed call but a write transaction's commit. `what` says what was tried.
Error lmdb_error(int code, std::string_view what);

/// A transaction that is aborted unless it was committed.
class LmdbTransaction {
 public:
  LmdbTransaction() = default;
  explicit LmdbTransaction(MDB_txn* transaction) noexcept : transaction_(transaction) {}
  LmdbTransaction(LmdbTransaction&& other) noexcept
      : transaction_(std::exchange(other.transaction_, nullptr)) {}
  LmdbTransaction& operator=(LmdbTransaction&& other) noexcept {
    std::swap(transaction_, other.transaction_);
    return *this;
  }
  ~LmdbTransaction() {
    if (transaction_ != nullptr) mdb_txn_abort(transaction_);
  }

  MDB_txn* get() const noexcept { return transaction_; }
  MDB_txn* release() noexcept { return std::exchange(transaction_, nullptr); }

 private:
  MDB_txn* transaction_ = nullptr;
};

/// A cursor that is closed before its transaction ends.
class LmdbCursor {
 public:
  LmdbCursor() = default;
  LmdbCursor(LmdbCursor&& other) noexcept : cursor_(std::exchange(other.cursor_, nullptr)) {}
  LmdbCursor& operator=(LmdbCursor&& other) noexcept {
    std::swap(cursor_, other.cursor_);
    return *this;
  }
  ~LmdbCursor() { close(); }

  /// LMDB's code.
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

/// Pages of an environment.
struct LmdbPages {
  std::uint64_t size = 4096;
  /// Bytes up to the end of the last page that was ever used.
  std::uint64_t end_bytes = 0;
  /// Of these, what is not free.
  std::uint64_t live_bytes = 0;
};

/// How a commit ended.
enum class CommitOutcome : std::uint8_t {
  durable,
  /// Nothing was changed, the environment is usable.
  full,
  /// Unknown: it must not be used any more.
  failed,
};

/// An open environment: a folder with `data.mdb` and `lock.mdb`.
/// **Thread** transactions of different threads may run side by side, one of them writing.
class LmdbEnvironment {
 public:
  struct Options {
    std::string folder;
    std::uint64_t map_size = 0;
    unsigned tables_max = 0;
    /// Check every page at open; else each before it is first used, by `guard`.
    bool check_all = false;
    /// Held until the environment is closed: the directory's lock.
    std::shared_ptr<void> keep_alive = {};
    /// Address space for `guard` to reserve at open, in case there is none left when the file grows.
    std::uint64_t guard_map_size = 0;
  };

  /// **Errors** corrupt, version_mismatch, storage_full, limit_exceeded, node_failed.
  static Result<std::shared_ptr<LmdbEnvironment>> open(const Options& options);

  /// Joins the process that has the environment open, for reading only: no table is opened, nothing is
  /// checked. Never in that process itself.
  /// **Errors** those of `open`.
  static Result<std::shared_ptr<LmdbEnvironment>> join(const Options& options);

  LmdbEnvironment(const LmdbEnvironment&) = delete;
  LmdbEnvironment& operator=(const LmdbEnvironment&) = delete;
  ~LmdbEnvironment();

  Result<LmdbTransaction> begin_write();
  Result<LmdbTransaction> begin_read() const;

  /// Opens a table, creating it in a write transaction, or gives 0. The handle lives as long as the
  /// environment. **Thread** one at a time; others may use the tables that there were.
  Result<MDB_dbi> table(const LmdbTransaction& transaction, const std::string& name, bool create);

  /// Commits, with a record of what was committed. `contents` is a checksum over what the caller wants to
  /// find again exactly; of empty tables, 0. `error` says why it did not end durable.
  CommitOutcome commit(LmdbTransaction transaction, std::uint64_t contents, Error& error);

  /// `contents` as it is found.
  using Contents = std::function<Result<std::uint64_t>(const LmdbTransaction&)>;

  /// Ends the transaction in which the tables were opened: commits what was created, and checks that what was
  /// found is what the last commit left. **Errors** corrupt, and those of a commit.
  Result<void> commit_opening(LmdbTransaction transaction, const Contents& contents);

  /// Pages of the tables, by handle, as the last commit, which has this id, left them.
  Result<std::vector<PageTree>> trees(std::uint64_t commit) const;
  PageGuard& guard() const noexcept { return *guard_; }

  /// Pages used by the tables that were opened, as the transaction sees them.
  Result<LmdbPages> pages(const LmdbTransaction& transaction) const;

  /// The id of the last commit.
  std::uint64_t last_commit() const noexcept;
  /// Bytes of the pages that were freed from this commit on: what a reader of it keeps from being used again.
  Result<std::uint64_t> freed_since(std::uint64_t commit) const;

  /// From now on, commits also fail if the data file of `other` was removed. Call before other threads
  /// commit.
  void depend_on(std::shared_ptr<const LmdbEnvironment> other) noexcept { dependency_ = std::move(other); }

  /// Forgets readers of processes that died.
  void check_readers() noexcept;

  int descriptor() const noexcept { return descriptor_; }
  const std::string& folder() const noexcept { return folder_; }
  std::uint64_t page_size() const noexcept { return page_size_; }
  MDB_env* get() const noexcept { return environment_; }

 private:
  static Result<std::shared_ptr<LmdbEnvironment>> open_with(const Options& options, unsigned flags);
  LmdbEnvironment(MDB_env* environment, const Options& options);
  Result<void> made_by_this_process() const;
  Result<void> check_not_removed() const;
  std::string commit_record(const LmdbTransaction& transaction, std::uint64_t contents) const;

  std::shared_ptr<void> keep_alive_;
  MDB_env* environment_;
  std::string folder_;
  int descriptor_ = -1;
  /// False on a file system that reports 0 links for every file, as a FUSE driver may.
  bool counts_links_ = false;
  int process_ = 0;
  std::uint64_t page_size_ = 4096;
  std::unique_ptr<PageGuard> guard_;
  std::shared_ptr<const LmdbEnvironment> dependency_;
  /// By handle. The vector never grows, so that others can read it while tables are added: they know of those
  /// below `names_end_`, whoever writes of those below `names_made_`.
  std::vector<std::string> names_;
  std::atomic<MDB_dbi> names_end_{0};
  MDB_dbi names_pending_end_ = 0;
  bool created_ = false;
};

}  // namespace peerq::storage
