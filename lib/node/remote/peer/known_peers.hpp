#pragma once
// The members of the cluster, as far as this peer knows.

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/membership.hpp"

namespace peerq::remote {

/// Combines the membership in this peer's log with the memberships that others reported when it logged in. A
/// peer that was offline may not know the current leader, and without those reports would reject the very
/// peer that could update it.
/// **Thread** any.
class KnownPeers {
 public:
  /// Sets the committed membership. A peer that it no longer contains counts as removed, whatever others
  /// report. `index` is that of its log entry, or 0 if unknown.
  void set_committed(const std::vector<port::Server>& peers, LogIndex index = {});
  /// Replaces the membership reported by `from`, which may be this peer with an uncommitted one. A report
  /// that is older than the committed membership is ignored, because its peers may have been removed since.
  void set_reported(PeerId from, std::vector<port::Server> peers, LogIndex index = {});

  port::Membership committed() const;
  /// All committed and reported peers, each once.
  std::vector<port::Server> all() const;
  std::optional<port::Server> find(PeerId peer) const;
  bool has(PeerId peer) const;
  /// Whether `set_committed` has dropped the peer.
  bool was_removed(PeerId peer) const;

  /// The result of this peer's login at another one; none while there is no connection.
  enum class LoginResult : std::uint8_t { none, accepted, rejected };
  /// `at` matters only for an accepted login.
  void set_login_result(PeerId peer, LoginResult result, SteadyTime at = {});
  /// Whether `peer` has accepted a login on a connection that is still open.
  bool is_connected(PeerId peer) const;
  /// Whether the peer at `address` is connected, and accepted that login after `time`.
  bool has_connected_after(std::string_view address, SteadyTime time) const;
  /// Whether this peer is outside the cluster, whatever its own log says; the log may never learn of the
  /// removal. That is so if some peer rejects it and none accepts it. It is also so if half of the voters
  /// reject it, because other removed peers would still accept it, and if it `is_excluded`.
  bool is_outsider() const;
  /// Whether a majority of the known voters are connected. `self` counts as connected.
  bool reaches_majority(PeerId self) const;

  /// Records that the membership of the log entry `index` includes this peer.
  void note_included(LogIndex index);
  /// Records that a member has refused this peer, because its committed membership of `index` lacks it.
  void note_excluded(LogIndex index);
  /// Whether this peer has been removed for certain: a membership without it is later than all that include
  /// it. A member that has yet to learn of this peer's addition has an earlier one.
  bool is_excluded() const;
  /// Whether a committed membership has ever had several peers. That is false for a peer that is still
  /// joining.
  bool was_member() const;

  /// Records the call of a rival (`PeerAuthenticator`). It counts until the next one is long overdue.
  void note_rival(SteadyTime now);
  bool has_rival(SteadyTime now) const;

  /// `callback` is called by `notify_login`, whenever a peer has logged in here and is thus known to be up.
  void set_login_callback(std::function<void(PeerId)> callback);
  void notify_login(PeerId peer) const;

 private:
  struct LastLogin {
    LoginResult result = LoginResult::none;
    SteadyTime at;
  };

  bool is_outdated(const port::Membership& report) const noexcept;
  const port::Server* look_up(PeerId peer) const;

  mutable std::mutex mutex_;
  port::Membership committed_;
  bool was_member_ = false;
  /// The highest indexes given to `note_included` and `note_excluded`.
  LogIndex included_at_;
  LogIndex excluded_at_;
  std::optional<SteadyTime> rival_called_at_;
  std::map<PeerId, port::Membership> reported_;
  /// Ids are never reused (S51).
  std::set<PeerId> removed_;
  std::map<PeerId, LastLogin> login_results_;
  std::function<void(PeerId)> login_callback_;
};

}  // namespace peerq::remote
