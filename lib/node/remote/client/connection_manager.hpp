#pragma once
// Keeps a client connected to the best available server.
//
// One link carries the calls (`Connector`). Two components may hold further links that can replace it.
// `LeaderLocator` connects to the leader while the server is a peer that forwards. `ServerSearch` probes the
// other addresses while the server is frozen, unreachable or cut off from its cluster (`ServerHealth`), and
// the client moves to the first server that reports a leader. The old link stays in use until then, so a
// server that is merely slow loses nothing, and a client that has nowhere better to go stays where it is.
// If the only address has no leader, it is probed itself, since it may be a load balancer's.
//
// A forwarding peer changes its server with each refusal and each new leader. It keeps the links that it
// leaves (`SpareLinks`), so that an election costs at most one connection to each replica, however long it
// takes. A search also keeps the unfinished dials that it leaves. Otherwise a handshake that takes longer
// than the search would be abandoned and repeated without end.

#include <atomic>
#include <cstdint>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "remote/client/call_dispatcher.hpp"
#include "remote/client/connector.hpp"
#include "remote/client/keep_alive.hpp"
#include "remote/client/leader_locator.hpp"
#include "remote/client/server_health.hpp"
#include "remote/client/server_search.hpp"

namespace peerq::remote {

/// Work that a client collects under its lock and performs, in this order, after releasing it.
struct ClientEffects {
  /// Connections to cancel; may contain nulls.
  Connections cancel;
  /// The first attempt to connect has succeeded or failed.
  bool ends_first_connect = false;
  /// Calls may have finished, or the connection has changed.
  bool made_progress = false;
  node::Done done;
  /// There may be something new to send.
  bool flushes = false;
};

/// Takes the events of all links, by their ids, and tells the dispatcher when its calls must be resent or
/// failed. Events of links that it has given up are ignored.
/// **Ownership** the constructor's arguments outlive it. **Thread** one at a time, except `principal`.
class ConnectionManager {
 public:
  enum class GreetingResult : std::uint8_t {
    accepted,
    /// Accepted, but the current link has reached another cluster than before. That is no error: a cluster
    /// that was restored or recovered has a new id, and keeps its clients (S58).
    cluster_changed,
    /// An additional link has reached another peer or cluster than expected.
    unexpected
  };

  /// What the owner has to do after `poll`, once it has released its lock.
  struct Actions {
    /// The current link, if it has been silent for too long and is to be ended; otherwise 0.
    std::uint64_t silent_link = 0;
    Connections cancel;
    std::vector<std::uint64_t> ping;
    /// What the pings ask for; see `port::Ping`.
    std::uint32_t keep_alive_ms = 0;
  };

  ConnectionManager(const ClientConfig& config, const port::Clock& clock, ClientTimer& timer,
                    std::minstd_rand& random, CallDispatcher& dispatcher, Connector::Dial dial);

  const Connector& connector() const noexcept { return connector_; }
  /// The user that the client is logged in as. **Thread** any.
  PrincipalId principal() const noexcept { return PrincipalId(principal_.load(std::memory_order_relaxed)); }
  /// Returns null if the link was given up.
  ClientLink* find(std::uint64_t id) noexcept;
  /// Whether new calls must wait for a move to the leader, or for the restart after a refusal.
  bool holds_calls() const noexcept {
    return locator_.holds_calls() || dispatcher_.backoff().restart_at() != SteadyTime::never();
  }
  bool is_stalled() const { return !connector_.is_ready() || health_.stalls_at(false) <= clock_.steady(); }
  /// Whether the client has only been waiting for a while, and saves traffic.
  bool is_dormant() const;
  /// The error for a call whose deadline passes now.
  Error timeout_error() const;

  /// Dials the next address. Requires that there is one, and no current link.
  void connect();
  /// For a client that dials on demand: dials once, unless it has a link, has no address, or is pausing.
  void connect_if_idle();
  /// Leaves the current server, and connects to the first of `addresses` if there is one. Returns a
  /// connection for the caller to cancel, or null. A server that is among them stays the current one if its
  /// link works in both directions.
  std::shared_ptr<port::Connection> redirect(std::vector<std::string> addresses, node::Done& done);
  /// Gives up moving to the leader, for good. Returns the connection to it, or null.
  std::shared_ptr<port::Connection> stop_following_leader() noexcept;
  /// Gives up all links, for good. Returns their connections, possibly with nulls.
  Connections close();

  /// Pending calls shorten the ping interval, and justify a search for another server.
  void on_call_added();
  /// The same for a receive that waits until this time. If it only renews an earlier one, nothing has
  /// changed.
  void on_long_poll_added(SteadyTime wait_until);
  void on_open(std::uint64_t id);
  void on_ping(std::uint64_t id);
  GreetingResult on_greeting(std::uint64_t id, const port::Greeting& greeting);
  void on_welcome(std::uint64_t id, const port::Welcome& welcome, SteadyTime login_sent_at,
                  ClientEffects& effects);
  void on_pong(std::uint64_t id, const port::Pong& pong, ClientEffects& effects);
  /// The current link has received the answer to a pending call.
  void on_answer();
  void on_end(std::uint64_t id, const Error& why, ClientEffects& effects);

  /// Replaces or restarts the current link if that is due, or gives up a move to the leader. Returns the
  /// connection that is no longer needed, or null.
  std::shared_ptr<port::Connection> maybe_switch(SteadyTime now, node::Done& done);
  Actions poll(SteadyTime now);
  SteadyTime next_deadline() const;

 private:
  /// As `redirect`, but always leaves the current link and resends the calls.
  std::shared_ptr<port::Connection> start_over(std::vector<std::string> addresses, node::Done& done);
  /// Leaves a link that has not logged in. Returns its connection, or null if it has become a spare one.
  std::shared_ptr<port::Connection> leave_unfinished(ClientLink link, SteadyTime now);
  /// Returns the connections to cancel.
  Connections stop_search(SteadyTime now);
  bool is_link_reusable() const;
  bool has_calls_in_flight() const;
  bool wants_link() const noexcept { return !dials_on_demand_ || !dispatcher_.calls().empty(); }
  void become_ready(SteadyTime now);
  std::shared_ptr<port::Connection> move_to(ClientLink next, SteadyTime now, node::Done& done);
  void on_probe_pong(ClientLink& probe, const port::Pong& pong, SteadyTime now, ClientEffects& effects);
  void end_probe(std::uint64_t id, bool was_refused, ClientEffects& effects);
  Actions poll_search(SteadyTime now);
  SteadyTime search_at() const;
  bool favours_speed() const noexcept;
  bool watches_server() const;
  Slowdown dial_slowdown() const;
  SteadyTime dial_at() const;
  std::chrono::nanoseconds ping_interval(bool is_busy) const;
  SteadyTime ping_at() const;
  SteadyTime idle_ping_at() const;
  SteadyTime sample_at() const;
  SteadyTime silent_at() const;
  bool has_outlived_partition() const;

  const bool forwards_;
  /// A peer has a client for each spread shard. Most are idle, and must cost nothing when leaders change.
  const bool dials_on_demand_;
  /// See `ClientConfig::directory`.
  const bool is_local_;
  const std::shared_ptr<const KnownPeers> known_peers_;
  const port::Clock& clock_;
  ClientTimer& timer_;
  std::minstd_rand& random_;
  CallDispatcher& dispatcher_;
  Connector connector_;
  ServerHealth health_;
  KeepAlive keep_alive_;
  ServerSearch search_;
  LeaderLocator locator_;
  /// False for a forwarding peer, which is told where the leader is, for a local client, and once the client
  /// is closing.
  bool follows_leader_;
  /// True until a login has succeeded or every address has failed, unless the client dials on demand.
  bool is_first_connect_ = !dials_on_demand_;
  /// A long poll was added since the last dial, which is therefore repeated without a slowdown.
  bool has_new_long_poll_ = false;
  /// Whether `principal_` is known.
  bool has_logged_in_ = false;
  std::atomic<std::uint64_t> principal_{0};
};

}  // namespace peerq::remote
