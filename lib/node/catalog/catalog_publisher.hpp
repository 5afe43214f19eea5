#pragma once
// Keeps the `CatalogView` equal to the catalog. Each change replaces the view by a new one.

#include "shard/node_view.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class CatalogPublisher {
 public:
  CatalogPublisher(const Context& context, NodeView& view) noexcept : context_(context), view_(view) {}

  /// Reads the whole catalog.
  void load(port::Freshness freshness);
  /// Reads what an entry has changed.
  void note_applied(const engine::Effects& effects);
  /// Reads the desired members, and raises `CatalogView::members_version`.
  void load_members();
  /// Tells the authenticator how far it can rely on the users.
  void set_freshness(port::Freshness freshness);

 private:
  /// Makes a copy of the view the current one, and returns it to be changed.
  CatalogView& replace();

  const Context& context_;
  NodeView& view_;
};

}  // namespace peerq::node
