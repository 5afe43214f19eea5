#pragma once
// Keeps a client connected to the best available server.
//
// A *link* is one connection to a server. One link, the current link, carries the calls (`Connector`). Two
// components may hold additional links that can replace it:
// - `LeaderLocator` connects to the leader if the current server is a follower, which forwards the calls.
// - `ServerSearch` probes the other addresses while the current server is frozen, unreachable or cut off from
//   its cluster (`ServerHealth`). The client moves to the first server that reports a leader.
//
// The current link stays in use until the move. Nothing is therefore lost if the server was merely slow, and
// a client that finds no better server stays connected.
//
// Even a client with only one address starts a search if its server has no leader. The search dials that
// address again, because a load balancer there may choose another peer.
//
// A *forwarding peer* (a follower that forwards calls to the leader) is itself a client. It changes its
// server often: whenever a server refuses its calls, and whenever a new leader is elected. It therefore keeps
// two kinds of connections for reuse (`SpareLinks`):
// - The connection to a server that it leaves. Even a long election then costs at most one connection to each
//   replica.
// - A search's dials that are still in progress when the search stops. Otherwise a handshake that takes
//   longer than a search would be abandoned and restarted forever.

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

/// Work that a client collects while it holds its lock. After releasing the lock, the client performs the
/// work in the order of the fields.
struct ClientEffects {
  /// The connections to cancel. The list may contain nulls.
  Connections cancel;
  /// Whether to wake `Client::connect`, because the first attempt to connect has succeeded or failed.
  bool ends_first_connect = false;
  /// Whether to wake the threads that wait for progress, because calls may have finished or the connection
  /// has changed.
  bool made_progress = false;
  node::Done done;
  /// Whether to call `Client::flush`, because there may be something new to send.
  bool flushes = false;
};

/// Handles the events of all links, which it identifies by their ids, and tells the dispatcher when calls
/// must be resent or failed. It ignores the events of links that it has given up.
/// **Ownership** the constructor's arguments must outlive the manager.
/// **Thread** one at a time, except `principal`.
class ConnectionManager {
 public:
  enum class GreetingResult : std::uint8_t {
    accepted,
    /// The greeting is accepted, but the current link has reached a different cluster than before. This is
    /// not an error: a cluster that was restored or recovered has a new id, and keeps its clients (S58).
    cluster_changed,
    /// An additional link has reached a different peer or cluster than expected, and must be ended.
    unexpected
  };

  /// What the owner has to do after `poll`, once it has released its lock.
  struct Actions {
    /// The id of the current link if the owner must end that link because the server does not respond on it;
    /// otherwise 0.
    std::uint64_t silent_link = 0;
    Connections cancel;
    std::vector<std::uint64_t> ping;
    /// The keep-alive interval that the pings request from the server, or 0 for no request; see `port::Ping`.
    std::uint32_t keep_alive_ms = 0;
  };

  ConnectionManager(const ClientConfig& config, const port::Clock& clock, ClientTimer& timer,
                    std::minstd_rand& random, CallDispatcher& dispatcher, Connector::Dial dial);

  const Connector& connector() const noexcept { return connector_; }
  /// Returns the user that the client is logged in as. **Thread** any.
  PrincipalId principal() const noexcept { return PrincipalId(principal_.load(std::memory_order_relaxed)); }
  /// Returns the link with this id, or null if the link was given up.
  ClientLink* find(std::uint64_t id) noexcept;
  /// Returns whether new calls must wait. They wait while the client moves to the leader, and while a
  /// forwarding peer prepares to resend calls that the server has refused (`ForwardBackoff::restart_at`).
  bool holds_calls() const noexcept {
    return locator_.holds_calls() || dispatcher_.backoff().restart_at() != SteadyTime::never();
  }
  bool is_stalled() const { return !connector_.is_ready() || health_.stalls_at(false) <= clock_.steady(); }
  /// Returns whether the client has had no activity other than long polls for at least a minute. It may then
  /// prolong its long polls to save traffic.
  bool is_dormant() const;
  /// Returns the error for a call whose deadline passes now.
  Error timeout_error() const;

  /// Dials the next address. There must be at least one address, and no current link.
  void connect();
  /// Dials once, unless the client already has a link, has no address, or is in the pause after a failed
  /// dial. This is meant for a client that otherwise dials only while it has calls (`dials_on_demand_`).
  void connect_if_idle();
  /// Replaces the addresses. If the current server is among the new addresses and its link works in both
  /// directions, the client keeps that link. Otherwise it leaves the server, and dials the first new address
  /// if there is one. Returns a connection that the caller must cancel, or null.
  std::shared_ptr<port::Connection> redirect(std::vector<std::string> addresses, node::Done& done);
  /// Permanently stops the client from moving to the leader. If a move is in progress, returns its
  /// connection, which the caller must cancel. Otherwise returns null.
  std::shared_ptr<port::Connection> stop_following_leader() noexcept;
  /// Gives up all links permanently, and returns their connections. The list may contain nulls.
  Connections close();

  /// Records that a call was added. While calls are pending, the client pings more often, and searches for
  /// another server if the current server stalls.
  void on_call_added();
  /// Records that the client has added a receive, which waits until `wait_until`. An idle client pings less
  /// and less often (`KeepAlive`), and a new call normally restores the frequent pings (`on_call_added`). A
  /// receive that directly follows an earlier long poll is an exception, because the client is still only
  /// waiting.
  void on_long_poll_added(SteadyTime wait_until);
  void on_open(std::uint64_t id);
  void on_ping(std::uint64_t id);
  GreetingResult on_greeting(std::uint64_t id, const port::Greeting& greeting);
  void on_welcome(std::uint64_t id, const port::Welcome& welcome, SteadyTime login_sent_at,
                  ClientEffects& effects);
  void on_pong(std::uint64_t id, const port::Pong& pong, ClientEffects& effects);
  /// Records that the current link has received the answer to a pending call.
  void on_answer();
  void on_end(std::uint64_t id, const Error& why, ClientEffects& effects);

  /// Does one of these things if it is due:
  /// - Reconnects and resends all calls, after the server has refused a forwarded call (`ForwardBackoff`).
  /// - Completes or gives up a move to the leader.
  ///
  /// Returns the connection that is no longer needed, or null.
  std::shared_ptr<port::Connection> maybe_switch(SteadyTime now, node::Done& done);
  Actions poll(SteadyTime now);
  SteadyTime next_deadline() const;

 private:
  /// Works like `redirect`, but always leaves the current link and resends the calls.
  std::shared_ptr<port::Connection> start_over(std::vector<std::string> addresses, node::Done& done);
  /// Leaves a link that has not logged in yet. Returns its connection for the caller to cancel, or null if
  /// the link is kept as a spare link.
  std::shared_ptr<port::Connection> leave_unfinished(ClientLink link, SteadyTime now);
  /// Stops the search for another server, and returns the connections that the caller must cancel.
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
  /// Whether the client dials only while it has calls. A peer has one such client for each spread shard to
  /// which it forwards calls. Most of these clients are idle, and should not redial whenever their shard's
  /// leader changes.
  const bool dials_on_demand_;
  /// Whether this is a local client, which is the client of a shared directory (`ClientConfig::directory`).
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
  /// Whether the client moves to the leader on its own. This is false for a forwarding peer, which is told
  /// the leader's address through `redirect`. It is also false for the client of a shared directory, and once
  /// the client is closing.
  bool follows_leader_;
  /// True until the first login has succeeded or every address has failed. It is always false for a client
  /// that dials on demand.
  bool is_first_connect_ = !dials_on_demand_;
  /// Whether a long poll was added since the last dial. If so, the next dial is made without the extra delay
  /// of an idle client (`Slowdown`).
  bool has_new_long_poll_ = false;
  /// Whether the client has ever logged in, so that `principal_` is valid.
  bool has_logged_in_ = false;
  std::atomic<std::uint64_t> principal_{0};
};

}  // namespace peerq::remote
