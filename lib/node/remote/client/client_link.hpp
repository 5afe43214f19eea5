#pragma once
// One of a client's connections, with what its handshake has established.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/handshake.hpp"
#include "peerq/port/transport.hpp"
#include "remote/client/server_time.hpp"
#include "remote/progress_monitor.hpp"

namespace peerq::remote {

class DirectRoute;

using Connections = std::vector<std::shared_ptr<port::Connection>>;

struct ClientLink {
  std::string address;
  /// Unique among the client's connections; 0 while there is no connection.
  std::uint64_t id = 0;
  std::shared_ptr<port::Connection> connection = nullptr;
  /// From the server's greeting.
  ClusterId cluster = {};
  std::uint64_t features = 0;
  port::Nonce nonce = {};
  /// From the server's welcome.
  PrincipalId principal = {};
  ServerTime server_time = {};
  /// Set with each welcome; null unless the server is in this process. It then carries all calls.
  std::shared_ptr<DirectRoute> route = nullptr;
  /// Of a link that carries no calls yet: it has logged in as the client's user, and could take over. A spare
  /// link may have this set when it is dialled.
  bool is_logged_in = false;
  /// Until when it may be a spare link without having logged in. Set when it first becomes one.
  SteadyTime login_due_at = SteadyTime::never();
  /// The peer that has greeted.
  PeerId peer = {};
  /// When the hello was sent, and how long the greeting took.
  SteadyTime opened_at = SteadyTime::never();
  std::chrono::nanoseconds greeting_time{0};

  /// For a link that carries no calls: how long it may take for its next step.
  std::chrono::nanoseconds give_up_time(std::chrono::nanoseconds on_fast_network) const noexcept {
    return os::give_up_time(on_fast_network, round_trip_of(connection.get()));
  }
};

}  // namespace peerq::remote
