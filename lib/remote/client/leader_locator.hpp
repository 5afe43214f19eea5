#pragma once
// Moves a client from a follower to the leader. This saves a hop, because a follower forwards the client's
// calls.
//
// The follower names the leader in each pong. The client dials the leader while its current connection stays
// in use. It logs in there only if the greeting comes from the named peer, in the same cluster. After that
// login, the client sends no new call until all calls in flight are answered. The client does not let long
// polls run to their end: it cancels them, and later resends them to the leader (S81). Since no call is in
// flight during the move, no call is applied twice, and no send overtakes another. If the leader's address is
// unreachable or leads to another peer, the client stays with its current server.

#include <cstdint>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "peerq/port/protocol.hpp"
#include "remote/client/call_table.hpp"
#include "remote/client/client_link.hpp"

namespace peerq::remote {

/// Decides when and where to move, and holds the link to the leader until the move. The owner does the
/// dialling and sends the messages.
/// **Ownership** `random` must outlive the locator. **Thread** one at a time.
class LeaderLocator {
 public:
  explicit LeaderLocator(std::minstd_rand& random) noexcept : random_(random) {}

  /// Handles a pong from the server at the address `current`. `addresses` holds the configured addresses.
  /// Returns whether the owner must now dial `link()`.
  ///
  /// A move starts only when two pongs in a row have named the same leader. It does not start if a call from
  /// before the first of those pongs is still in flight, unless that call is a long poll. Such a slow call
  /// may be a send that waits for capacity in a full queue. The move would wait for that send, and meanwhile
  /// hold back the very calls that could free the capacity.
  bool on_pong(const port::Pong& pong, const CallTable& calls, const std::vector<std::string>& addresses,
               const std::string& current, SteadyTime now);

  /// Returns whether the pong names a different leader than the previous pong did, so that a second pong is
  /// needed to confirm the leader.
  bool is_news(const port::Pong& pong) const noexcept {
    return pong.leader && pong.leader->id != last_named_;
  }

  /// Returns the link to the leader. Its id is 0 unless a move is in progress.
  ClientLink& link() noexcept { return link_; }
  /// Returns the peer that must answer on `link()`.
  PeerId leader() const noexcept { return leader_; }
  /// Returns whether new calls must wait for the move.
  bool holds_calls() const noexcept { return link_.is_logged_in; }
  /// Returns the time at which the move is given up.
  SteadyTime deadline() const noexcept { return deadline_; }

  /// Records that the leader has accepted the login. If `is_same_user` is false, the move is given up,
  /// because the client would have different rights at the leader.
  void logged_in(bool is_same_user, SteadyTime now) noexcept;
  /// Returns `nullopt`, except in two cases, in which the method ends the move and returns its link:
  /// - The link has logged in, and no call is in flight. The returned link has `is_logged_in` set, and the
  ///   owner moves to it.
  /// - The deadline has passed. The returned link has `is_logged_in` cleared, and the owner cancels it.
  std::optional<ClientLink> poll(const CallTable& calls, SteadyTime now);
  /// Gives up the move. Returns its connection, which the caller must cancel, or null.
  std::shared_ptr<port::Connection> cancel() noexcept { return take_link().connection; }
  /// Works like `cancel`, and also avoids the link's address in the next attempts.
  std::shared_ptr<port::Connection> fail();

 private:
  std::string choose_address(const std::string& advertised, const std::vector<std::string>& addresses,
                             const std::string& current) const;
  ClientLink take_link() noexcept;
  void pause(SteadyTime now);

  std::minstd_rand& random_;
  /// The leader that the last pong named, and the number of the first call submitted after that pong.
  PeerId last_named_;
  std::uint64_t first_call_after_pong_ = 0;
  ClientLink link_;
  PeerId leader_;
  /// When the link was dialled. The value is cleared when the link has logged in.
  std::optional<SteadyTime> dialled_at_;
  SteadyTime deadline_ = SteadyTime::never();
  /// The addresses at which the leader was not found. The set is cleared whenever a pause between moves
  /// begins.
  std::set<std::string> failed_addresses_;
  /// No move starts before this time.
  SteadyTime paused_until_;
  int failed_rounds_ = 0;
};

}  // namespace peerq::remote
