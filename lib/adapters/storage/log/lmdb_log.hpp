#pragma once
// The log environment: the records, terms, votes and snapshot metadata of all shards, and the directory's
// identity. A commit is one synchronous LMDB transaction over all shards.
//
// Each shard has its own table, so records are appended at the end of a table and trimmed at its start, which
// keeps free pages contiguous. Trimming is spread over later commits: a record that the snapshot covers
// becomes invisible to readers at once, and its pages are freed a little later.
//
//   table            key         value (log_record.hpp)
//   <shard>.records  index       record
//   hard_states      shard       hard state
//   snapshots        shard       snapshot
//   identity         "identity"  identity

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "adapters/storage/log/log_record.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "peerq/port/log.hpp"

namespace peerq::storage {

/// The key of the only row in the table `identity`.
inline constexpr std::string_view identity_key = "identity";

/// **Thread** see port::Log.
class LmdbLog final : public port::Log {
 public:
  /// `space` must outlive the log. **Errors** corrupt, version_mismatch, storage_full, node_failed.
  static Result<std::unique_ptr<LmdbLog>> open(const LmdbEnvironment::Options& options, DiskSpace& space);

  Result<port::ShardLogState> state(ShardId shard) override;
  Result<void> commit(const std::vector<port::LogWrite>& writes) override;
  Result<void> read(ShardId shard, LogIndex first, LogIndex last, Visitor visit) override;
  port::LogUsage usage() const override;

  /// None if the creation of the directory never finished. **Errors** corrupt.
  Result<std::optional<DirectoryIdentity>> identity();

  /// Like the other `commit`, and stores the directory's identity in the same transaction.
  Result<void> commit(const std::vector<port::LogWrite>& writes, const DirectoryIdentity& identity);

  /// Allocates blocks for commits whose records take `bytes` in all, and returns whether they can be written.
  /// **Thread** any.
  bool prepare(std::uint64_t bytes);

  /// Whether the last commit left trimmed records for later commits to remove. **Thread** any.
  bool has_trimmed_records() const noexcept { return has_trimmed_records_.load(); }

  const std::shared_ptr<LmdbEnvironment>& environment() const noexcept { return environment_; }

 private:
  /// The index range of a shard's table. Used only by the committing thread.
  struct Tail {
    /// The lowest index that the table may still hold. Records below `first` are waiting to be removed.
    LogIndex stored{1};
    /// The first and last visible record. If there is none, `last` is one less than `first`.
    LogIndex first{1};
    LogIndex last{0};
    /// The generation in the shard's snapshot metadata. It never decreases: writing a lower one, as each trim
    /// does, keeps the stored value.
    std::uint64_t generation = 0;
  };
  using Tails = std::array<Tail, durable_shards>;

  LmdbLog(std::shared_ptr<LmdbEnvironment> environment, DiskSpace& space)
      : environment_(std::move(environment)), space_(&space) {}

  Result<void> open_tables();
  Result<port::ShardLogState> state_in(const LmdbTransaction& transaction, ShardId shard) const;
  Result<void> commit_and_trim(const std::vector<port::LogWrite>& writes, const DirectoryIdentity* identity);
  Result<void> commit_with(const std::vector<port::LogWrite>& writes, const DirectoryIdentity* identity);
  Result<void> write(const LmdbTransaction& transaction, const port::LogWrite& write, Tail& tail);
  Result<void> append(const LmdbTransaction& transaction, const port::LogWrite& write, Tail& tail);
  /// Removes the records from index `from` to the end.
  Result<void> truncate_from(const LmdbTransaction& transaction, ShardId shard, LogIndex from, Tail& tail);
  Result<void> record_snapshot(const LmdbTransaction& transaction, const port::LogWrite& write, Tail& tail);
  /// Removes a bounded number of the records below `tail.first`.
  Result<void> trim(const LmdbTransaction& transaction, ShardId shard, Tail& tail);
  Result<void> put(const LmdbTransaction& transaction, MDB_dbi table, Bytes key, Bytes value);
  Result<std::uint64_t> contents(const LmdbTransaction& transaction) const;
  /// Estimates the bytes that committing `writes` takes.
  std::uint64_t size_of(const std::vector<port::LogWrite>& writes) const;
  void report_pages();

  std::shared_ptr<LmdbEnvironment> environment_;
  DiskSpace* space_;
  std::array<MDB_dbi, durable_shards> records_{};
  MDB_dbi hard_states_ = 0;
  MDB_dbi snapshots_ = 0;
  MDB_dbi identity_ = 0;
  /// As of the last successful commit.
  Tails tails_;
  std::atomic<bool> has_trimmed_records_{false};
  /// Set by a commit error that cannot be retried. All later commits fail.
  std::atomic<bool> failed_{false};
};

}  // namespace peerq::storage
