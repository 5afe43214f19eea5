#pragma once
// This folder is the server side of the protocol (docs/contributing/protocol.md). It serves a node's queues
// to clients in other threads, processes and machines, and accepts the connections of other peers.
// lib/api/open creates a `Server` for a listening node, a peer or a shared directory, and the transport calls
// it for each new connection and frame. Frames are handled on the transport's threads, one callback at a time
// for each connection. The thread that completes a request sends its answer, and a timer on the executor's
// core lane polls the connections. Nothing here runs on a shard's strand.
//
// Each connection is handled by a `ServerConnection`, which authenticates the remote side and turns its calls
// into requests to the node. When a connection ends, nothing of it remains except the requests that the node
// has already accepted.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "peerq/port/transport.hpp"
#include "remote/server/certificate_watch.hpp"
#include "remote/server/server_context.hpp"

namespace peerq::remote {

class ServerConnection;

/// **Ownership** connections and their unfinished requests keep the server alive. **Thread** any.
class Server : public std::enable_shared_from_this<Server> {
 public:
  explicit Server(ServerConfig config) : context_(std::move(config)) {}

  /// Starts to listen at `address`, and returns the address in the form that clients dial. The listener logs
  /// to `observer`, or to the node's observer if `observer` is null. **Errors** as for
  /// `port::Transport::listen`.
  Result<std::string> listen(const std::shared_ptr<port::Transport>& transport, const std::string& address,
                             const std::shared_ptr<Observer>& observer = nullptr);
  /// Ends all listeners, and keeps the connections. `listen` may be called again.
  void stop_listening();
  /// Closes the clients' connections. No further answer is sent on them.
  void disconnect_clients() const;
  /// Stops listening, closes each connection once its queued answers are written, and waits until the
  /// connections have ended. The node treats unfinished calls as if their clients had disconnected.
  /// Connections that remain at the deadline continue to close in the background.
  void close(SteadyTime deadline = SteadyTime::never());
  /// Disconnects the clients, so that they find another server, and accepts no new ones. Peers stay
  /// connected.
  void retire();
  /// Stops listening and cancels all connections, without waiting.
  void abandon();
  std::size_t connections() const;

 private:
  std::shared_ptr<port::ConnectionHandler> accept(std::shared_ptr<port::Connection> connection);
  void remove(std::uint64_t number);
  std::vector<std::shared_ptr<ServerConnection>> live_connections() const;
  void schedule_poll();
  void poll();
  node::Service& service() const noexcept { return *context_.config.service; }

  ServerContext context_;
  /// Numbers the connections in order of arrival.
  std::atomic<std::uint64_t> accepted_{0};
  /// Incremented whenever a connection has ended, to wake `close`.
  std::atomic<std::uint32_t> removals_{0};

  /// Guards the fields below.
  mutable std::mutex mutex_;
  bool closed_ = false;
  bool is_polling_ = false;
  std::vector<std::unique_ptr<port::Listener>> listeners_;
  CertificateWatch certificates_{service().environment()};
  /// The connections that have not ended. They are ordered by their numbers, so that a simulation is
  /// reproducible.
  std::map<std::uint64_t, std::weak_ptr<ServerConnection>> connections_;
};

}  // namespace peerq::remote
