#pragma once
// The extra connections with which a client looks for a working server while its own is stalled.
//
// Addresses are dialled one after another, without waiting for a dial to fail, so an unreachable host delays
// the search only briefly and a reachable one usually costs a single login. This class keeps the schedule;
// the client dials and talks.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/transport.hpp"
#include "remote/client/server_time.hpp"

namespace peerq::remote {

/// A connection that carries no calls yet.
struct Candidate {
  std::string address;
  /// The client's number for the connection; 0 while there is none.
  std::uint64_t link = 0;
  std::shared_ptr<port::Connection> connection = nullptr;
  /// From the server's greeting and welcome.
  ClusterId cluster = {};
  std::uint64_t features = 0;
  PrincipalId principal = {};
  ServerTime server_time = {};
  bool is_logged_in = false;
};

/// **Thread** one.
class ServerSearch {
 public:
  using Connections = std::vector<std::shared_ptr<port::Connection>>;

  /// What the client has to do now. The candidates are valid until `stop`.
  struct Actions {
    Candidate* dial = nullptr;
    std::vector<std::uint64_t> ping;
    Connections cancel;
  };

  bool is_running() const noexcept { return !probes_.empty(); }
  /// The addresses are tried in this order.
  void start(const std::vector<std::string>& addresses, SteadyTime now);
  /// Returns the connections that are left, for the caller to cancel.
  Connections stop();

  Actions poll(SteadyTime now);
  SteadyTime next_poll() const noexcept;

  /// Null if the connection is not one of the search.
  Candidate* find(std::uint64_t link) noexcept;
  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) const noexcept;

  // Events of a connection that `find` knows.
  void greeted(std::uint64_t link, SteadyTime now) noexcept;
  void logged_in(std::uint64_t link, SteadyTime now) noexcept;
  /// The server has answered a ping, but has no leader.
  void declined(std::uint64_t link, SteadyTime now) noexcept;
  /// Returns the connection, for the caller to cancel. A server that refused the client is tried less often.
  std::shared_ptr<port::Connection> ended(std::uint64_t link, bool was_refused, SteadyTime now) noexcept;

 private:
  struct Probe {
    Candidate candidate;
    /// Without a connection: the earliest next dial. With one: when it is given up for its silence.
    SteadyTime due_at;
    SteadyTime ping_at = SteadyTime::never();
  };

  Probe* probe_of(std::uint64_t link) noexcept;
  static std::shared_ptr<port::Connection> disconnect(Probe& probe, SteadyTime dial_at) noexcept;

  std::vector<Probe> probes_;
  /// No dial starts before this time.
  SteadyTime dial_at_;
};

}  // namespace peerq::remote
