#pragma once
// Inspects a data directory or a backup without using LMDB, taking a lock or writing anything.

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/log/log_record.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/rows/queue_rows.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::storage {

/// One finding of corruption.
struct Damage {
  /// The path relative to the directory.
  std::string file;
  /// The offset in the file at which the corrupt page starts.
  std::uint64_t offset = 0;
  std::string what;
  /// Set if only the payload of this message is corrupt; `queue` is empty if it is unknown.
  std::optional<MessageId> message = {};
  std::string queue = {};
};

/// Counts all findings and keeps the first `kept_max`. **Thread** one at a time.
class Damages {
 public:
  explicit Damages(std::size_t kept_max = 100) : kept_max_(kept_max) {}

  void add(Damage damage) {
    ++count_;
    if (first_.size() < kept_max_) first_.push_back(std::move(damage));
  }
  /// For a read that the system refused or failed. The contents may be intact.
  void add_unreadable(Damage damage) {
    if (!unreadable_) unreadable_ = damage.what;
    add(std::move(damage));
  }
  /// `folder` is put before the path of each finding.
  void add(const Damages& others, const std::string& folder = {}) {
    count_ += others.count_;
    if (!unreadable_) unreadable_ = others.unreadable_;
    for (const Damage& one : others.first_) {
      if (first_.size() < kept_max_) first_.emplace_back(one).file.insert(0, folder);
    }
  }
  std::uint64_t count() const noexcept { return count_; }
  const std::vector<Damage>& first() const noexcept { return first_; }
  std::size_t kept_max() const noexcept { return kept_max_; }
  bool has_unreadable() const noexcept { return unreadable_.has_value(); }
  /// The error for the store called `name`; a finding must have been kept. It is data_dir_unsupported if any
  /// read failed, because that can cause the other findings, and otherwise corrupt.
  Error to_error(const std::string& name) const {
    if (unreadable_) return {errc::data_dir_unsupported, name + ": " + *unreadable_};
    return {errc::corrupt, name + ": " + first_.front().what};
  }

 private:
  std::size_t kept_max_;
  std::uint64_t count_ = 0;
  std::vector<Damage> first_;
  /// Describes the first read that failed.
  std::optional<std::string> unreadable_;
};

struct InspectedShard {
  port::ShardLogState log;
  /// The size of the shard's pages in each file. The log's includes its records in the journal.
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// The shard row as of the last checkpoint.
  engine::ShardRow state;
  /// An upper bound of the message numbers in the tables (S58).
  std::uint64_t greatest_number = 0;
};

struct InspectedQueue {
  engine::QueueConfig config;
  /// None for a memory queue, and for a queue that no checkpoint contains yet.
  std::optional<engine::QueueRow> counters;
};

struct InspectedStore {
  static constexpr std::uint32_t shards = 3;

  /// The number in FORMAT; 0 for a backup or a directory whose creation never finished.
  std::uint32_t format = 0;
  std::optional<DirectoryIdentity> identity;
  std::array<InspectedShard, shards> shard;
  /// The queues as of the catalog's last checkpoint, sorted by name.
  std::vector<InspectedQueue> queues;
  /// The id that the next new queue would get; 0 if no queue was ever created.
  QueueId next_queue;
  /// The sizes of the two data files and the journal.
  std::uint64_t log_bytes = 0;
  std::uint64_t journal_bytes = 0;
  std::uint64_t state_bytes = 0;
  Damages damages;
  /// The spread shards as of the catalog's last checkpoint.
  engine::ShardMap shard_map;
  /// In a replica of a spread shard: the counters of each queue's part, by the id of the part.
  std::map<QueueId, engine::QueueRow> parts;

  std::uint64_t bytes() const noexcept { return log_bytes + journal_bytes + state_bytes; }
};

struct InspectStoreOptions {
  /// Verify every page, record and row. If false, only what the summary needs is read.
  bool check = false;
  /// How many findings to keep; the rest are only counted.
  std::size_t damages_max = 100;
  /// Reports progress; an error from it cancels the inspection.
  port::Look look = {};
};

/// Corruption and unreadable data files are reported in the result, not as an error.
/// **Errors** data_dir_unsupported: neither a data directory nor a backup; data_dir_locked: a running node
/// changes the files too often for a consistent read; version_mismatch: a row is of a newer version; those of
/// `options.look`.
Result<InspectedStore> inspect_store(const std::string& directory, InspectStoreOptions options);

}  // namespace peerq::storage
