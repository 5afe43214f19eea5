#include "node/disk/checkpointer.hpp"

#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

/// A shard is saved at the latest when its log has grown by this much.
constexpr std::size_t unsaved_log_bytes_max = 64 * 1024 * 1024;
constexpr auto checkpoint_retry = std::chrono::milliseconds(500);

/// Tables that a snapshot is about to replace are not worth saving.
bool can_be_saved(const Replica& replica) {
  return replica.persistence != Persistence::memory && !replica.is_stopped() && !replica.raft.installing;
}

}  // namespace

void Checkpointer::poll() {
  TableWrites& tables = services_.storage.tables;
  const bool held_a_shard = std::exchange(tables.awaits_log, std::nullopt).has_value();
  take_pressure();
  start_due();
  if (held_a_shard && !tables.awaits_log) services_.strand.run_again();
}

void Checkpointer::take_pressure() {
  if (!services_.storage.take_pressure()) return;
  for (ShardRunner& shard : shards_) shard.replica.unsaved.is_pressed = true;
}

void Checkpointer::start_due() {
  TableWrites& tables = services_.storage.tables;
  if (services_.context.abandoned || services_.context.has_failed()) return tables.stop_waiting();
  if (is_disabled_) return;
  if (tables.retry_at <= services_.context.now) {
    tables.retry_at = SteadyTime::never();
    return write(shards_[*tables.checkpoint]);
  }
  if (tables.checkpoint) return;
  for (ShardRunner& shard : shards_) {
    if (can_be_saved(shard.replica) && is_due(shard.replica) && start(shard)) return;
  }
  // Lets a peer that crashes check logins without a leader. It comes last, so it cannot starve other shards.
  ShardRunner& catalog = shards_[catalog_shard];
  if (catalog.replica.unsaved.changes_access && can_be_saved(catalog.replica)) start(catalog);
}

/// If the shard is not due, it is not examined again until it changes.
bool Checkpointer::is_due(Replica& replica) const {
  Unsaved& unsaved = replica.unsaved;
  const bool is_short = !services_.storage.accepts_sends() || unsaved.is_pressed;
  if (!unsaved.has_changed && !saves_all_ && !is_short) return false;
  // An interval shard is ahead of its log, so small checkpoints would make the writer sync without a pause.
  const bool may_be_small = unsaved.reclaims && replica.persistence == Persistence::durable;
  if (replica.machine->checkpoint_due() || (may_be_small && replica.machine->small_checkpoint_due()))
    return true;
  if (saves_all_ || unsaved.log_bytes >= unsaved_log_bytes_max || (is_short && unsaved.log_bytes > 0))
    return true;
  unsaved.has_changed = unsaved.is_pressed = false;
  return false;
}

bool Checkpointer::start(ShardRunner& shard) {
  Replica& replica = shard.replica;
  if (replica.durable < replica.machine->applied()) {
    // A checkpoint never holds more than the durable log.
    services_.storage.tables.awaits_log = replica.id;
    services_.writer.hurry();
    return false;
  }
  replica.unsaved.log_bytes = replica.log.bytes();  // these belong to the next checkpoint
  replica.unsaved.changes_access = false;
  if (!replica.machine->freeze(replica.durable)) return false;
  services_.storage.tables.checkpoint = replica.id;
  write(shard);
  return true;
}

void Checkpointer::write(ShardRunner& shard) {
  services_.strand.offload(
      port::Lane::checkpoint,
      [machine = shard.replica.machine] { return machine->write_checkpoint(); },  // durable:
      [this, &shard](const Result<void>& result) { written(shard, result); });
}

void Checkpointer::written(ShardRunner& shard, const Result<void>& result) {
  Context& context = services_.context;
  StorageMonitor& storage = services_.storage;
  Replica& replica = shard.replica;
  for (ShardRunner& each : shards_) each.ticker.invalidate();  // reclaiming may have waited for this
  if (!result) context.observer->event(NodeEvent::checkpoint_failed, replica.name, 1);
  if (result.error() == errc::storage_full && !context.is_closing()) {
    storage.tables.retry_at = context.now + checkpoint_retry;  // the delta stays frozen
    return storage.note_full();
  }
  storage.tables.checkpoint.reset();
  if (result.error() == errc::storage_full) return disable();
  if (result.error() == errc::node_failed) return shards_.fail_node("state", result.error());
  if (!result) return shard.stop(result.error());

  auto saved = replica.machine->finish_checkpoint();
  if (!saved) return shard.stop(saved.error());
  context.observer->event(NodeEvent::checkpoint_done, replica.name, 1);
  replica.saved = {.index = saved->index,
                   .term = saved->term,
                   .configuration_index = saved->configuration_index,
                   .configuration = std::move(saved->configuration)};
  sender_.trim_log(replica);
  take_pressure();
  if (std::exchange(replica.unsaved.is_pressed, false) || saves_all_ || !storage.accepts_sends())
    services_.writer.hurry();
  storage.refresh();
}

}  // namespace peerq::node
