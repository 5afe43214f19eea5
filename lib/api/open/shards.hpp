#pragma once
// Opens the replicators of a store's shards, and assembles what runs a node's spread shards.

#include <functional>
#include <memory>
#include <vector>

#include "api/open/node_dependencies.hpp"
#include "spread/shard_router.hpp"

namespace peerq::detail {

/// `RaftOptions::cache_bytes_max` and `RaftOptions::cache_share`.
struct LogCache {
  std::size_t bytes = 0;
  std::function<std::size_t()> share = nullptr;
};

/// The result is a root, or a replica if `resources.spread` is set.
Result<std::shared_ptr<node::LocalNode>> make_local_node(node::NodeResources resources,
                                                         std::shared_ptr<port::Entropy> entropy,
                                                         LogCache cache);

/// Puts a router in front of `root`. `resources` are those of `core`, and `parts` must have `spread`.
std::shared_ptr<spread::ShardRouter> make_shard_router(const NodeDependencies& parts,
                                                       node::NodeResources resources,
                                                       std::shared_ptr<node::LocalNode> core,
                                                       std::shared_ptr<node::Service> root);

}  // namespace peerq::detail
