#pragma once
// Checks requests against the rights of their users (S60). The rights come from the `CatalogView`.

#include <optional>
#include <string_view>

#include "call/inline.hpp"
#include "node/shard/node_view.hpp"

namespace peerq::node {

/// The checks change no state. **Thread** the strand of the shard that owns the view.
class AccessControl {
 public:
  explicit AccessControl(const NodeView& view) noexcept : view_(view) {}

  const port::Permissions& current() const noexcept { return *view_.catalog().permissions; }

  // **Errors** permission_denied, from each of the checks below.

  /// Checks a request that uses one or more queues of this shard. The check skips queues that the shard does
  /// not know.
  PEERQ_INLINE Error check(port::QueueMachine& shard, const Request& request) const {
    return request.origin.principal.value == 0 ? Error() : check_user(shard, request);
  }
  /// Checks a receive that is already waiting. The queues' names come from the view, so that checking all
  /// waiters reads no stored row once the view is loaded (S118).
  Error check_waiter(port::QueueMachine& shard, const ReceiveRequest& receive) const;
  /// Checks that the caller may read an outcome now (S77). If its requester is unknown, any sender may
  /// who existed at `NodeResources::upgrade_time`.
  Error check_outcome(port::QueueMachine& shard, const Request& query, std::optional<PrincipalId> requester,
                      WallTime upgrade_time) const;
  /// Checks a request to the catalog (`Scope::catalog`).
  Error check_catalog(port::CatalogMachine& catalog, const Request& request) const;
  /// Checks the right that the query's traits name. `queue` is the name of the query's queue, if it has one.
  Error check_query(const QueryRequest& query, std::string_view queue = {}, bool is_topic = false) const;
  /// Checks that the caller is an administrator. The error text is "only an administrator can " followed by
  /// `action`.
  Error check_administrator(const Request& request, std::string_view action) const;
  /// Checks that the caller is the node's owner, or a user who has not been removed.
  Error check_exists(const Request& request) const;

 private:
  Error check_user(port::QueueMachine& shard, const Request& request) const;
  Error check_right(PrincipalId principal, Right right, std::string_view queue) const;
  Error check_topic_right(PrincipalId principal, Right right, std::string_view topic) const;
  Error check_any_right(PrincipalId principal, std::string_view queue, bool is_topic) const;
  Error check_change(const Request& request) const;

  const NodeView& view_;
};

}  // namespace peerq::node
