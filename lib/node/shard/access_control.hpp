#pragma once
// What each user may do (S60), by the `CatalogView`.

#include <string_view>

#include "call/inline.hpp"
#include "shard/node_view.hpp"

namespace peerq::node {

/// It only reads. **Thread** the strand of its view.
class AccessControl {
 public:
  explicit AccessControl(const NodeView& view) noexcept : view_(view) {}

  const port::Permissions& current() const noexcept { return *view_.catalog().permissions; }

  // **Errors** of the checks: permission_denied.

  /// For a request to queues of this shard. Queues that the shard does not know pass.
  PEERQ_INLINE Error check(port::QueueMachine& shard, const Request& request) const {
    return request.origin.principal.value == 0 ? Error() : check_user(shard, request);
  }
  /// For a receive that is already waiting. It takes the queues' names from the view, so that checking all
  /// waiters reads no stored row once the view is loaded (S118).
  Error check_waiter(port::QueueMachine& shard, const ReceiveRequest& receive) const;
  /// For a request of the scope `catalog`.
  Error check_catalog(port::CatalogMachine& catalog, const Request& request) const;
  /// `action` completes "only an administrator can".
  Error check_administrator(const Request& request, std::string_view action) const;
  /// Checks that the caller is the owner or still a user.
  Error check_exists(const Request& request) const;

 private:
  Error check_user(port::QueueMachine& shard, const Request& request) const;
  Error check_right(PrincipalId principal, Right right, std::string_view queue) const;
  Error check_topic_right(PrincipalId principal, Right right, std::string_view topic) const;
  Error check_change(const Request& request) const;

  const NodeView& view_;
};

}  // namespace peerq::node
