#pragma once
// Admits the requests about queues and users: it answers queries from the catalog and proposes changes to it.

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

#include "catalog/queue_configurator.hpp"
#include "shard/placement.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class CatalogRequests {
 public:
  CatalogRequests(ShardRunner& catalog, QueueConfigurator& configurator) noexcept
      : context_(catalog.services.context),
        catalog_(catalog),
        configurator_(configurator),
        access_(catalog.access),
        placement_(context_, catalog.view) {}

  /// For the scope `catalog`.
  void admit_queues(const RequestPointer& request);
  /// For the scope `users`.
  void admit_users(const RequestPointer& request);
  /// Returns the space that was reserved for new shards, once all requests that need it have ended.
  void release_room();

 private:
  Error reserve_room(const RequestPointer& request, std::span<const engine::ShardHolder> holders,
                     std::size_t parts);
  void find_queue(const RequestPointer& request);
  void list_queues(QueryRequest& query) const;
  void list_users(QueryRequest& query) const;
  std::optional<engine::QueueConfig> find_equal(const engine::CreateQueue& command) const;

  Context& context_;
  ShardRunner& catalog_;
  QueueConfigurator& configurator_;
  const AccessControl& access_;
  const Placement placement_;
  /// The requests that may add shards, and how many shards the map has once they have all done so.
  std::vector<RequestPointer> reserving_;
  std::size_t reserved_shards_ = 0;
};

}  // namespace peerq::node
