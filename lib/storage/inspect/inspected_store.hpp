#pragma once
// What a data directory or a backup holds, read without LMDB, without a lock and without writing anything.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "peerq/engine/config.hpp"
#include "peerq/engine/queue_rows.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/store_copy.hpp"
#include "storage/log/log_record.hpp"

namespace peerq::storage {

/// Something that is not as it was written.
struct Damage {
  /// Inside the directory.
  std::string file;
  /// Byte in the file where the damaged page begins.
  std::uint64_t offset = 0;
  std::string what;
};

/// Counts all of them and keeps the first. **Thread** one at a time.
class Damages {
 public:
  explicit Damages(std::size_t kept_max = 100) : kept_max_(kept_max) {}

  void add(Damage damage) {
    ++count_;
    if (first_.size() < kept_max_) first_.push_back(std::move(damage));
  }
  void add(const Damages& others) {
    count_ += others.count_;
    for (const Damage& one : others.first_) {
      if (first_.size() < kept_max_) first_.push_back(one);
    }
  }
  std::uint64_t count() const noexcept { return count_; }
  const std::vector<Damage>& first() const noexcept { return first_; }
  std::size_t kept_max() const noexcept { return kept_max_; }

 private:
  std::size_t kept_max_;
  std::uint64_t count_ = 0;
  std::vector<Damage> first_;
};

struct InspectedShard {
  port::ShardLogState log;
  /// Of its records' pages; and of its tables'.
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// As of the last checkpoint.
  engine::ShardRow state;
  /// No message of the tables has a greater number (S58).
  std::uint64_t greatest_number = 0;
};

struct InspectedQueue {
  engine::QueueConfig config;
  /// None: of a memory queue, or it was never in a checkpoint.
  std::optional<engine::QueueRow> counters;
};

struct InspectedStore {
  static constexpr std::uint32_t shards = 3;

  /// 0 = no FORMAT: it was never finished, or is a backup.
  std::uint32_t format = 0;
  std::optional<DirectoryIdentity> identity;
  std::array<InspectedShard, shards> shard;
  /// As of the last checkpoint of the catalog, by name.
  std::vector<InspectedQueue> queues;
  /// The id that the next new queue would get; 0 = none was ever made.
  QueueId next_queue;
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  Damages damages;
};

struct InspectStoreOptions {
  /// Every page, record and row; else only what is shown.
  bool check = false;
  std::size_t damages_max = 100;
  port::Look look = {};
};

/// Damage is a finding, not an error.
/// **Errors** data_dir_unsupported: there is no data directory; data_dir_locked: a node writes so much that
/// nothing can be read in peace; `look`'s own.
Result<InspectedStore> inspect_store(const std::string& directory, InspectStoreOptions options);

}  // namespace peerq::storage
