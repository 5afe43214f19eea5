#pragma once
// Manages the probes of a client. A probe is an extra connection with which the client looks for a working
// server while its current server is stalled.
//
// The dials are staggered: each starts shortly after the previous dial, without waiting for that dial to
// fail. An unreachable host therefore delays the search only briefly. A working server usually responds
// before the next dial starts, so most searches cost a single login. This class only keeps the schedule. The
// client does the dialling and sends the pings.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/time.hpp"
#include "remote/client/client_link.hpp"
#include "remote/client/keep_alive.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class ServerSearch {
 public:
  /// What the client has to do now. `dial` is the link to dial, or null, and stays valid until `stop`. `ping`
  /// holds the ids of the links to ping.
  struct Actions {
    ClientLink* dial = nullptr;
    std::vector<std::uint64_t> ping;
    Connections cancel;
  };

  bool is_running() const noexcept { return !probes_.empty(); }
  /// Starts a search that tries the addresses in this order. If `backs_off` is set, each repeated dial of an
  /// address gets a longer timeout.
  void start(const std::vector<std::string>& addresses, bool backs_off, SteadyTime now);
  /// Adds the address of the current server, which has had no leader since `leaderless_since`. Dialling that
  /// address again can help, because a load balancer there may choose another peer for each new connection.
  /// Call this method right after `start`.
  void add_current(const std::string& address, SteadyTime leaderless_since, SteadyTime now);
  /// Sets the timing of the search. `round_trip` is the round-trip time of the client's current link, and
  /// `slowdown` delays repeated dials and pings.
  void set_pace(std::chrono::nanoseconds round_trip, Slowdown slowdown) noexcept {
    round_trip_ = round_trip;
    slowdown_ = slowdown;
  }
  /// Ends the search, and returns the probes that still have a connection. The caller keeps or cancels them.
  std::vector<ClientLink> stop();

  Actions poll(SteadyTime now);
  SteadyTime next_poll() const noexcept;

  /// Returns null if the link does not belong to the search.
  ClientLink* find(std::uint64_t link) noexcept;

  // The following methods report events of a link. The link must belong to the search.
  void greeted(std::uint64_t link, SteadyTime now) noexcept;
  void logged_in(std::uint64_t link, SteadyTime now) noexcept;
  /// Records that the probe's server has answered a ping, but the client has decided not to move there,
  /// usually because that server has no leader. If this ends the probe, returns the probe's connection, which
  /// the caller must cancel. Otherwise returns null.
  std::shared_ptr<port::Connection> declined(std::uint64_t link, SteadyTime now) noexcept;
  /// Records that the probe has ended, and returns its connection, which the caller must cancel. A server
  /// that refused the client is dialled less often.
  std::shared_ptr<port::Connection> ended(std::uint64_t link, bool was_refused, SteadyTime now) noexcept;

 private:
  struct Probe {
    ClientLink candidate;
    /// If the probe has no connection, this is the earliest time of its next dial. Otherwise it is the time
    /// at which the probe is given up unless the server responds.
    SteadyTime due_at;
    SteadyTime ping_at = SteadyTime::never();
    /// How often the address has been dialled in this search.
    int dials = 0;
    /// Whether this is the address of the current server; see `add_current`.
    bool is_current = false;
    /// When the connection's current step (dial, login or ping) began, and that step's timeout on a fast
    /// network.
    SteadyTime step_at = {};
    Milliseconds step_time{0};
  };

  Probe* probe_of(std::uint64_t link) noexcept;
  void begin_step(Probe& probe, SteadyTime now, Milliseconds on_fast_network) const noexcept;
  SteadyTime next_dial(const Probe& probe) const noexcept;
  SteadyTime next_ping(const Probe& probe) const noexcept;
  static std::shared_ptr<port::Connection> disconnect(Probe& probe, SteadyTime dial_at) noexcept;

  /// One probe for each address. The vector must not grow while the search is running, because the client
  /// holds pointers into it.
  std::vector<Probe> probes_;
  /// No dial starts before this time.
  SteadyTime dial_at_;
  bool backs_off_ = false;
  std::chrono::nanoseconds round_trip_{0};
  Slowdown slowdown_;
  SteadyTime leaderless_since_;
  /// When the current server's address was last dialled by any search. The value is kept between searches,
  /// because a search stops when the last pending call fails, and the next call starts a new search. Without
  /// the value, each new search would dial that address at once.
  SteadyTime current_dialled_at_;
};

}  // namespace peerq::remote
