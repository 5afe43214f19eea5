#pragma once
// Serves the steps of backups (port/backup_call.hpp) at the leader of a root or a spread shard.
//
// A backup pauses the moves of all stores, pins each, and then resumes them. So a message that the copy of
// its source no longer has is in the copy of its target, and one that is in both is known to be on its way.
//
// Each step is taken for all stores before the next. A paused store offers no message to another shard, and
// confirms none that has arrived there. The pin and the resume each follow a durable log entry, which proves
// the leadership.

#include <cstdint>
#include <map>
#include <memory>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the strand of the data shard.
class BackupSource {
 public:
  explicit BackupSource(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  /// Takes a `Question::backup`. It ends with `in_use` if this peer does not have that backup.
  void admit(const RequestPointer& request);
  /// Drops the backups whose caller has gone silent, and all once this peer no longer leads.
  void poll();
  void reset();
  SteadyTime next_deadline() const;

 private:
  using Pinned = std::unique_ptr<port::PinnedStore>;

  struct Backup {
    SteadyTime paused_at;
    bool is_paused = true;
    SteadyTime expires_at = {};
    /// The log must be durable here up to this entry before it is pinned; 0 = not known yet.
    LogIndex pinned_through = {};
    /// Only the helper lane uses what it points to.
    std::shared_ptr<Pinned> pinned = std::make_shared<Pinned>();
  };

  Error begin(const port::BackupAsk& ask);
  void pin(const RequestPointer& request, Backup& backup);
  void offload(const RequestPointer& request, const Backup& backup);
  void update_pause();

  ShardRunner& shard_;
  Context& context_;
  /// By ticket.
  std::map<std::uint64_t, Backup> backups_;
};

}  // namespace peerq::node
