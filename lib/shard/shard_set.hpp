#pragma once
// The shards of a node, for the components that work across shards.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the strand.
class ShardSet {
 public:
  /// `parts` is indexed by shard id.
  ShardSet(std::vector<ShardParts>&& parts, const ShardServices& services, const AccessControl& access,
           ChangeGuard& guard);

  std::size_t size() const noexcept { return runners_.size(); }
  ShardRunner& operator[](ShardId id) const noexcept { return *runners_[id.value]; }
  auto begin() const noexcept { return all_.begin(); }
  auto end() const noexcept { return all_.end(); }
  /// The shards that all peers have; none on a single node.
  const std::vector<std::reference_wrapper<ShardRunner>>& replicated() const noexcept { return replicated_; }
  /// The shard that holds a queue.
  ShardRunner& of(const engine::QueueConfig& queue) const noexcept {
    return (*this)[engine::shard_of(queue.options.durability)];
  }
  Replica& catalog() const noexcept { return (*this)[catalog_shard].replica; }
  Replica& data() const noexcept { return (*this)[data_shard].replica; }

  /// Creating a queue takes both the catalog and the data shard, so one peer leads both.
  bool serves_both() const noexcept { return catalog().serves && data().serves; }
  bool can_lead() const noexcept { return !catalog().is_stopped() && !data().is_stopped(); }
  /// In a cluster: the peer that serves requests as far as is known here; 0 = none.
  PeerId active_leader() const noexcept;

  /// Drops what the shards have cached about queues, if that is much.
  void trim_caches() const;
  /// Stops every shard because a write to `file` failed. It is not retried: the kernel may now consider the
  /// pages clean.
  void fail_node(const std::string& file, const Error& error);

 private:
  Context& context_;
  std::vector<std::unique_ptr<ShardRunner>> runners_;
  std::vector<std::reference_wrapper<ShardRunner>> all_;
  std::vector<std::reference_wrapper<ShardRunner>> replicated_;
};

}  // namespace peerq::node
