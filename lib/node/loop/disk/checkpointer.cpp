#include "node/loop/disk/checkpointer.hpp"

#include <chrono>
#include <string>
#include <utility>

#include "call/meters.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {
namespace {

using CheckpointState = TableLock::Checkpoint;

/// A checkpoint is due at the latest when the shard's log has grown by this many bytes.
constexpr std::size_t unsaved_log_bytes_max = 64 * 1024 * 1024;
/// For a replicated shard, a checkpoint is also due after this many entries. At startup, libraft needs 40
/// bytes of memory for each log entry, however small the entry is. This limit keeps that memory within the
/// smallest allowed memory budget.
constexpr std::uint64_t unsaved_raft_entries_max = 65'536;
constexpr auto checkpoint_retry = std::chrono::milliseconds(500);
/// A checkpoint that takes this long is logged, but for each shard only once in `slow_checkpoint_pause`.
constexpr auto slow_checkpoint_time = std::chrono::seconds(2);
constexpr auto slow_checkpoint_pause = std::chrono::minutes(1);

}  // namespace

void Checkpointer::refresh_tables() {
  if (!services_.tables.must_refresh(replica_.id)) return;
  replica_.effects.clear();  // a message that the last entry delivered keeps the old read snapshot open
  if (const auto refreshed = services_.context.store->refresh(replica_.id); !refreshed)
    shard_.stop(refreshed.error());
  services_.tables.refreshed(replica_.id);
  shard_.ticker.invalidate();  // the removal of obsolete rows may have waited for a checkpoint
  // The shards share one budget for unsaved changes, and this shard may now have the most. Make `is_due` test
  // again whether it needs a checkpoint.
  replica_.unsaved.has_changed = true;
}

void Checkpointer::poll() {
  const bool was_held = std::exchange(replica_.unsaved.holds_entries, false);
  is_waiting_ = false;
  take_pressure();
  start_due();
  if (was_held && !replica_.unsaved.holds_entries) services_.strand.run_again();
}

void Checkpointer::take_pressure() {
  const std::uint64_t shortages = services_.storage.shortages();
  if (std::exchange(shortages_, shortages) != shortages) replica_.unsaved.is_pressed = true;
}

void Checkpointer::start_due() {
  const Context& context = services_.context;
  if (is_disabled_ || is_writing_ || context.life.abandoned || context.life.has_failed()) return;
  // Tables that a snapshot is about to replace are not worth saving.
  if (replica_.is_stopped() || replica_.raft.installing) return end_postponement();
  if (retry_at_ ? *retry_at_ > context.now && !saves_all_ : !is_due()) return;
  const CheckpointState running = services_.tables.checkpoint;
  is_waiting_ = true;
  if (running == CheckpointState::none) {
    start();
  } else {
    services_.tables.wait(replica_.id);
  }
}

void Checkpointer::start() {
  Unsaved& unsaved = replica_.unsaved;
  TableLock& tables = services_.tables;
  // A checkpoint must never include an entry that is not yet durable in the log.
  const bool is_durable = replica_.durable >= replica_.machine->applied();
  if (!is_durable) services_.writer.hurry();
  // An interval shard applies entries before they are durable, so it must now stop proposing entries until
  // its log has caught up (`holds_entries`). The checkpoint also needs the `TableLock`, which lets one shard
  // at a time write the tables. To keep the stop short, the shard queues for that lock while its log is still
  // catching up. On a full disk it must not queue yet: its log may be waiting for space that only another
  // shard's checkpoint can free, and that other shard needs the lock first.
  if (!is_durable && replica_.persistence == Persistence::interval && !services_.writer.is_retrying())
    tables.wait(replica_.id);
  unsaved.holds_entries = !is_durable || !tables.try_lock(replica_.id);
  if (unsaved.holds_entries) return;
  is_waiting_ = false;
  unsaved.log_bytes = replica_.log.bytes().value();  // unapplied entries belong to the next checkpoint
  unsaved.changes_access = false;
  frozen_at_ = replica_.machine->applied();
  if (replica_.machine->freeze(replica_.durable)) return write();
  tables.unlock(false);
  end_postponement();
}

/// Returns whether a checkpoint is due. If none is due, later calls skip the test until the shard changes,
/// space runs short or the store closes.
bool Checkpointer::is_due() {
  Unsaved& unsaved = replica_.unsaved;
  const port::StateMachine& machine = *replica_.machine;
  const bool is_short = !services_.storage.accepts_sends() || unsaved.is_pressed;
  if (!unsaved.has_changed && !saves_all_ && !is_short) return false;
  // A *small* checkpoint starts after fewer changes than usual, and so occupies the disk only briefly. An
  // interval shard never writes one. Such a shard applies entries before they are durable, so each of its
  // checkpoints must first sync the log. Frequent checkpoints would keep the log writer syncing all the time.
  const bool may_be_small = (unsaved.reclaims || shard_.intake.wants_small_checkpoints()) &&
                            replica_.persistence == Persistence::durable;
  const bool is_long = unsaved.log_bytes >= unsaved_log_bytes_max ||
                       (replica_.group != nullptr &&
                        machine.applied().value >= replica_.saved.index.value + unsaved_raft_entries_max);
  // A change of users or members is saved at once, so that after a crash this peer can check logins without a
  // leader.
  const bool is_wanted = saves_all_ || unsaved.changes_access || (is_short && unsaved.log_bytes > 0) ||
                         is_long || machine.checkpoint_due() ||
                         (may_be_small && machine.small_checkpoint_due());
  if (is_wanted && frozen_at_ != machine.applied()) return true;
  unsaved.has_changed = unsaved.is_pressed = false;
  return false;
}

void Checkpointer::write() {
  services_.tables.checkpoint = CheckpointState::writing;
  is_writing_ = true;
  // An interval shard may have stopped proposing entries in order to start a checkpoint of its own. That
  // checkpoint must now wait for this one, so wake the shard to let it propose entries meanwhile.
  services_.context.life.wake_all();
  services_.strand.offload(
      port::Lane::checkpoint,
      [machine = replica_.machine] { return machine->write_checkpoint(); },  // durable:
      [this, began = services_.context.now](const Result<void>& result) {
        is_writing_ = false;
        note_duration(services_.context.now - began);
        written(result);
        services_.tables.checkpoint = CheckpointState::none;
        services_.tables.unlock(true);
      });
}

void Checkpointer::written(const Result<void>& result) {
  Context& context = services_.context;
  StorageMonitor& storage = services_.storage;
  if (!result) context.observer->event(NodeEvent::checkpoint_failed, replica_.name, 1);
  if (result.error() == errc::storage_full) return postpone();
  if (result.error() == errc::node_failed) return context.fail_node(result.error());
  if (!result) return shard_.stop(result.error());

  auto saved = replica_.machine->finish_checkpoint();
  if (!saved) return shard_.stop(saved.error());
  context.observer->event(NodeEvent::checkpoint_done, replica_.name, 1);
  replica_.saved = {.index = saved->index,
                    .term = saved->term,
                    .configuration_index = saved->configuration_index,
                    .configuration = std::move(saved->configuration)};
  if (sender_ != nullptr) {
    sender_->trim_log();
  } else {
    replica_.trim_log(replica_.saved.index);
  }
  take_pressure();
  if (std::exchange(replica_.unsaved.is_pressed, false) || !storage.accepts_sends()) services_.writer.hurry();
  if (retry_at_) {
    end_postponement();
  } else {
    storage.refresh();
  }
}

void Checkpointer::note_duration(std::chrono::nanoseconds duration) {
  const Context& context = services_.context;
  if (context.meters != nullptr) context.meters->checkpoint_latency.observe(duration);
  if (duration < slow_checkpoint_time || context.now < next_warning_at_) return;
  next_warning_at_ = context.now + slow_checkpoint_pause;
  const auto ms = std::chrono::duration_cast<Milliseconds>(duration).count();
  context.observer->log(LogLevel::warning,
                        "a checkpoint of shard " + replica_.name + " took " + std::to_string(ms) +
                            " ms, and calls may have waited for it; check the load on the disk");
}

void Checkpointer::postpone() {
  if (!retry_at_) ++services_.tables.postponed;
  retry_at_ = services_.context.now + checkpoint_retry;
  services_.storage.refresh();
  if (services_.context.life.is_closing()) disable();
  if (PEERQ_PLANTED(growth_not_budgeted)) return disable();
  if (!replica_.is_stopped()) replica_.machine->thaw();
}

void Checkpointer::end_postponement() {
  if (!std::exchange(retry_at_, std::nullopt)) return;
  --services_.tables.postponed;
  services_.storage.refresh();
}

}  // namespace peerq::node
