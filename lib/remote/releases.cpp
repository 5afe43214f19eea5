#include "remote/releases.hpp"

#include <map>
#include <utility>

namespace peerq::remote {

std::vector<std::shared_ptr<node::SettleRequest>> releases_of(std::span<const engine::Grant> grants,
                                                              std::span<const port::LeaseProof> proofs,
                                                              ShardId shard, SteadyTime now) {
  std::map<QueueId, std::shared_ptr<node::SettleRequest>> releases;
  for (std::size_t i = 0; i < grants.size(); ++i) {
    auto& release = releases[grants[i].queue];
    if (release == nullptr) release = std::make_shared<node::SettleRequest>();
    release->verb = engine::Verb::release;
    release->queue = grants[i].queue;
    release->shard = shard;
    release->deadline = now + limits::timeout_default;
    release->items.push_back({.lease = grants[i].lease, .value_ms = engine::released_unseen});
    release->epochs.push_back(proofs[i].epoch);
    release->seals.push_back(proofs[i].seal);
  }
  std::vector<std::shared_ptr<node::SettleRequest>> out;
  for (auto& [queue, release] : releases) out.push_back(std::move(release));
  return out;
}

}  // namespace peerq::remote
