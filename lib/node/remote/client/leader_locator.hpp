#pragma once
// Moves a client from a peer that forwards its calls to the leader, which saves a hop.
//
// A forwarding peer names the leader in each pong. The client dials the leader while its current connection
// stays in use. Once the new link has logged in, no new call is sent until all calls in flight are answered;
// long polls are cancelled and resent to the leader (S81). So no call is applied twice, and no send overtakes
// another. If the address is unreachable or leads to another peer, the client stays where it is.
// The greeting must show the same cluster and the named peer before the client logs in.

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

/// Decides when and where to move, and holds the link to the leader until then. The owner dials and talks.
/// **Ownership** `random` outlives it. **Thread** one at a time.
class LeaderLocator {
 public:
  explicit LeaderLocator(std::minstd_rand& random) noexcept : random_(random) {}

  /// Takes a pong from the server at `current`; `addresses` are the configured ones. Returns whether the
  /// owner is to dial `link()`. The leader must be named by two pongs in a row. The client does not move
  /// while a call has been pending for that long, because a send may wait for capacity that later calls free.
  bool on_pong(const port::Pong& pong, const CallTable& calls, const std::vector<std::string>& addresses,
               const std::string& current, SteadyTime now);

  /// Whether the pong names a leader that another one has yet to confirm.
  bool is_news(const port::Pong& pong) const noexcept {
    return pong.leader && pong.leader->id != last_named_;
  }

  /// The link to the leader. Its id is 0 unless a move is in progress.
  ClientLink& link() noexcept { return link_; }
  /// The peer that must answer on `link()`.
  PeerId leader() const noexcept { return leader_; }
  /// Whether new calls must wait for the move.
  bool holds_calls() const noexcept { return link_.is_logged_in; }
  /// When the move is given up.
  SteadyTime deadline() const noexcept { return deadline_; }

  /// The leader has accepted the login. As another user the client would have other rights, and stays.
  void logged_in(bool is_same_user, SteadyTime now) noexcept;
  /// Returns the link once no call is in flight or the deadline has passed. The owner moves to it if it
  /// `is_logged_in`, and cancels it otherwise.
  std::optional<ClientLink> poll(const CallTable& calls, SteadyTime now);
  /// Gives up the move, and returns its connection, or null, for the caller to cancel.
  std::shared_ptr<port::Connection> cancel() noexcept { return take_link().connection; }
  /// Like `cancel`, and avoids the address in the next attempts.
  std::shared_ptr<port::Connection> fail();

 private:
  std::string choose_address(const std::string& advertised, const std::vector<std::string>& addresses,
                             const std::string& current) const;
  ClientLink take_link() noexcept;
  void pause(SteadyTime now);

  std::minstd_rand& random_;
  /// The leader in the last pong, and the number of the first call submitted after it.
  PeerId last_named_;
  std::uint64_t first_call_after_pong_ = 0;
  ClientLink link_;
  PeerId leader_;
  /// Set until the link has logged in.
  std::optional<SteadyTime> dialled_at_;
  SteadyTime deadline_ = SteadyTime::never();
  /// Addresses at which the leader was not found since the last pause.
  std::set<std::string> failed_addresses_;
  /// No move starts before this time.
  SteadyTime paused_until_;
  int failed_rounds_ = 0;
};

}  // namespace peerq::remote
