#include "node/shard/configure_shard.hpp"

#include "call/replies.hpp"

namespace peerq::node {
namespace {

void after_configure(ShardRunner& shard, QueueId queue, const OnConfigured& done) {
  Replica& replica = shard.replica;
  if (replica.persistence == Persistence::interval)
    replica.sync_intervals.update(queue, replica.queues->config(queue));
  if (replica.persistence == Persistence::memory)
    shard.services.context.observer->counter("memory_queues.configured", 1);
  shard.senders.wake(queue);  // the queue's limits may have changed
  if (!done) return;
  // New options must be in effect when the user's call returns (S9). If the queue has delivery windows, a
  // second command stores their opening and closing times, and `done` must wait for that command.
  const auto windows = shard.resolver.take_windows(queue);
  if (windows == nullptr) return done({});
  windows->on_outcome = [done](const CommandRequest& ended) {
    done(was_applied(ended) ? Error() : ended.error);
  };
  shard.intake.push(windows, 256);
}

/// Does one slice of `drop_deleted_queues`. The scan ends if the catalog has stopped, because a stopped
/// catalog may be corrupt and so cannot prove that a queue was deleted.
ScanProgress drop_deleted_slice(ShardRunner& shard, QueueId& after) {
  if (shard.stop_if_damaged() || !shard.replica.serves || shard.view.is_stopped(catalog_shard))
    return ScanProgress::finished;
  if (shard.view[catalog_shard].is_loading) return ScanProgress::unfinished;
  const auto page = shard.replica.queues->queues_after(after, scan_slice);
  for (const auto& [config, removed] : page) {
    after = config.id;
    if (!removed && shard.view.catalog().has_deleted(config.id))
      configure_shard(shard, {config, true}, {}, {});
  }
  return progress_after(page.size());
}

}  // namespace

void configure_shard(ShardRunner& shard, const engine::Configure& command,
                     const std::function<void()>& applied, const OnConfigured& done) {
  const auto fail = [done](const Error& error) {
    if (done) done(error);
  };
  if (shard.replica.is_stopped()) return fail(shard.replica.stopped);
  const auto request = make_command(command);
  request->on_outcome = [&shard, queue = command.config.id, applied, done,
                         fail](const CommandRequest& ended) {
    if (ended.error != errc::ok) return fail(ended.error);
    if (applied) applied();
    after_configure(shard, queue, done);
  };
  shard.intake.push(request, 1024);
}

bool load_if_configured(ShardRunner& shard, const engine::QueueConfig& queue, const OnConfigured& done) {
  if (shard.view[shard.replica.id].has_all_queues || shard.replica.is_stopped()) return false;
  const engine::QueueConfig* const stored = shard.replica.queues->config(queue.id);
  if (stored == nullptr || stored->version < queue.version) return false;
  shard.resolver.resume_queue(*stored);
  shard.view.edit().queues.set(queue.id, {});
  after_configure(shard, queue.id, done);
  return true;
}

void drop_deleted_queues(ShardRunner& shard) {
  shard.scans.start(Scan::deleted_queues,
                    [&shard, after = QueueId()]() mutable { return drop_deleted_slice(shard, after); });
}

}  // namespace peerq::node
