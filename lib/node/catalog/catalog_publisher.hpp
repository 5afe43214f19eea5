#pragma once
// Keeps the `CatalogView`, which other threads read, up to date with the catalog. A published view is never
// modified: each change replaces it by a new view.

#include <memory>
#include <string>
#include <vector>

#include "node/shard/node_view.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class CatalogPublisher {
 public:
  CatalogPublisher(const Context& context, NodeView& view) noexcept : context_(context), view_(view) {}
  CatalogPublisher(const CatalogPublisher&) = delete;
  CatalogPublisher& operator=(const CatalogPublisher&) = delete;
  ~CatalogPublisher() { release_store(); }

  /// Starts a scan that reads the whole catalog into the view. Until the scan ends, a peer of a cluster
  /// reports `is_loading`. A single node instead serves calls at once, and reads each queue that they need
  /// from the catalog's tables (an *on-demand lookup*). As an exception, a single node that has had spread
  /// shards finishes the scan before this method returns.
  void load(port::Freshness freshness, Scans& scans);
  /// Returns the object through which other threads look up queues in the catalog's tables during the scan.
  /// Returns null if no other thread may read the tables.
  const std::shared_ptr<StoredPlaces>& stored() const noexcept { return stored_; }
  /// Ends the on-demand lookups. When it returns, no other thread reads the catalog's tables any more.
  void release_store() noexcept;
  /// Updates the view with the changes that an applied log entry has made.
  void note_applied(const engine::Effects& effects);
  /// Reads the desired membership into the view, and increments `CatalogView::members_version`.
  void load_members();
  /// Tells the authenticator how up to date this peer's copy of the users is.
  void set_freshness(port::Freshness freshness);

 private:
  /// The data that the scan of `load` has read so far.
  struct Loaded {
    std::vector<engine::UserInfo> users;
    bool has_users = false;
    /// Collects the queues. The fields of this view that do not concern queues are unused.
    CatalogView view;
    std::string last_queue;
  };

  ScanProgress load_slice(Loaded& loaded, port::Freshness freshness);
  void publish_users(std::vector<engine::UserInfo> users, port::Freshness freshness);
  void load_on_demand(Scans& scans);
  ScanProgress load_stored_slice(std::string& after);
  /// Replaces the current view by a copy, and returns the copy for the caller to change.
  CatalogView& replace();

  const Context& context_;
  NodeView& view_;
  std::shared_ptr<StoredPlaces> stored_;
};

}  // namespace peerq::node
