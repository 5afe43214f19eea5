#pragma once
// The durable log of all shards except the in-memory one. Implementations: LMDB (lib/adapters/storage), and
// the test kit's, which loses and tears writes that were not synced. Both pass tests/properties/conformance.
//
// The port is a blocking group commit; the node's log writer makes it asynchronous
// (docs/contributing/rationale.md).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::port {

/// The values are libraft's, and are stored on disk.
enum class EntryType : std::uint8_t { command = 1, barrier = 2, change = 3 };

/// One entry of a shard's log.
struct LogRecord {
  LogIndex index;
  Term term;
  EntryType type = EntryType::command;
  SharedBytes body;
};

/// The current term and vote. They are durable before any message of that term is sent.
struct HardState {
  Term term;
  PeerId vote;

  friend bool operator==(const HardState&, const HardState&) = default;
};

/// Describes the trimmed start of a log: the state up to `index` is durable in the tables.
struct SnapshotMeta {
  LogIndex index;
  Term term;
  /// The last configuration entry at or below `index`.
  LogIndex configuration_index;
  std::string configuration;
  /// The generation of the state tables that it describes. It never decreases in the log: writing a lower
  /// value keeps the stored one.
  std::uint64_t generation = 0;

  friend bool operator==(const SnapshotMeta&, const SnapshotMeta&) = default;
};

/// The bounds and metadata of a shard's log. If it has no records, `last == first - 1`.
struct ShardLogState {
  LogIndex first{1};
  LogIndex last{0};
  Term last_term;
  HardState hard;
  SnapshotMeta snapshot;
};

/// The changes of one commit to one shard, in this order: truncate, append, hard state, trim.
struct LogWrite {
  ShardId shard;
  /// Removes the records from this index on.
  std::optional<LogIndex> cut_from;
  /// Must be consecutive and follow the last remaining record.
  std::vector<LogRecord> records;
  std::optional<HardState> hard;
  /// Records the snapshot and removes the records up to its index. If `cut_from` is set, that index may be
  /// greater than the last record's.
  std::optional<SnapshotMeta> snapshot;
};

/// Bytes used on disk.
struct LogUsage {
  std::uint64_t file_bytes = 0;
  std::uint64_t live_bytes = 0;
};

/// The durable log of a node's shards.
///
/// **Thread** `commit` from one thread at a time (`Lane::writer`). The other methods from any thread,
/// concurrently with each other and with a commit.
class Log {
 public:
  using Visitor = UniqueFunction<Result<void>(const LogRecord&)>;

  virtual ~Log() = default;

  /// The state of a shard's log. A shard that was never written has an empty log.
  virtual Result<ShardLogState> state(ShardId shard) = 0;

  /// Makes all the writes durable together, or none of them.
  /// **Durable** on return.
  /// **Errors** storage_full: nothing was changed, and the same writes may be retried; node_failed: the
  /// outcome is unknown, and all later commits fail.
  virtual Result<void> commit(const std::vector<LogWrite>& writes) = 0;

  /// Calls `visit` for each record of [first, last] in order.
  /// **Errors** corrupt, node_failed, and those that `visit` returns.
  virtual Result<void> read(ShardId shard, LogIndex first, LogIndex last, Visitor visit) = 0;

  virtual LogUsage usage() const = 0;

  /// Whether this log needs `record_end` to tell the loss of its newest commits from a torn write.
  virtual bool records_end() const noexcept { return false; }
  /// From now on, the next open reports `corrupt` if a commit that has returned so far is missing.
  /// **Durable** on return. **Errors** those of `commit`. **Thread** any; blocks on the disk.
  virtual Result<void> record_end() { return {}; }
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
