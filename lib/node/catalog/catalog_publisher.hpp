#pragma once
// Keeps the `CatalogView` equal to the catalog. Each change replaces the view by a new one.

#include <memory>
#include <string>
#include <vector>

#include "shard/node_view.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class CatalogPublisher {
 public:
  CatalogPublisher(const Context& context, NodeView& view) noexcept : context_(context), view_(view) {}
  CatalogPublisher(const CatalogPublisher&) = delete;
  CatalogPublisher& operator=(const CatalogPublisher&) = delete;
  ~CatalogPublisher() { release_store(); }

  /// Starts to read the whole catalog. Until that ends, a peer `is_loading`, and a single node reads the
  /// queues that it needs on demand.
  void load(port::Freshness freshness, Scans& scans);
  /// Not null while other threads may read the catalog's tables.
  const std::shared_ptr<StoredPlaces>& stored() const noexcept { return stored_; }
  /// On return, no other thread reads the tables.
  void release_store() noexcept;
  /// Reads what an entry has changed.
  void note_applied(const engine::Effects& effects);
  /// Reads the desired members, and raises `CatalogView::members_version`.
  void load_members();
  /// Tells the authenticator how far it can rely on the users.
  void set_freshness(port::Freshness freshness);

 private:
  /// What a peer has read so far.
  struct Loaded {
    std::vector<engine::UserInfo> users;
    bool has_users = false;
    /// Only its fields about queues are used.
    CatalogView view;
    std::string last_queue;
  };

  ScanProgress load_slice(Loaded& loaded, port::Freshness freshness);
  void publish_users(std::vector<engine::UserInfo> users, port::Freshness freshness);
  void load_on_demand(Scans& scans);
  ScanProgress load_stored_slice(std::string& after);
  /// Makes a copy of the view the current one, and returns it to be changed.
  CatalogView& replace();

  const Context& context_;
  NodeView& view_;
  std::shared_ptr<StoredPlaces> stored_;
};

}  // namespace peerq::node
