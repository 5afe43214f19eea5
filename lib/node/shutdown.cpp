#include "node/shutdown.hpp"

#include <algorithm>

namespace peerq::node {

Result<void> Shutdown::result() const {
  if (services_.context.has_failed()) return services_.context.failure;
  if (!has_given_up_) return {};
  return Error(errc::storage_full,
               "the node is closed, but its last writes found no space on the disk. No acknowledged message "
               "of a sync queue is lost; free space before the next start");
}

bool Shutdown::poll() {
  Context& context = services_.context;
  context.abandoned = context.abandoned || wants_abandon_.load(std::memory_order_relaxed);
  if (!context.abandoned && commit_.is_hopeless()) context.abandoned = has_given_up_ = true;
  for (ShardRunner& shard : shards_)
    context.abandoned ? shard.end_all(errc::closed) : shard.end_waiting(errc::closed);
  cluster_.leadership().end_transfers();
  const bool writes = !context.abandoned && !context.has_failed();
  if (!writes) services_.storage.tables.stop_waiting();
  if (writes && !cluster_.leadership().resign()) return false;

  if (services_.writer.has_work()) services_.writer.hurry();
  const bool has_tasks =
      services_.strand.has_offloaded() || services_.storage.tables.checkpoint || !services_.writer.idle();
  if (has_tasks || (writes && (!idle() || !save_and_mark()))) return true;
  if (!context.closed.exchange(true, std::memory_order_release)) {
    context.observer->event(NodeEvent::closed, "", 1);
    services_.strand.note_progress();
  }
  return true;
}

/// Replicated shards do not count: this peer has left their groups, and their entries may stay open for long.
bool Shutdown::idle() const {
  const auto is_done = [](const ShardRunner& shard) {
    return shard.replica.group != nullptr || shard.replica.is_stopped() || shard.idle();
  };
  return !services_.writer.has_work() && std::all_of(shards_.begin(), shards_.end(), is_done);
}

/// Writes the last checkpoints, and then a barrier as the interval shard's last record, which says that its
/// log is complete. It comes last so that no trim removes it. Returns whether all of that is done.
bool Shutdown::save_and_mark() {
  if (is_marked_) return true;
  checkpointer_.save_all();
  checkpointer_.poll();
  if (services_.storage.tables.checkpoint || services_.writer.has_work()) return false;
  checkpointer_.disable();
  is_marked_ = true;
  ShardRunner& interval = shards_[interval_shard];
  Replica& replica = interval.replica;
  if (replica.is_stopped()) return true;
  const auto highest = [](const Replica& of) { return of.raft.horizon.highest(of.committed); };
  InFlightEntry mark{.index = {}, .term = {}, .type = port::EntryType::barrier};
  if (services_.context.is_clustered())
    mark.bytes = CloseMark{highest(shards_.catalog()), highest(shards_.data())}.encode();
  replica.propose(std::move(mark));
  while (replica.can_apply()) interval.apply_next();
  services_.writer.hurry();
  return false;
}

}  // namespace peerq::node
