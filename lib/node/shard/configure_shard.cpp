#include "shard/configure_shard.hpp"

#include "call/replies.hpp"

namespace peerq::node {
namespace {

void after_configure(ShardRunner& shard, QueueId queue, const OnConfigured& done) {
  Replica& replica = shard.replica;
  if (replica.persistence == Persistence::interval)
    replica.sync_intervals.update(queue, replica.queues->config(queue));
  shard.senders.wake(queue);  // its limits may have changed
  if (!done) return;
  // Options take effect at once (S9), so the caller also waits for the delivery windows.
  const auto windows = shard.resolver.take_windows(queue);
  if (windows == nullptr) return done({});
  windows->on_outcome = [done](const CommandRequest& ended) {
    done(was_applied(ended) ? Error() : ended.error);
  };
  shard.intake.push(windows, 256);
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

/// A corrupt catalog proves nothing.
void drop_deleted_queues(ShardRunner& shard) {
  if (shard.stop_if_damaged() || shard.view.is_stopped(catalog_shard)) return;
  const CatalogView& catalog = shard.view.catalog();
  for (const auto& [queue, version] : shard.replica.queues->queues()) {
    if (!catalog.has_deleted(queue)) continue;
    if (const auto* config = shard.replica.queues->config(queue))
      configure_shard(shard, {*config, true}, {}, {});
  }
}

}  // namespace peerq::node
