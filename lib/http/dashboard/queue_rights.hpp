#pragma once
// What the dashboard shows a user of each queue.

#include <string_view>

#include "peerq/node_access.hpp"

namespace peerq::http::dashboard {

/// Whether these rights allow a queue's counts and history. Its messages and groups need `look`.
inline bool may_see_figures(Rights rights) noexcept {
  return rights.has(Right::look) || rights.has(Right::monitor);
}

/// One user's rights, for the duration of a call.
class QueueRights {
 public:
  QueueRights(const NodeAccess& node, const UserIdentity& user)
      // Only the pattern `*` matches the name "*".
      : node_(node), user_(user), on_all_(node.rights(user, "*")) {}

  Rights on(std::string_view queue) const { return node_.rights(user_, queue); }
  bool sees_all_figures() const noexcept { return may_see_figures(on_all_); }
  bool sees_figures(std::string_view queue) const { return sees_all_figures() || may_see_figures(on(queue)); }
  /// Any right is enough to see a queue's name.
  bool sees_name(std::string_view queue) const { return !on_all_.empty() || !on(queue).empty(); }

 private:
  const NodeAccess& node_;
  const UserIdentity& user_;
  const Rights on_all_;
};

}  // namespace peerq::http::dashboard
