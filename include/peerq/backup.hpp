#pragma once
// Backing up, restoring and inspecting data directories. See also `Node::backup` and
// docs/manual/node/backup.md.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/queue_views.hpp"
#include "peerq/topic.hpp"

namespace peerq {

/// The progress of a long task.
struct Progress {
  std::uint64_t done_bytes = 0;
  std::uint64_t all_bytes = 0;
};

/// Called many times a second on the thread that runs the task; it must return quickly.
using ProgressCallback = std::function<void(const Progress&)>;

struct BackupOptions {
  /// Limit on the bytes written per second; 0 means no limit.
  std::uint64_t bytes_per_second = 0;
  /// Reads the copy back and verifies every checksum before the backup counts as complete.
  bool check = true;
  /// Receives the progress; may be empty.
  ProgressCallback progress = {};
  /// Ends the task with `cancelled` and removes the partial copy.
  std::stop_token stop = {};
};

struct RestoreOptions {
  /// Limit on the bytes written per second; 0 means no limit.
  std::uint64_t bytes_per_second = 0;
  /// Receives the progress; may be empty.
  ProgressCallback progress = {};
  /// Ends the task with `cancelled` and removes the partial copy.
  std::stop_token stop = {};
  /// Receives a warning, on the calling thread, for each queue with messages whose retention or time-to-live
  /// has ended. They expire when the new directory is opened; `salvage` can keep them. It may be empty.
  std::function<void(const std::string&)> on_warning = {};
};

struct BackupSummary {
  /// Size of the files. They use less disk space than this, because their free pages are not written.
  std::uint64_t bytes = 0;
  /// Says which stored messages the backup lacks, such as those of `interval` queues on other peers. It is
  /// empty if the backup is complete.
  std::string omissions = {};
};

struct RestoreSummary {
  std::uint64_t bytes = 0;
  /// The new directory's cluster id, 32 hex digits.
  std::string cluster_id = {};
};

/// Like `Node::backup`, for a directory that is closed or is open in another process on this machine. That
/// process keeps running, and the backup may lack what its `interval` queues acknowledged within their last
/// `sync_interval`. With spread shards the directory must be closed, and have a replica of each. A peer's
/// replicas lag by different amounts, so a dead letter that was moving between two shards may be in neither
/// queue of the backup.
/// **Errors** as `Node::backup`; data_dir_locked: a node in this process has the directory open, or it has
/// spread shards and is in use; not_supported: it lacks shards, which the detail lists with their queues.
PEERQ_API Result<BackupSummary> backup(const std::string& from, const std::string& to,
                                       const BackupOptions& options = {});

/// Creates a data directory from a backup. `to` must be empty or missing. `from` is only read, and can be
/// restored again. The directory holds all spread shards.
///
/// The new directory has its own identity (S58): it gets a new cluster id, message ids skip at least 2^32,
/// new queues get ids from another range, and older receipts get `stale_receipt`. Messages that were in
/// flight return when their leases end. A restored peer opens only after `recover_from_lost_majority`, as a
/// new cluster; if the old cluster still exists, replace the peer instead.
/// **Errors** invalid_argument: `to` is not empty; data_dir_unsupported: `from` is not a complete backup, or
/// `to` cannot hold a data directory; corrupt: the backup is corrupt; storage_full, cancelled, node_failed.
/// After an error `to` is unchanged. **Durable** on return. **Thread** any; blocks on disk I/O.
PEERQ_API Result<RestoreSummary> restore(const std::string& from, const std::string& to,
                                         const RestoreOptions& options = {});

struct InspectOptions {
  /// Verifies every page, record and row, not only those needed for the result.
  bool check = false;
  /// How many corrupt places to describe. All of them are counted.
  std::size_t max_damages = 100;
  /// Receives the progress; may be empty.
  ProgressCallback progress = {};
  /// Ends the task with `cancelled`.
  std::stop_token stop = {};
};

/// A corrupt place in a file.
struct DamagedPlace {
  /// The path within the directory of the file, or of a replica that is unusable as a whole.
  std::string file = {};
  /// Byte offset of the corrupt page.
  std::uint64_t offset = 0;
  std::string what = {};
  /// Set if only the body of this message is corrupt. `queue` holds it as of the last checkpoint, and is
  /// empty if that is unknown.
  std::optional<MessageId> message = {};
  std::string queue = {};
};

/// One shard of a directory: `catalog`, `data`, `interval`, or `data-<id>` for a replica of a spread shard.
struct ShardInspection {
  std::string name = {};
  /// The range of entries in the log. The log is empty if `last_index` is less than `first_index`.
  std::uint64_t first_index = 0;
  std::uint64_t last_index = 0;
  /// The Raft term of the last entry, and the highest term seen.
  std::uint64_t last_term = 0;
  std::uint64_t term = 0;
  /// The last entry that the latest checkpoint includes.
  std::uint64_t applied_index = 0;
  /// Sizes on disk.
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;

  /// Returns how many entries the next open will replay. The queues and counters shown do not include them.
  std::uint64_t entries_after_checkpoint() const noexcept { return last_index - applied_index; }
};

/// A queue as of the last checkpoint.
struct QueueInspection {
  std::string name = {};
  QueueOptions options = {};
  bool paused = false;
  /// Empty for a `memory` queue, and for a queue created after its shard's checkpoint. `oldest_age` and the
  /// flags are not set, because they need a clock.
  std::optional<QueueStatistics> statistics = {};
  /// The number of shards that store the queue, and of those that `statistics` covers. A peer may have
  /// replicas of only some of a spread queue's shards.
  std::uint32_t parts = 1;
  std::uint32_t parts_counted = 0;
};

struct Inspection {
  /// The format version of the directory (its FORMAT file) or of the backup.
  std::uint32_t format = 0;
  bool is_backup = false;
  /// 32 hex digits; empty if it cannot be read.
  std::string cluster_id = {};
  std::uint64_t peer_id = 0;
  std::vector<ShardInspection> shards = {};
  /// Sorted by name.
  std::vector<QueueInspection> queues = {};
  /// Sorted by name. `created` is not set, and a subscription has only `queue` and `subjects`.
  std::vector<TopicDescription> topics = {};
  /// Sizes of the files, including those of replicas.
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// The number of corrupt places, and descriptions of the first `max_damages`.
  std::uint64_t damage_count = 0;
  std::vector<DamagedPlace> damages = {};
};

/// Reads a data directory or a backup without opening it as a node. It writes nothing, takes no lock and
/// needs only read permission. Corruption is reported in the result, not as an error, and the inspection
/// continues past it. It covers the replicas of spread shards. A missing replica is noticed only if the
/// catalog has no entries after its checkpoint, as after `close`.
///
/// For a running node it shows the latest committed state. `check` needs files that do not change while they
/// are read, so for a busy node make a backup and inspect that.
/// **Errors** data_dir_unsupported: not a data directory; data_dir_locked: a node keeps writing to it;
/// cancelled. **Thread** any; blocks on disk I/O.
PEERQ_API Result<Inspection> inspect(const std::string& directory, const InspectOptions& options = {});

/// Whether `Node::open` would find a data directory at the path, and not create one. It is also true if the
/// path cannot be read, so that the open reports why. **Thread** any; blocks on disk I/O.
PEERQ_API bool has_data_directory(const std::string& path);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
