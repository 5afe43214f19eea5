#pragma once
// The connections that a forwarding peer has left, kept logged in for when it returns to their servers.
// During an election it goes from one replica to the next many times, and each new connection would cost both
// sides a TLS handshake.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "remote/client/client_link.hpp"

namespace peerq::remote {

/// Holds at most one link for each address. Methods that give up connections return them, or null, for the
/// caller to cancel. **Thread** one at a time.
class SpareLinks {
 public:
  /// The link must be logged in and have no call in flight.
  std::shared_ptr<port::Connection> keep(ClientLink link, SteadyTime now) {
    Spare& spare = spares_[link.address];
    link.is_logged_in = true;
    return std::exchange(spare, {std::move(link), now + lifetime}).link.connection;
  }

  std::optional<ClientLink> take(const std::string& address) {
    auto spare = spares_.extract(address);
    return spare ? std::optional(std::move(spare.mapped().link)) : std::nullopt;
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

  struct Spare {
    ClientLink link;
    SteadyTime expires_at;
  };

  std::map<std::string, Spare> spares_;
};

}  // namespace peerq::remote
