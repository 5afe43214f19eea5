#include "node/loop/shutdown.hpp"

#include <algorithm>
#include <utility>

#include "call/retries.hpp"

namespace peerq::node {

Result<void> Shutdown::result() const {
  if (life_.has_failed()) return life_.failure;
  if (leaves_call_undecided_) return errc::timeout;
  if (!has_given_up_) return {};
  return Error(errc::storage_full,
               "the node is closed, but its last writes found no space on the disk. No acknowledged message "
               "of a sync queue is lost; free space before the next start");
}

void Shutdown::step(Round& round) {
  if (!shared_.strands.holds_all()) return;
  if (has_released_store()) return shared_.strands.step_all(round);
  if (life_.executor_stopped) return release_store(round);
  life_.abandoned = life_.abandoned || wants_abandon_.load(std::memory_order_relaxed);
  if (!life_.abandoned && shared_.writer.is_hopeless()) life_.abandoned = has_given_up_ = true;
  if (life_.abandoned) shared_.writer.halt();
  shared_.strands.step_all(round);
  // If a shard was woken during this step, it may have more work, so the store is not quiet yet. The closing
  // strand then gets another step.
  if (!life_.closed.load(std::memory_order_relaxed)) advance(round.empty() && !life_.wants_steps);
}

void Shutdown::release_store(Round& round) {
  shared_.writer.halt();
  for (const auto& loop : loops_) loop->shut_down();
  shared_.strands.step_all(round);  // empties the mailboxes, whose tasks can own parts of the store
  life_.closed.store(true, std::memory_order_release);
  shared_.resources.store.reset();
  has_released_store_.store(true, std::memory_order_release);
}

void Shutdown::advance(bool is_quiet) {
  const bool writes = !life_.abandoned && !life_.has_failed();
  if (writes && !resign()) return;
  if (!writes || !defers_trims()) shared_.writer.hurry();
  const auto has_offloaded = [](const auto& loop) { return loop->parts.strand.has_offloaded(); };
  if (!is_quiet || std::ranges::any_of(loops_, has_offloaded)) return;
  if (writes && (!is_drained() || !save_and_mark())) return;
  shared_.writer.halt();
  if (!shared_.writer.idle()) return;
  leaves_call_undecided_ = writes && has_uncommitted_call();
  life_.closed.store(true, std::memory_order_release);
  if (!first().context.is_spread()) shared_.resources.observer->event(NodeEvent::closed, "", 1);
  shared_.strands.scheduler.note_progress(shared_.strands);
}

/// Once no entries are in flight, transfers the leadership to another peer, to avoid an election. It is
/// called in each step and never blocks. Returns whether this work was already finished before the call.
bool Shutdown::resign() {
  if (life_.has_left) return true;
  // The catalog and the data shard must have the same leader. Wait until both are idle, so that both are
  // transferred at once and go to the same peer.
  const auto led = first().runner.view.led_together();
  for (const ShardId id : led) {
    if (shard(id).runner.replica.is_raft_leader() && !shard(id).runner.idle()) return false;
  }
  first().runner.view.refresh();
  bool awaits_successor = false;
  for (const ShardId id : led) {
    Replica& replica = shard(id).runner.replica;
    if (!replica.is_raft_leader()) continue;
    LeaderPlacement& leadership = first().spread != nullptr ? first().spread->manager->leadership()
                                                            : first().catalog->cluster.leadership();
    const PeerId target = leadership.find_target(LeaderPlacement::Candidates::any);
    if (replica.transfer_leadership(target)) strand_.run_again();
    awaits_successor = awaits_successor || !replica.group->takes_entries();
  }
  const SteadyTime now = first().context.now;
  if (awaits_successor) resign_by_ = std::min(resign_by_, now + first().context.election_timeout);
  life_.has_left = !awaits_successor || now >= resign_by_;
  if (life_.has_left) strand_.run_again();
  return false;
}

/// Each of the last checkpoints is followed by a trim of the log. Returns whether these trims should wait, so
/// that they share one disk write with the close mark (see `save_and_mark`). They do not wait if the log
/// writer has records to write, because those may need the space that the trims free.
bool Shutdown::defers_trims() const { return is_saving_ && !is_marked_ && shared_.writer.room_needed() == 0; }

/// Returns whether the shards have no writes, checkpoints or entries left to finish. The entries of
/// replicated shards do not count: this peer has stopped taking part in their Raft groups, so those entries
/// may stay uncommitted for a long time.
bool Shutdown::is_drained() const {
  return std::ranges::all_of(loops_,
                             [this](const auto& loop) {
                               const ShardRunner& runner = loop->parts.runner;
                               const Replica& replica = runner.replica;
                               return (defers_trims() || !shared_.writer.has_writes_of(replica.id)) &&
                                      !loop->parts.checkpointer.is_waiting() &&
                                      (replica.group != nullptr || replica.is_stopped() || runner.idle());
                             }) &&
         shared_.tables.checkpoint == TableLock::Checkpoint::none;
}

bool Shutdown::has_uncommitted_call() const {
  bool found = false;
  for (const auto& loop : loops_) {
    loop->parts.runner.replica.log.visit_open(
        [&found](const RequestPointer& request) { found = found || is_owed_at_close(*request); });
  }
  return found;
}

/// Writes the last checkpoints, and then the *close mark*: an entry of the type `barrier` at the end of the
/// interval shard's log, which says that this log is complete. The mark comes last so that no trim removes
/// it.
///
/// The work takes three calls, and `is_drained` must be true before each. The first call begins the
/// checkpoints, the second proposes the mark, and the third returns true.
bool Shutdown::save_and_mark() {
  if (is_marked_) return true;
  strand_.run_again();
  if (!std::exchange(is_saving_, true)) {
    for (const auto& loop : loops_) loop->parts.checkpointer.save_all();
    return false;
  }
  for (const auto& loop : loops_) loop->parts.checkpointer.disable();
  is_marked_ = true;
  if (first().context.is_spread()) return false;
  ShardRunner& interval = shard(interval_shard).runner;
  if (interval.replica.is_stopped()) return false;
  const auto highest = [this](ShardId id) {
    const Replica& replica = shard(id).runner.replica;
    return replica.raft.horizon.highest(replica.committed);
  };
  InFlightEntry mark{.index = {}, .term = {}, .type = port::EntryType::barrier};
  if (interval.services.context.is_clustered())
    mark.bytes = CloseMark{highest(catalog_shard), highest(data_shard)}.encode();
  interval.replica.propose(std::move(mark));
  return false;
}

}  // namespace peerq::node
