#pragma once
// Holds the connection that carries a client's calls, and decides which address to dial when that connection
// ends.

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

/// Holds spare links, which are connections that a forwarding peer keeps open after it has switched to
/// another server, so that it can switch back. During an election the peer goes from one replica to the next
/// many times, and each new connection would cost both sides a TLS handshake. There is at most one spare link
/// for each address. A method that gives up a connection returns it, and the caller must cancel it; null
/// means that there is nothing to cancel. **Thread** one at a time.
class SpareLinks {
 public:
  /// Keeps the link, in place of any other spare link to its address. The link must be logged in and have no
  /// call in flight.
  std::shared_ptr<port::Connection> keep(ClientLink link, SteadyTime now) {
    Spare& spare = spares_[link.address];
    link.is_logged_in = true;
    return std::exchange(spare, {std::move(link), now + lifetime}).link.connection;
  }

  /// Keeps a link whose dial or login is still in progress, so that it can finish. The link must log in by a
  /// deadline, which is set only the first time that the link is kept. Otherwise a dead link would get a new
  /// deadline each time that the client tries it and leaves it again, and would never expire.
  std::shared_ptr<port::Connection> keep_unfinished(ClientLink link, SteadyTime now) {
    const SteadyTime due_at = std::min(link.login_due_at, now + link.give_up_time(unfinished_lifetime));
    if (due_at <= now || spares_.contains(link.address)) return std::move(link.connection);
    link.login_due_at = due_at;
    Spare& spare = spares_[link.address];
    spare = {std::move(link), due_at};
    return nullptr;
  }

  /// Returns the spare link with this id if it has not logged in yet. Otherwise returns null.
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

  /// Removes the spare link with this id, and returns its connection. Returns null if there is no such spare
  /// link.
  std::shared_ptr<port::Connection> remove(std::uint64_t id) {
    const auto found = std::ranges::find(spares_, id, [](const auto& one) { return one.second.link.id; });
    return found == spares_.end() ? nullptr : std::move(spares_.extract(found).mapped().link.connection);
  }

  /// Removes the spare links that have expired by `now`, and appends their connections to `expired`.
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
  /// How long a logged-in spare link is kept. The time must stay below a minute, because a spare link sends
  /// no pings, and a server drops a connection after a minute of silence.
  static constexpr std::chrono::seconds lifetime{30};
  static constexpr std::chrono::seconds unfinished_lifetime{6};

  struct Spare {
    ClientLink link;
    SteadyTime expires_at;
    /// Whether the link must not be reused. It then stays here only until `expire` removes it.
    bool is_abandoned = false;
  };

  std::map<std::string, Spare> spares_;
};

/// Holds the current link, which carries the client's calls, and schedules the dials. A method that gives up
/// a connection returns it, and the caller must cancel it; null means that there is nothing to cancel.
/// **Ownership** `random` must outlive the connector. **Thread** one at a time.
class Connector {
 public:
  /// Starts a connection to `link.address`, and returns it. The connection's events must carry `link.id`.
  ///
  /// If `link` is already logged in, it is a spare link, and the function does not dial. It tells the server
  /// to treat the existing connection as new (`restart_forwarding`), sends a ping, and returns that
  /// connection.
  using Dial = std::function<std::shared_ptr<port::Connection>(const ClientLink& link, Milliseconds timeout)>;

  enum class Stage : std::uint8_t {
    waiting,     ///< No connection until `dial_at`.
    connecting,  ///< Dialling, logging in, or waiting for the pong of a spare link.
    ready,       ///< Logged in.
    closed
  };

  /// `forwards` is `ClientConfig::forwards`, and `is_local` says whether `ClientConfig::directory` is set.
  Connector(std::vector<std::string> addresses, bool forwards, Dial dial, std::minstd_rand& random,
            bool is_local = false);

  Stage stage() const noexcept { return stage_; }
  bool is_ready() const noexcept { return stage_ == Stage::ready; }
  /// Returns whether the current link is still dialling or logging in.
  bool is_unfinished() const noexcept { return stage_ == Stage::connecting && !link_.is_logged_in; }
  /// Returns the current link. Its address and cluster id remain set after its connection has ended.
  ClientLink& link() noexcept { return link_; }
  const ClientLink& link() const noexcept { return link_; }
  const std::vector<std::string>& addresses() const noexcept { return addresses_; }
  bool has_other_address() const;
  SpareLinks& spares() noexcept { return spares_; }
  const SpareLinks& spares() const noexcept { return spares_; }
  /// Returns when to dial next. The result is meaningful only in the waiting stage.
  SteadyTime dial_at() const noexcept { return dial_at_; }
  /// Returns why the last connection or dial ended, or ok if none has ended yet. If the connector was created
  /// without addresses or has just been `reset`, the error says that no server has answered.
  const Error& last_error() const noexcept { return last_error_; }
  /// Returns whether as many attempts in a row have failed as there are addresses.
  bool has_tried_all() const noexcept { return failures_ >= addresses_.size(); }
  /// Returns whether all addresses have failed, and the last failure was a refusal that every server would
  /// give, such as for a wrong password.
  bool is_refused() const noexcept;
  /// Returns the factor by which dial and login timeouts are multiplied. It grows each time that all
  /// addresses have failed, because the server may be busy logging in a thousand clients. With several
  /// addresses the factor stays small, because a long wait for one server would delay the dial to another
  /// server that may already be back.
  int patience() const noexcept;

  /// Dials the next address, and makes that link the current link. There must be at least one address.
  void dial_next();
  /// Dials `link.address` as an additional link, which the caller keeps. This method and `dial_next` reuse a
  /// spare link to the address if there is one.
  void dial(ClientLink& link);
  void logged_in() noexcept;
  /// Records that the server has answered a call or a ping on the current link.
  void answered() noexcept { unanswered_logins_ = 0; }
  /// Makes `next` the current link.
  std::shared_ptr<port::Connection> replace(ClientLink next);
  /// Records why the current link has ended, and schedules the next dial.
  std::shared_ptr<port::Connection> lost(Error why, SteadyTime now);
  /// Gives up the current link, replaces the addresses, and forgets earlier failures. Does not schedule a
  /// dial.
  std::shared_ptr<port::Connection> reset(std::vector<std::string> addresses);
  /// Replaces the addresses and keeps the current link, whose address must be in the new list.
  void set_addresses(std::vector<std::string> addresses);
  std::shared_ptr<port::Connection> close() noexcept { return disconnect(Stage::closed); }

 private:
  std::size_t record_retries_max(errc code) const noexcept;
  std::chrono::nanoseconds redial_pause(bool was_ready, bool was_reached);
  std::shared_ptr<port::Connection> disconnect(Stage stage) noexcept;

  std::vector<std::string> addresses_;
  const bool forwards_;
  const bool is_local_;
  const Dial dial_;
  std::minstd_rand& random_;
  Stage stage_ = Stage::waiting;
  /// The current link. Its id is 0 in the stages `waiting` and `closed`, so that late events of an earlier
  /// connection do not match it.
  ClientLink link_;
  SpareLinks spares_;
  std::uint64_t last_id_ = 0;
  /// The index of the address that `dial_next` uses. It is in range unless there is no address.
  std::size_t next_address_ = 0;
  /// The number of consecutive attempts that ended before the login succeeded. An attempt includes its
  /// `record_retries_`, which are further dials of the same name.
  std::uint32_t failures_ = 0;
  std::size_t record_retries_ = 0;
  /// The `port::Connection::record_count` of the last connection that has ended.
  std::size_t record_count_ = 0;
  /// The number of logins since a server last answered a call or a ping.
  std::uint32_t unanswered_logins_ = 0;
  Error last_error_;
  SteadyTime dial_at_ = SteadyTime::never();
};

/// Returns whether the error that ended a connection is a refusal, such as a failed login. A retry or another
/// address is unlikely to fix a refusal.
bool is_refusal(errc code) noexcept;

}  // namespace peerq::remote
