#include "node/loop/disk/table_collector.hpp"

#include <chrono>

namespace peerq::node {
namespace {

constexpr auto collect_retry = std::chrono::milliseconds(500);

}  // namespace

/// The collector also runs while a checkpoint waits for disk space, because removing tables frees space.
void TableCollector::poll() {
  Context& context = services_.context;
  if (context.now < next_at_ || !context.life.is_running()) return;
  const auto shard = context.store->leftover();
  if (!shard) return failed(shard.error());
  if (!*shard || !services_.tables.try_lock(host_)) return;
  services_.strand.offload(
      port::Lane::checkpoint, [store = context.store.get(), id = **shard] { return store->strip(id); },
      [this](const Result<void>& result) {
        services_.tables.unlock(true);
        if (!result) failed(result.error());
        services_.storage.refresh();
      });
}

/// If the disk is full, the collector tries again later. After any other error, the obsolete tables stay
/// until the store is opened again.
void TableCollector::failed(const Error& error) {
  if (error == errc::node_failed) return services_.context.fail_node(error);
  next_at_ = error == errc::storage_full ? services_.context.now + collect_retry : SteadyTime::never();
  if (error != errc::storage_full)
    services_.context.observer->log(LogLevel::warning, "cannot remove obsolete tables: " + error.text());
}

}  // namespace peerq::node
