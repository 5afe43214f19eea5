#pragma once
// The members of the cluster, as far as this peer knows.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/membership.hpp"

namespace peerq::remote {

/// Combines the membership in this peer's log with the memberships that other peers have *reported*. Whenever
/// this peer logs in to another peer, the other peer reports its own list of members. The reports matter
/// after this peer has been offline, because the current leader may have joined meanwhile. Without them, this
/// peer would reject the leader as a non-member, and so never receive the log entries that add the leader.
/// **Thread** any.
class KnownPeers {
 public:
  /// Sets the committed membership. A peer that was in the previous membership but is not in `peers` counts
  /// as removed, whatever other peers report. `index` is the log index of the membership, or 0 if that is
  /// unknown.
  void set_committed(const std::vector<port::Server>& peers, LogIndex index = {});
  /// Replaces the membership that `from` has reported. `from` may be this peer itself, to record the newest
  /// membership in its own log, which may be uncommitted. A report whose log `index` is older than the
  /// committed membership is ignored, because its peers may have been removed since.
  void set_reported(PeerId from, std::vector<port::Server> peers, LogIndex index = {});

  port::Membership committed() const;
  /// Returns all committed and reported peers, without duplicates.
  std::vector<port::Server> all() const;
  std::optional<port::Server> find(PeerId peer) const;
  bool has(PeerId peer) const;
  /// Whether `set_committed` has dropped the peer.
  bool was_removed(PeerId peer) const;

  /// The result of this peer's last login to another peer. It is `none` if there is no connection and the
  /// last attempt was not rejected.
  enum class LoginResult : std::uint8_t { none, accepted, rejected };
  /// Records the result of a login to `peer`. `at` is the time of the login, and matters only if the login
  /// was accepted.
  void set_login_result(PeerId peer, LoginResult result, SteadyTime at = {});
  /// Whether `peer` has accepted a login on a connection that is still open.
  bool is_connected(PeerId peer) const;
  /// Whether the peer at `address` has accepted a login after `time`, on a connection that is still open.
  bool has_connected_after(std::string_view address, SteadyTime time) const;
  /// Returns whether this peer is outside the cluster. This peer's own log cannot tell, because a removed
  /// peer may never receive the entry that removes it. This peer is outside in any of these cases:
  /// - At least one other peer rejects this peer's login, and none accepts it.
  /// - At least half of the voters reject the login, even if other peers accept it. The accepting peers may
  ///   have been removed together with this peer.
  /// - `is_excluded` is true, and no peer accepts the login.
  bool is_outsider() const;
  /// Whether a majority of the known voters are connected. `self` counts as connected.
  bool reaches_majority(PeerId self) const;

  /// Records that the membership of the log entry `index` includes this peer.
  void note_included(LogIndex index);
  /// Records that a member has refused this peer because the member's committed membership does not include
  /// this peer. `index` is the log index of that membership.
  void note_excluded(LogIndex index);
  /// Returns whether this peer has certainly been removed: a membership without this peer is newer than every
  /// membership that includes it. A membership without this peer is no proof by itself, because it may date
  /// from before this peer was added.
  bool is_excluded() const;
  /// Whether this peer has ever had a committed membership of more than one peer. The result is false for a
  /// peer that is still joining.
  bool was_member() const;

  /// Records that a *rival*, a member of another cluster with the same key, has dialled this peer (see
  /// `PeerAuthenticator`). `has_rival` returns true for as long as a rival keeps dialling.
  void note_rival(SteadyTime now, bool has_quorum);
  bool has_rival(SteadyTime now) const;
  /// Whether a rival keeps dialling whose cluster has a quorum. This peer says so in its pongs.
  bool has_rival_with_quorum(SteadyTime now) const;
  /// Records that a member has said so. That is not passed on, or two peers would remind each other for ever.
  /// Returns whether this peer begins to yield.
  bool note_rival_of_member(SteadyTime now);
  /// Whether this peer or another member has a rival with a quorum. It takes no lock, as every send asks.
  bool yields(const port::Clock& clock) const noexcept {
    const SteadyTime until{yields_until_.load(std::memory_order_relaxed)};
    return until != SteadyTime() && clock.steady() < until;
  }

  /// Records the address of a *founder*: a present or former member that lists itself in its `peers`, and so
  /// may form a cluster when it starts with an empty directory. An invalid address is ignored.
  void note_founder(const std::string& address);
  /// Returns the founders in the order in which they were recorded. The list only grows.
  std::vector<std::string> founders() const;
  /// Later founders are ignored. It is enough to reach one of the instances that list each other.
  static constexpr std::size_t founders_max = 16;

  /// Sets the callback for `notify_login`. The server calls `notify_login` whenever another peer has logged
  /// in, which shows that the other peer is up.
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
  std::optional<SteadyTime> rival_had_quorum_at_;
  /// The nanoseconds of a `SteadyTime`, or 0. It changes only under `mutex_`.
  std::atomic<std::int64_t> yields_until_{0};
  std::vector<std::string> founders_;
  std::map<PeerId, port::Membership> reported_;
  /// The peers that were removed. They stay in this set, because peer ids are never reused (S51).
  std::set<PeerId> removed_;
  std::map<PeerId, LastLogin> login_results_;
  std::function<void(PeerId)> login_callback_;
};

}  // namespace peerq::remote
