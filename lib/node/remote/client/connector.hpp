#pragma once
// The connection that carries a client's calls, and which address to dial when it ends.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "remote/client/client_link.hpp"

namespace peerq::remote {

/// The connections that a forwarding peer has left, kept open for when it returns to their servers.
/// During an election it goes from one replica to the next many times, and each new connection would cost
/// both sides a TLS handshake. Holds at most one link for each address. Methods that give up connections
/// return them, or null, for the caller to cancel. **Thread** one at a time.
class SpareLinks {
 public:
  /// The link must be logged in and have no call in flight.
  std::shared_ptr<port::Connection> keep(ClientLink link, SteadyTime now) {
    Spare& spare = spares_[link.address];
    link.is_logged_in = true;
    return std::exchange(spare, {std::move(link), now + lifetime}).link.connection;
  }

  /// Lets a dial or login go on. Its time is not renewed when it is kept again, since it may be dead.
  std::shared_ptr<port::Connection> keep_unfinished(ClientLink link, SteadyTime now) {
    const SteadyTime due_at = std::min(link.login_due_at, now + link.give_up_time(unfinished_lifetime));
    if (due_at <= now || spares_.contains(link.address)) return std::move(link.connection);
    link.login_due_at = due_at;
    Spare& spare = spares_[link.address];
    spare = {std::move(link), due_at};
    return nullptr;
  }

  /// Returns null unless the link is a spare one that has yet to log in.
  ClientLink* find_unfinished(std::uint64_t id) noexcept {
    for (auto& [address, spare] : spares_) {
      if (spare.link.id == id && !spare.link.is_logged_in) return &spare.link;
    }
    return nullptr;
  }

  void abandon_unfinished(SteadyTime now) noexcept {
    for (auto& [address, spare] : spares_) {
      if (spare.link.is_logged_in) continue;
      spare.expires_at = now;
      spare.is_abandoned = true;
    }
  }

  std::optional<ClientLink> take(const std::string& address) {
    const auto found = spares_.find(address);
    if (found == spares_.end() || found->second.is_abandoned) return std::nullopt;
    return std::move(spares_.extract(found).mapped().link);
  }

  /// Does nothing unless the link is a spare one.
  std::shared_ptr<port::Connection> remove(std::uint64_t id) {
    const auto found = std::ranges::find(spares_, id, [](const auto& one) { return one.second.link.id; });
    return found == spares_.end() ? nullptr : std::move(spares_.extract(found).mapped().link.connection);
  }

  /// Appends the connections whose time has ended by `now`.
  void expire(SteadyTime now, Connections& expired) {
    for (auto next = spares_.begin(); next != spares_.end();) {
      const auto here = next++;
      if (here->second.expires_at <= now) expired.push_back(spares_.extract(here).mapped().link.connection);
    }
  }

  SteadyTime next_deadline() const noexcept {
    SteadyTime next = SteadyTime::never();
    for (const auto& [address, spare] : spares_) next = std::min(next, spare.expires_at);
    return next;
  }

 private:
  /// A spare link sends no pings, and a server drops a connection after a minute of silence.
  static constexpr std::chrono::seconds lifetime{30};
  static constexpr std::chrono::seconds unfinished_lifetime{6};

  struct Spare {
    ClientLink link;
    SteadyTime expires_at;
    /// It only waits for `expire`.
    bool is_abandoned = false;
  };

  std::map<std::string, Spare> spares_;
};

/// Methods that give up a connection return it, or null, for the caller to cancel.
/// **Ownership** `random` outlives it. **Thread** one at a time.
class Connector {
 public:
  /// Starts a connection to `link.address`, whose events are to carry `link.id`. A link that is logged in
  /// already is a spare one: its connection is restarted, pinged and returned instead.
  using Dial = std::function<std::shared_ptr<port::Connection>(const ClientLink& link, Milliseconds timeout)>;

  enum class Stage : std::uint8_t {
    waiting,     ///< No connection until `dial_at`.
    connecting,  ///< Dialling, logging in, or waiting for the pong of a spare link.
    ready,       ///< Logged in.
    closed
  };

  /// `forwards`: see `ClientConfig`. `is_local`: see `ClientConfig::directory`.
  Connector(std::vector<std::string> addresses, bool forwards, Dial dial, std::minstd_rand& random,
            bool is_local = false);

  Stage stage() const noexcept { return stage_; }
  bool is_ready() const noexcept { return stage_ == Stage::ready; }
  /// Whether the current link is in its dial or its login.
  bool is_unfinished() const noexcept { return stage_ == Stage::connecting && !link_.is_logged_in; }
  /// The current link. Its address and cluster outlast the connection.
  ClientLink& link() noexcept { return link_; }
  const ClientLink& link() const noexcept { return link_; }
  const std::vector<std::string>& addresses() const noexcept { return addresses_; }
  bool has_other_address() const;
  SpareLinks& spares() noexcept { return spares_; }
  const SpareLinks& spares() const noexcept { return spares_; }
  /// In the waiting stage: when to dial next.
  SteadyTime dial_at() const noexcept { return dial_at_; }
  /// Why the last connection or attempt ended; ok if none has.
  const Error& last_error() const noexcept { return last_error_; }
  /// Whether as many attempts in a row have failed as there are addresses.
  bool has_tried_all() const noexcept { return failures_ >= addresses_.size(); }
  /// Whether all addresses have failed, the last with a refusal that other servers would repeat.
  bool is_refused() const noexcept;
  /// The factor for dial and login timeouts. It grows with each failed round, because the server may have a
  /// thousand clients to log in. With several addresses it stays small, because another may be back already.
  int patience() const noexcept;

  /// Dials the next address as the current link. Requires an address.
  void dial_next();
  /// Dials `link.address` as an additional link, which the caller keeps. Both use a spare link if they can.
  void dial(ClientLink& link);
  void logged_in() noexcept;
  /// The server has answered a call or a ping on the current link.
  void answered() noexcept { unanswered_logins_ = 0; }
  /// Makes `next` the current link.
  std::shared_ptr<port::Connection> replace(ClientLink next);
  /// Records why the current link has ended, and schedules the next dial.
  std::shared_ptr<port::Connection> lost(Error why, SteadyTime now);
  /// Starts over with these addresses, without scheduling a dial.
  std::shared_ptr<port::Connection> reset(std::vector<std::string> addresses);
  /// Keeps the current link, whose address must be among these.
  void set_addresses(std::vector<std::string> addresses);
  std::shared_ptr<port::Connection> close() noexcept { return disconnect(Stage::closed); }

 private:
  std::chrono::nanoseconds redial_pause(bool was_ready, bool was_reached);
  std::shared_ptr<port::Connection> disconnect(Stage stage) noexcept;

  std::vector<std::string> addresses_;
  const bool forwards_;
  const bool is_local_;
  const Dial dial_;
  std::minstd_rand& random_;
  Stage stage_ = Stage::waiting;
  /// Its id is 0 in the stages `waiting` and `closed`, so events of an earlier connection do not match it.
  ClientLink link_;
  SpareLinks spares_;
  std::uint64_t last_id_ = 0;
  /// The index of the address that `dial_next` uses. It is in range unless there is no address.
  std::size_t next_address_ = 0;
  /// Attempts in a row that ended before the login.
  std::uint32_t failures_ = 0;
  /// Connections in a row that ended after the login, but before any answer.
  std::uint32_t unanswered_logins_ = 0;
  Error last_error_;
  SteadyTime dial_at_ = SteadyTime::never();
};

/// Whether a connection ended for a reason that a retry or another address is unlikely to fix.
bool is_refusal(errc code) noexcept;

}  // namespace peerq::remote
