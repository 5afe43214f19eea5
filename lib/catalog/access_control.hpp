#pragma once
// What each user may do (S60), from an immutable snapshot that is replaced after every change of a user.

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "node/context.hpp"

namespace peerq::node {

/// **Thread** `snapshot` any; the rest the strand.
class AccessControl {
 public:
  explicit AccessControl(const Context& context) noexcept : context_(context) {}

  std::shared_ptr<const port::Permissions> snapshot() const;
  const port::Permissions& current() const noexcept { return *permissions_; }

  /// Reads all users from the catalog.
  void load(port::Freshness freshness);
  /// Reads these users again. Returns those among them that existed before.
  std::vector<PrincipalId> reload(const std::vector<std::string>& names);
  /// Tells the authenticator how far it can rely on the snapshot.
  void set_freshness(port::Freshness freshness);

  // **Errors** of the checks: permission_denied.

  /// For a request to queues of this shard. Queues that the shard does not know pass.
  Error check(port::QueueMachine& shard, const Request& request) const;
  /// For a request of the scope `catalog`.
  Error check_catalog(const Request& request) const;
  /// `action` completes "only an administrator can".
  Error check_administrator(const Request& request, std::string_view action) const;
  /// Checks that the caller is the owner or still a user.
  Error check_exists(const Request& request) const;

 private:
  Error check_right(PrincipalId principal, Right right, std::string_view queue) const;
  void publish(port::Permissions permissions);

  const Context& context_;
  /// Written on the strand under the mutex, so the strand reads it without.
  std::shared_ptr<const port::Permissions> permissions_ = std::make_shared<port::Permissions>();
  mutable std::mutex mutex_;
};

}  // namespace peerq::node
