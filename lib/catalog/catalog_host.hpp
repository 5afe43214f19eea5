#pragma once
// Admits the requests about queues and users: it answers queries from the catalog and proposes changes to it.

#include <optional>

#include "catalog/placement.hpp"

namespace peerq::node {

/// **Thread** the strand.
class CatalogHost {
 public:
  CatalogHost(Context& context, ShardSet& shards, const AccessControl& access,
              const Placement& placement) noexcept
      : context_(context), shards_(shards), access_(access), placement_(placement) {}

  /// For the scope `catalog`.
  void admit_queues(const RequestPointer& request);
  /// For the scope `users`.
  void admit_users(const RequestPointer& request);

 private:
  Error find_queue(QueryRequest& query);
  void list_queues(QueryRequest& query) const;
  void list_users(QueryRequest& query) const;
  std::optional<engine::QueueConfig> find_equal(const engine::CreateQueue& command) const;

  Context& context_;
  ShardSet& shards_;
  const AccessControl& access_;
  const Placement& placement_;
};

}  // namespace peerq::node
