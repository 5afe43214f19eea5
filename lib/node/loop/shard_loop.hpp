#pragma once
// One shard with its strand and all components that run on it. A step takes what has arrived, polls the
// components in a fixed order, publishes the shard's status and arms the timer. This is the only place that
// carries an effect from one component to another that does not know it.
//
// Most components have nothing to do in most steps. Their polls begin with an inline test of their own state,
// so there is no separate record of pending work that could miss a change.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "loop/admission/dispatcher.hpp"
#include "loop/disk/backup_source.hpp"
#include "loop/disk/checkpointer.hpp"
#include "loop/disk/end_recorder.hpp"
#include "loop/disk/shrinker.hpp"
#include "loop/shared_parts.hpp"
#include "shard/message_mover.hpp"

namespace peerq::node {

/// The components of a shard. Each refers only to those above it. **Thread** `strand`.
struct ShardComponents {
  ShardComponents(ShardId id, ShardParts&& parts, SharedParts& shared, Stepper& stepper,
                  const std::vector<ShardRunner*>& runners, PeerOutbox* outbox, const ReopenShard& reopen);

  Context context;
  Strand strand;
  /// This and `catalog` are null for a shard of queues.
  const std::unique_ptr<ChangeGuard> guard;
  ShardRunner runner;
  /// Null if no other peer has the shard.
  const std::unique_ptr<RaftDriver> raft;
  const std::unique_ptr<CatalogServices> catalog;
  /// Null in a root.
  const std::unique_ptr<SpreadServices> spread;
  MessageMover mover;
  Checkpointer checkpointer;
  EndRecorder end_recorder;
  /// These two are null except for the data shard.
  const std::unique_ptr<Shrinker> shrinker;
  const std::unique_ptr<BackupSource> backups;
  SendSequencer sequencer;
  Handover handover;
  SessionKeeper sessions;
  /// Null unless `copies_sessions` holds for the shard.
  const std::unique_ptr<SessionCopier> copier;
  Admission admission;
  Dispatcher dispatcher;
};

/// What the components that only some shards have do in each phase of the loop. A list holds only the calls
/// of the components that this shard has, in the order in which they run.
///
/// Calls that a step or an entry makes to one component only test its pointer instead, which is cheaper.
struct ShardHooks {
  using Calls = std::vector<void (*)(ShardComponents&)>;

  explicit ShardHooks(const ShardComponents& parts);

  /// Publishes the stored state, after recovery or a snapshot. Never null.
  void (*load_state)(ShardComponents&, port::Freshness) = nullptr;
  /// After recovery, once the state is loaded.
  Calls open;
  /// After all shards were opened, and after `resume`.
  Calls start;
  /// At the start, and when this peer becomes the active leader.
  Calls resume;
  /// When this peer has become the active leader, after `resume`, and when it no longer is.
  Calls became_leader;
  Calls stepped_down;
  /// After a snapshot, once the state is loaded.
  Calls snapshot_installed;
  /// After an entry that changed the members of the Raft group, or that ended a session.
  Calls members_changed;
  std::vector<void (*)(ShardComponents&, SessionId)> session_ended;
  /// Each ends its late requests, and returns how many requests count towards a pause of that search.
  std::vector<std::size_t (*)(ShardComponents&)> expire;
  /// In each step, before and after entries are proposed and applied.
  Calls before_entries;
  Calls after_entries;
  /// Each returns when its components need the next step.
  std::vector<SteadyTime (*)(const ShardComponents&)> deadlines;
  /// While the node closes: ends or hands back the requests that wait.
  Calls end_waiting;
  /// After the last step: ends the requests that are left.
  Calls shut_down;
  /// Drops everything that refers to the store.
  Calls release_store;
};

/// **Thread** the shard's strand.
class ShardLoop final : Stepper {
 public:
  /// See `ShardRunner` for `runners`.
  ShardLoop(ShardId id, ShardParts&& shard_parts, SharedParts& shared,
            const std::vector<ShardRunner*>& runners, PeerOutbox* outbox, const ReopenShard& reopen)
      : parts(id, std::move(shard_parts), shared, *this, runners, outbox, reopen),
        forwards_(shared.forwards) {}

  /// After recovery: publishes the shard's first status.
  void open();
  /// After all shards were opened: continues what was begun before this run.
  void start();
  /// Ends every request and releases the store. The executor has stopped, so no task is running.
  void shut_down();
  /// After an exception: releases the store, and touches no request. No step may follow.
  void discard();

  ShardComponents parts;

 private:
  void step(Round& round) override;
  void run_step(Round& round);
  void run_scans();
  void run_hooks(const ShardHooks::Calls& calls) {
    for (const auto call : calls) call(parts);
  }
  void pass_on_finished(Round& round);
  void see_others();
  void take_written();
  void take_mail(Mailbox::Taken mail);
  void expire();
  void snapshot_installed();
  void poll_clock();
  void make_progress();
  bool apply();
  void entry_applied(port::EntryType type);
  void update_role();
  void resume();
  void end_waiting();
  bool catches_up() const;
  void catch_up_at_close();
  void arm_timer();
  void release_store();

  Context& context_ = parts.context;
  ShardRunner& runner_ = parts.runner;
  Replica& replica_ = parts.runner.replica;
  ForwardQueue& forwards_;
  const ShardHooks hooks_{parts};
  /// The `CatalogView::users_version` and the users against which the waiting receives were checked.
  std::uint64_t users_version_ = 0;
  std::shared_ptr<const port::Permissions> checked_users_ = std::make_shared<port::Permissions>();
  /// The commands that this step has applied without serving the shard.
  std::size_t replayed_commands_ = 0;
  /// The terms of the catalog and the data shard in which this peer last became the active leader.
  std::pair<Term, Term> resumed_in_;
  /// A close before this time waits for the schedules that are behind (S118).
  SteadyTime catches_up_until_;
};

}  // namespace peerq::node
