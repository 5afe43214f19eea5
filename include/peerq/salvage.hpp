#pragma once
// Saving what is intact in a corrupt data directory. See docs/manual/node/recovery.md.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "peerq/backup.hpp"

namespace peerq {

struct SalvageOptions {
  /// Receives the progress; may be empty.
  ProgressCallback progress = {};
  /// Ends the task with `cancelled` and removes the partial copy.
  std::stop_token stop = {};
  /// Restarts the time-to-live of the messages for which it has ended. Otherwise they expire at once, and are
  /// listed as a loss. Retention restarts in either case.
  bool keep_expired = false;
};

/// Something that was not saved, or was saved only in part.
struct SalvageLoss {
  /// Empty if it is unknown, as for a lost commit.
  std::string queue = {};
  /// The id in the original directory, if the loss concerns one known message.
  std::optional<MessageId> message = {};
  std::string what = {};
};

struct SalvagedQueue {
  std::string name = {};
  std::uint64_t messages = 0;
};

struct SalvageSummary {
  /// The queues of the new directory, sorted by name.
  std::vector<SalvagedQueue> queues = {};
  /// Empty if nothing was damaged or has expired.
  std::vector<SalvageLoss> losses = {};
};

/// Creates the data directory of a single node from what is intact in `from`, a closed data directory or a
/// backup: queues, messages, schedules, topics and users. `from` is only read. `to` must be empty or missing.
///
/// As with an export, messages keep their order, parking, send time, receive count, failure history and
/// source. They get new ids, their retention restarts, and those in flight become ready. A unique job keeps
/// its deduplication id, unless it was sent after a lost commit. A queue that had several partitions on a
/// single shard becomes an unspread queue.
///
/// Corruption is reported in the result, not as an error. It can make deleted data appear again:
/// - A corrupt or missing commit is listed by its number. The messages of later commits are saved, but later
///   deletes are ignored.
/// - If an index or meta page is corrupt, the file is scanned for the pages that it led to. If the list of
///   free pages is lost too, deleted messages, queues and users may return, and the result says so.
/// - After other corruption in `state/`, every intact body is saved, and the deletes since the last
///   checkpoint are ignored.
///
/// Never salvage with an older release than the one that wrote the directory: it can take intact data for
/// corrupt.
/// **Errors** invalid_argument: `to` is not empty, or is inside `from`; data_dir_locked: `from` is in use;
/// data_dir_unsupported: `from` is not a data directory or cannot be opened; version_mismatch, storage_full,
/// cancelled, node_failed. After an error `to` is unchanged.
/// **Durable** on return. **Thread** any; blocks on disk I/O.
PEERQ_API Result<SalvageSummary> salvage(const std::string& from, const std::string& to,
                                         const SalvageOptions& options = {});

}  // namespace peerq

#include "peerq/base/header_end.ipp"
