#pragma once
// One of a client's connections, and the results of its handshake. In the handshake, the client sends a
// *hello*, and the server answers with a *greeting*. The client then logs in, and the server accepts the
// login with a *welcome*.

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

using Connections = std::vector<std::shared_ptr<port::Connection>>;

struct ClientLink {
  std::string address;
  /// The link's id, which is unique among the client's connections. It is 0 while there is no connection.
  std::uint64_t id = 0;
  std::shared_ptr<port::Connection> connection = nullptr;
  /// These two fields come from the server's greeting.
  ClusterId cluster = {};
  std::uint64_t features = 0;
  /// These two fields come from the server's welcome.
  PrincipalId principal = {};
  ServerTime server_time = {};
  /// Whether the link has logged in as the client's user, so that the client could move its calls to this
  /// link. The flag is meaningful only for a link that carries no calls yet. If the flag is set,
  /// `Connector::Dial` reuses the link's open connection instead of dialling (`SpareLinks`).
  bool is_logged_in = false;
  /// If the client switches to another server before this link has logged in, `SpareLinks` lets the login
  /// continue until this time. The time is set at the first such switch, and is never extended.
  SteadyTime login_due_at = SteadyTime::never();
  /// The id of the peer that sent the greeting.
  PeerId peer = {};
  /// When the client sent the hello, and how long it then waited for the greeting.
  SteadyTime opened_at = SteadyTime::never();
  std::chrono::nanoseconds greeting_time{0};

  /// Returns the timeout for the next step (dial, login or ping) of a link that carries no calls. The result
  /// is `on_fast_network`, or more if the link's round-trip time is long.
  std::chrono::nanoseconds give_up_time(std::chrono::nanoseconds on_fast_network) const noexcept {
    return os::give_up_time(on_fast_network, round_trip_of(connection.get()));
  }
};

}  // namespace peerq::remote
