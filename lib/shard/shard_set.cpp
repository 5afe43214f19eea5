#include "shard/shard_set.hpp"

#include <cstdint>

namespace peerq::node {

ShardSet::ShardSet(std::vector<ShardParts>&& parts, const ShardServices& services,
                   const AccessControl& access, ChangeGuard& guard)
    : context_(services.context) {
  for (ShardParts& part : parts) {
    const ShardId id(static_cast<std::uint32_t>(runners_.size()));
    ShardRunner& runner = *runners_.emplace_back(std::make_unique<ShardRunner>(
        id, std::move(part), services, access, id == catalog_shard ? &guard : nullptr));
    all_.emplace_back(runner);
    if (runner.replica.group != nullptr) replicated_.emplace_back(runner);
  }
}

/// A stopped shard hears of no leader, so the other one is asked.
PeerId ShardSet::active_leader() const noexcept {
  if (serves_both()) return context_.self;
  const Replica& informed = data().is_stopped() ? catalog() : data();
  const PeerId leader = informed.is_stopped() ? PeerId() : informed.group->leader();
  return leader == context_.self ? PeerId() : leader;
}

void ShardSet::trim_caches() const {
  for (const ShardRunner& shard : all_) {
    if (shard.replica.queues != nullptr) shard.replica.queues->trim();
  }
}

void ShardSet::fail_node(const std::string& file, const Error& error) {
  if (context_.has_failed()) return;  // other threads may be reading the error
  context_.failure = {errc::node_failed,
                      "the node has stopped because it could not write its " + file + ": " + error.detail};
  context_.failed.store(true, std::memory_order_release);
  context_.observer->log(LogLevel::error, context_.failure.text());
  context_.observer->event(NodeEvent::node_failed, file, 1);
  for (ShardRunner& shard : all_) shard.stop(context_.failure);
}

}  // namespace peerq::node
