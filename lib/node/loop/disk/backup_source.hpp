#pragma once
// Serves the steps of a backup (port/backup_call.hpp) on the leader of the main store or of a spread shard.
//
// A backup must not miss a message that is moving between two shards. It therefore has three steps: it pauses
// all such moves, *pins* each store (fixes the state that will be copied), and resumes the moves. The caller
// completes each step on all stores before it begins the next. A moving message is thus in the backup of its
// source shard, of its target shard, or of both. If it is in both, the source's backup shows that it is being
// moved.
//
// A paused store sends no message to another shard. Nor does it record that a message which it sent earlier
// has reached its target. Only the leader knows of the pause, so a new leader would go on moving messages.
// The pin step and the resume step therefore each wait for a durable log entry, which proves that this peer
// is still the leader.

#include <cstdint>
#include <map>
#include <memory>

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the strand of the data shard.
class BackupSource {
 public:
  explicit BackupSource(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  /// Handles a `RunBackupStep` query. The request ends with `in_use` if this peer does not know the
  /// backup that it names.
  void admit(const RequestPointer& request);
  /// Drops each backup whose caller has gone silent. Drops all backups once this peer is no longer the
  /// leader.
  void poll();
  void reset();
  SteadyTime next_deadline() const;

 private:
  using Pinned = std::unique_ptr<port::PinnedStore>;

  struct Backup {
    SteadyTime paused_at;
    bool is_paused = true;
    SteadyTime expires_at = {};
    /// This peer's log must be durable up to this index before the store is pinned. It is 0 until the index
    /// is known.
    LogIndex pinned_through = {};
    /// The pinned store. The strand only copies the `shared_ptr`. The `Pinned` inside it is used only on the
    /// executor's helper lane.
    std::shared_ptr<Pinned> pinned = std::make_shared<Pinned>();
  };

  Error begin(const port::BackupAsk& ask);
  void pin(const RequestPointer& request, Backup& backup);
  void offload(const RequestPointer& request, const Backup& backup);
  void update_pause();

  ShardRunner& shard_;
  Context& context_;
  /// The running backups. The key is `BackupAsk::ticket`, a random id that the caller chose for its backup.
  std::map<std::uint64_t, Backup> backups_;
};

}  // namespace peerq::node
