#pragma once
// This folder handles the requests that read or change the catalog, which is the shard that stores the
// queues' configurations and the users. It also carries each committed change to the shards that store the
// queues (queue_configurator.hpp, part_configurator.hpp), spreads live queues over more shards
// (spread_driver.hpp), and publishes the catalog to other threads (catalog_publisher.hpp). These components
// run on the catalog's strand, and are called by its `Dispatcher` and `ShardLoop` (lib/node/loop).
//
// `CatalogRequests` admits the requests about queues and users. It answers queries from the catalog, and
// proposes changes to the catalog's log.

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

#include "node/catalog/queue_configurator.hpp"
#include "node/shard/placement.hpp"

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

  /// Admits a request with the scope `catalog`, which reads or changes queues or topics.
  void admit_queues(const RequestPointer& request);
  /// Admits a request with the scope `users`, which reads or changes users or their rights.
  void admit_users(const RequestPointer& request);
  /// Releases the disk space that was reserved for new shards, once all requests that need it have ended.
  void release_room();

 private:
  Error reserve_room(const RequestPointer& request, std::span<const engine::ShardHolder> holders,
                     std::size_t parts);
  /// Calls the query's overload of `answer`, which fills in the result and ends the request.
  void answer_query(const RequestPointer& request);
  void answer(const RequestPointer& request, const FindQueue& query, CatalogEntry& entry);
  void answer(const RequestPointer& request, const ListQueues& query, std::vector<CatalogEntry>& listed);
  void answer(const RequestPointer& request, const ListUsers& query,
              std::vector<engine::UserSummary>& listed);
  void answer(const RequestPointer& request, const ReadPasswordHash& query, std::string& hash);
  std::vector<CatalogEntry> list_queues(const ListQueues& query, PrincipalId principal) const;
  std::optional<engine::QueueConfig> find_equal(const engine::CreateQueue& command) const;

  Context& context_;
  ShardRunner& catalog_;
  QueueConfigurator& configurator_;
  const AccessControl& access_;
  const Placement placement_;
  /// `reserving_` holds the unfinished requests that may add shards. `reserved_shards_` is the number of
  /// shards that the shard map will have once all of these requests are applied.
  std::vector<RequestPointer> reserving_;
  std::size_t reserved_shards_ = 0;
};

}  // namespace peerq::node
