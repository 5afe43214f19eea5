#pragma once
// Runs one shard, with its strand and all components that run on that strand. Each step takes the requests
// and tasks that have arrived, polls the components in a fixed order, arms the timer and publishes the
// shard's status. The loop also passes events between components that do not know each other.
//
// Most components have nothing to do in most steps, so each poll begins with an inline test of the
// component's own state. The loop keeps no separate record of pending work, because such a record could miss
// a change.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "node/loop/admission/dispatcher.hpp"
#include "node/loop/disk/backup_source.hpp"
#include "node/loop/disk/checkpointer.hpp"
#include "node/loop/disk/end_recorder.hpp"
#include "node/loop/disk/shrinker.hpp"
#include "node/loop/heap_trimmer.hpp"
#include "node/loop/shared_parts.hpp"
#include "node/shard/message_mover.hpp"

namespace peerq::node {

/// The components of a shard. Each refers only to the components that are declared above it.
/// **Thread** `strand`.
struct ShardComponents {
  ShardComponents(ShardId id, ShardParts&& parts, SharedParts& shared, Stepper& stepper,
                  const std::vector<ShardRunner*>& runners, PeerOutbox* outbox, const ReopenShard& reopen);

  Context context;
  Strand strand;
  /// `guard` and `catalog` are null except for the catalog shard.
  const std::unique_ptr<ChangeGuard> guard;
  ShardRunner runner;
  /// Null if the shard is not replicated.
  const std::unique_ptr<RaftDriver> raft;
  const std::unique_ptr<CatalogServices> catalog;
  /// Null except for a spread shard.
  const std::unique_ptr<SpreadServices> spread;
  MessageMover mover;
  Checkpointer checkpointer;
  EndRecorder end_recorder;
  /// `shrinker` and `backups` are null except for the data shard.
  const std::unique_ptr<Shrinker> shrinker;
  const std::unique_ptr<BackupSource> backups;
  /// Null except for the memory shard of a node that trims the heap.
  const std::unique_ptr<HeapTrimmer> trimmer;
  SendSequencer sequencer;
  Handover handover;
  SessionKeeper sessions;
  /// Null unless `copies_sessions` returns true for the shard.
  const std::unique_ptr<SessionCopier> copier;
  Admission admission;
  Dispatcher dispatcher;
};

/// The hooks by which the loop calls optional components, which only some shards have. Each phase of the loop
/// has a list of hooks. A list holds only the hooks of this shard's components, in the order in which they
/// run.
///
/// Some events concern only a single optional component. For those the loop uses no hook: it calls the
/// component directly if it exists, which is cheaper.
struct ShardHooks {
  using Calls = std::vector<void (*)(ShardComponents&)>;

  explicit ShardHooks(const ShardComponents& parts);

  /// Publishes the stored state, after recovery or after a snapshot is installed. Never null.
  void (*load_state)(ShardComponents&, port::Freshness) = nullptr;
  /// These hooks run after recovery, once the state is loaded.
  Calls open;
  /// These hooks run after all shards of the store have opened, and after the `resume` hooks.
  Calls start;
  /// These hooks run when the shard starts, and whenever this peer becomes the active leader.
  Calls resume;
  /// `became_leader` runs after the `resume` hooks when this peer has become the active leader.
  /// `stepped_down` runs when this peer is no longer the active leader.
  Calls became_leader;
  Calls stepped_down;
  /// These hooks run after a snapshot is installed, once its state is loaded.
  Calls snapshot_installed;
  /// `members_changed` runs after an entry has changed the members of the Raft group. `session_ended` runs
  /// for each session that an entry has ended.
  Calls members_changed;
  std::vector<void (*)(ShardComponents&, SessionId)> session_ended;
  /// Each hook ends its component's requests whose deadline has passed, and returns how many requests it
  /// examined. If the total is large, the loop delays the next search for expired requests.
  std::vector<std::size_t (*)(ShardComponents&)> expire;
  /// These hooks run in each step, before and after the loop proposes and applies entries.
  Calls before_entries;
  Calls after_entries;
  /// Each hook returns the time at which its components need the next step.
  std::vector<SteadyTime (*)(const ShardComponents&)> deadlines;
  /// These hooks run while the node closes. They end the waiting requests, or hand them back to the
  /// dispatcher.
  Calls end_waiting;
  /// These hooks run after the last step, and end the remaining requests.
  Calls shut_down;
  /// These hooks drop everything that refers to the store.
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

  /// Publishes the shard's first status. Call it after recovery.
  void open();
  /// Continues the work that an earlier run of the node left unfinished. Call it after all shards of the
  /// store have opened.
  void start();
  /// Ends every request and releases the store. The executor must have stopped, so that no task is running.
  void shut_down();
  /// Releases the store after an exception, without touching any request. No step may follow.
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
  /// When `CatalogView::users_version` changes, the loop checks the rights of the waiting receives again.
  /// These two fields hold the version and the users of the last such check.
  std::uint64_t users_version_ = 0;
  std::shared_ptr<const port::Permissions> checked_users_ = std::make_shared<port::Permissions>();
  /// The number of commands that the current step has applied while this peer was not the active leader.
  std::size_t replayed_commands_ = 0;
  /// The Raft terms that the catalog and the data shard had when this peer last became the active leader of
  /// both. They ensure that `resume` runs only once for each leadership. In a spread shard, both elements
  /// hold the shard's own term.
  std::pair<Term, Term> resumed_in_;
  /// If the node closes before this time, it first sends the scheduled messages that are due (S118).
  SteadyTime catches_up_until_;
};

}  // namespace peerq::node
