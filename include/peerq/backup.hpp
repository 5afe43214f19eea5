#pragma once
// Copies of a data directory: made while its node runs (`Node::backup`), brought back (`restore`), and what a
// directory or a backup holds (`inspect`). What an operator has to know is in docs/operations.md.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/queue_views.hpp"

namespace peerq {

/// How far a long task is.
struct Progress {
  std::uint64_t done_bytes = 0;
  std::uint64_t all_bytes = 0;
};

/// Called many times a second by the thread that runs the task; must return soon.
using ProgressCallback = std::function<void(const Progress&)>;

struct BackupOptions {
  /// Most bytes written per second; 0 = as fast as the disks are.
  std::uint64_t bytes_per_second = 0;
  /// Read the copy back and check every checksum in it, before it counts as a backup.
  bool check = true;
  ProgressCallback progress = {};
  /// Ends the task with `cancelled`; what was copied is removed.
  std::stop_token stop = {};
};

struct RestoreOptions {
  /// Most bytes written per second; 0 = as fast as the disks are.
  std::uint64_t bytes_per_second = 0;
  ProgressCallback progress = {};
  /// Ends the task with `cancelled`; what was copied is removed.
  std::stop_token stop = {};
};

struct BackupSummary {
  /// Size of the files; the disk has less to hold, since what is free in them is left out.
  std::uint64_t bytes = 0;
};

struct RestoreSummary {
  std::uint64_t bytes = 0;
  /// The new directory's own, 32 hex digits.
  std::string cluster_id = {};
};

/// `Node::backup` of a directory that no node of this process has open: a closed one, or one that another
/// process of this machine runs, which goes on. Of that one, what `interval` queues acknowledged within their
/// `sync_interval` may be missing.
/// **Errors** as there; data_dir_locked: a node of this process has it open.
PEERQ_API Result<BackupSummary> backup(const std::string& from, const std::string& to,
                                       const BackupOptions& options = {});

/// Makes a data directory out of a backup. `to` must be empty or not exist; `from` is only read, and can be
/// restored again.
///
/// The new directory is not the old one that went back in time (S58): it has a cluster id of its own, ids of
/// messages skip at least 2^32, ids of new queues begin elsewhere, and receipts given before are
/// `stale_receipt`. Messages that were in flight come back when their leases end. That of a peer opens only
/// after `recover_from_lost_majority`, as a new cluster: where the old one is still there, replace the peer.
/// **Errors** invalid_argument: `to` is not empty; data_dir_unsupported: `from` is no complete backup, or
/// `to` cannot hold a data directory; corrupt: the backup is damaged; storage_full, cancelled, node_failed.
/// `to` is then as it was. **Durable** on return. **Thread** any; blocks on the disks.
PEERQ_API Result<RestoreSummary> restore(const std::string& from, const std::string& to,
                                         const RestoreOptions& options = {});

struct InspectOptions {
  /// Check every page, record and row, not only what is shown.
  bool check = false;
  /// Most damaged places that are described; all are counted.
  std::size_t max_damages = 100;
  ProgressCallback progress = {};
  /// Ends the task with `cancelled`.
  std::stop_token stop = {};
};

/// Something in a file that is not as it was written.
struct DamagedPlace {
  /// Its name inside the directory.
  std::string file = {};
  /// Byte where the damaged page begins.
  std::uint64_t offset = 0;
  std::string what = {};
};

/// One of the parts of a directory that have a log of their own: `catalog`, `data`, `interval`.
struct ShardInspection {
  std::string name = {};
  /// Entries that the log holds; none when the last is before the first.
  std::uint64_t first_index = 0;
  std::uint64_t last_index = 0;
  /// Raft's: of the log's last entry, and the highest that was seen.
  std::uint64_t last_term = 0;
  std::uint64_t term = 0;
  /// The entry up to which the last checkpoint has everything.
  std::uint64_t applied_index = 0;
  /// On disk.
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;

  /// Entries that the next open applies: what queues and counters do not show.
  std::uint64_t entries_after_checkpoint() const noexcept { return last_index - applied_index; }
};

/// A queue as of the last checkpoint.
struct QueueInspection {
  std::string name = {};
  QueueOptions options = {};
  bool paused = false;
  /// None of a memory queue, and of one younger than the checkpoint of its shard. `oldest_age` and the flags
  /// are not set: they take a clock.
  std::optional<QueueStatistics> statistics = {};
};

struct Inspection {
  /// The number in FORMAT, or that of the backup.
  std::uint32_t format = 0;
  bool is_backup = false;
  /// 32 hex digits; empty when it cannot be read.
  std::string cluster_id = {};
  std::uint64_t peer_id = 0;
  std::vector<ShardInspection> shards = {};
  /// By name.
  std::vector<QueueInspection> queues = {};
  /// Sizes of the files.
  std::uint64_t log_bytes = 0;
  std::uint64_t state_bytes = 0;
  /// How many places are damaged, and the first of them.
  std::uint64_t damage_count = 0;
  std::vector<DamagedPlace> damages = {};
};

/// Looks at a data directory or a backup without opening it: it writes nothing, takes no lock, and needs no
/// more than the right to read. Damage is a finding, not an error; what is behind it is shown all the same.
///
/// Beside a running node it shows what the last commits left. With `check` it needs files that nobody writes
/// to while they are read: of a busy node make a backup, and inspect that.
/// **Errors** data_dir_unsupported: there is no data directory; data_dir_locked: a node writes to it all the
/// time; cancelled. **Thread** any; blocks on the disk.
PEERQ_API Result<Inspection> inspect(const std::string& directory, const InspectOptions& options = {});

}  // namespace peerq
