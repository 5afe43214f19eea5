#pragma once
// For servers that an application builds on its node, as `peerq::http` is: checks credentials, and gives
// handles that act with a user's rights.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/detail/handle_state.ipp"
#include "peerq/metrics.hpp"
#include "peerq/node.hpp"

namespace peerq {

namespace port {
class Listener;
}  // namespace port

/// The node's queues as one user may use them. Calls get `permission_denied` as they would on a client, and
/// changes of rights apply from the next call. Receipts are those of the node, so any user with the `receive`
/// right can settle them, at any peer. Queues, deliveries and sessions that come from the handle act as the
/// user too, and may outlive it. `close` gets `not_supported`; destroying the handle does not affect the
/// node.
///
/// Unlike a `Client`, it has no session of its own, so a call in flight during a failover can end with
/// `outcome_unknown`. A server's limit on open calls does not apply; enforce your own.
/// **Thread** any.
class PEERQ_API UserHandle : public QueueService {
 public:
  UserHandle(UserHandle&&) noexcept = default;
  UserHandle& operator=(UserHandle&&) noexcept = default;
  ~UserHandle() = default;

 private:
  friend struct detail::Access;
  explicit UserHandle(std::shared_ptr<detail::NodeState> state) noexcept : QueueService(std::move(state)) {}
};

/// One creation of a user. A later user of the same name has another id.
struct UserIdentity {
  /// 0 is the node's owner, who has every right.
  std::uint64_t id = 0;
  std::string name = {};
  bool administrator = false;
  /// Changes whenever the user's password is set or removed, and is 0 without one. A login that you remember
  /// should end when `NodeAccess::find_user` returns another value. Never show it to a client: the
  /// dashboard signs its device cookies with it.
  std::uint64_t password_version = 0;
};

/// The secret of an access key, and its user.
struct AccessKeyOwner {
  UserIdentity user = {};
  std::string secret = {};
};

/// A cheap, copyable reference to a node. It may outlive the node; calls then get `closed`. Lookups use this
/// peer's copy of the catalog, and do not block unless they say so.
/// **Thread** any.
class PEERQ_API NodeAccess {
 public:
  explicit NodeAccess(const Node& node);

  /// Returns a handle that acts as this user. Only `user.id` counts, so the default identity is the owner.
  /// The handle is cheap: it has no thread and no connection.
  UserHandle as(const UserIdentity& user) const;
  /// Returns the user with this id as of now. **Errors** user_not_found; no_quorum, as below.
  Result<UserIdentity> find_user(std::uint64_t id) const;
  /// Returns the user's rights on a queue of this name; none if this peer cannot tell.
  Rights rights(const UserIdentity& user, std::string_view queue) const;
  /// **Errors** auth_failed: there is no such key; no_quorum: this peer's copy of the users is too old to
  /// tell, or the peer is not a member of its cluster.
  Result<AccessKeyOwner> find_access_key(std::string_view id) const;
  /// While the result exists, `stop` is stopped as soon as the node no longer has this key with this secret,
  /// and at once if the node is closed. Use it to end a long call that the key has authorized.
  [[nodiscard]] std::shared_ptr<void> watch_access_key(AccessKey key, std::stop_source stop) const;
  /// Blocks for about 50 ms, whether or not the user exists, and uses 32 MiB meanwhile; the caller limits
  /// how many checks run at once. **Errors** auth_failed; no_quorum, as above.
  Result<UserIdentity> check_password(std::string_view user, std::string_view password) const;

  /// As `Node::metrics` and `Node::readiness`.
  Result<Metrics> metrics(const MetricsOptions& options = {}) const;
  Readiness readiness() const;
  /// As `metrics`, but as if the peer had only the queues on which the user has the `monitor` or `look`
  /// right, and no other users. That also holds for the totals. An administrator sees everything.
  Result<Metrics> metrics_for(const UserIdentity& user, const MetricsOptions& options = {}) const;
  /// The node's `ClusterOptions::address`. Empty for a single node, and for one that is closed.
  std::string peer_address() const;
  /// When the first certificate expires that the node or one of its servers shows at a `tls://` or `https://`
  /// address, including those of its chain. `WallTime::never()` if there is none. The value is updated every
  /// 5 s, and the daily warning of an expiry is based on it.
  WallTime certificate_expiry() const;
  /// While the result exists, the listener's certificate counts for `certificate_expiry` and its warning.
  [[nodiscard]] std::shared_ptr<void> watch_certificate(std::unique_ptr<port::Listener> listener) const;
  /// How many connections of clients and peers the node's servers have refused or ended with an error. The
  /// log has the causes. HTTP is not counted, nor are the refusals that are a normal part of joining.
  std::uint64_t refused_connections() const;
  /// Writes a line to the node's `Observer`, unless the node is closed.
  void log(LogLevel level, std::string_view line) const noexcept;

 private:
  detail::HandleState<detail::NodeState> state_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
