#pragma once
// The extra connections with which a client looks for a working server while its own is stalled.
//
// Addresses are dialled one after another, without waiting for a dial to fail, so an unreachable host delays
// the search only briefly and a reachable one usually costs a single login. This class keeps the schedule;
// the client dials and talks.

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
  /// What the client has to do now. `dial` is valid until `stop`; `ping` holds link ids.
  struct Actions {
    ClientLink* dial = nullptr;
    std::vector<std::uint64_t> ping;
    Connections cancel;
  };

  bool is_running() const noexcept { return !probes_.empty(); }
  /// The addresses are tried in this order. With `backs_off`, each further dial of one gets more time.
  void start(const std::vector<std::string>& addresses, bool backs_off, SteadyTime now);
  /// Adds the address of the current server, which has had no leader since `leaderless_since`. A load
  /// balancer there may choose another peer for each new connection. Call it right after `start`.
  void add_current(const std::string& address, SteadyTime leaderless_since, SteadyTime now);
  /// `round_trip` is that of the client's own link. `slowdown` applies to repeated dials and pings.
  void set_pace(std::chrono::nanoseconds round_trip, Slowdown slowdown) noexcept {
    round_trip_ = round_trip;
    slowdown_ = slowdown;
  }
  /// Returns the links that are left, for the caller to keep or cancel.
  std::vector<ClientLink> stop();

  Actions poll(SteadyTime now);
  SteadyTime next_poll() const noexcept;

  /// Returns null if the link does not belong to the search.
  ClientLink* find(std::uint64_t link) noexcept;

  // Events of a link that `find` knows.
  void greeted(std::uint64_t link, SteadyTime now) noexcept;
  void logged_in(std::uint64_t link, SteadyTime now) noexcept;
  /// The server has answered a ping, but has no leader.
  /// Returns its connection if it is given up, for the caller to cancel; otherwise null.
  std::shared_ptr<port::Connection> declined(std::uint64_t link, SteadyTime now) noexcept;
  /// Returns the connection, for the caller to cancel. A server that refused the client is tried less often.
  std::shared_ptr<port::Connection> ended(std::uint64_t link, bool was_refused, SteadyTime now) noexcept;

 private:
  struct Probe {
    ClientLink candidate;
    /// Without a connection: the earliest next dial. With one: when it is given up for its silence.
    SteadyTime due_at;
    SteadyTime ping_at = SteadyTime::never();
    /// How often the address has been dialled in this search.
    int dials = 0;
    /// See `add_current`.
    bool is_current = false;
    /// With a connection: when its present step began, and the time for it on a fast network.
    SteadyTime step_at = {};
    Milliseconds step_time{0};
  };

  Probe* probe_of(std::uint64_t link) noexcept;
  void begin_step(Probe& probe, SteadyTime now, Milliseconds on_fast_network) const noexcept;
  SteadyTime next_dial(const Probe& probe) const noexcept;
  SteadyTime next_ping(const Probe& probe) const noexcept;
  static std::shared_ptr<port::Connection> disconnect(Probe& probe, SteadyTime dial_at) noexcept;

  /// One for each address. It does not grow between `start` and `stop`, because the client points into it.
  std::vector<Probe> probes_;
  /// No dial starts before this time.
  SteadyTime dial_at_;
  bool backs_off_ = false;
  std::chrono::nanoseconds round_trip_{0};
  Slowdown slowdown_;
  SteadyTime leaderless_since_;
  /// The last dial of the current address. It outlasts a search, which may end with each call that fails.
  SteadyTime current_dialled_at_;
};

}  // namespace peerq::remote
