#pragma once
// Serves the steps of a backup (port/backup_call.hpp) on the leader of the root or of a spread shard.
//
// A backup pauses the moves of messages between shards in all stores, pins each store for copying, and then
// resumes the moves. A message that is missing from the copy of its source shard is therefore in the copy of
// its target shard. If a message is in both copies, the source's copy shows that it is being moved.
//
// The caller completes each step on all stores before it begins the next step. A paused store offers no
// message to another shard, and does not confirm that a message has arrived at another shard. The pin step
// and the resume step each wait for a durable log entry, which proves that this peer is still the leader.

#include <cstdint>
#include <map>
#include <memory>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the strand of the data shard.
class BackupSource {
 public:
  explicit BackupSource(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  /// Handles a `Question::backup` request. The request ends with `in_use` if this peer does not know the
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
    /// The pinned store. Only the executor's helper lane uses the inner pointer and its object.
    std::shared_ptr<Pinned> pinned = std::make_shared<Pinned>();
  };

  Error begin(const port::BackupAsk& ask);
  void pin(const RequestPointer& request, Backup& backup);
  void offload(const RequestPointer& request, const Backup& backup);
  void update_pause();

  ShardRunner& shard_;
  Context& context_;
  /// The running backups, by their tickets.
  std::map<std::uint64_t, Backup> backups_;
};

}  // namespace peerq::node
