#pragma once
// A server makes a node's queues available to other threads, processes and machines.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/node.hpp"
#include "peerq/transports/all.hpp"

namespace peerq {

namespace detail {
class ServerState;
}  // namespace detail

struct ServerOptions {
  /// For `tls://`: the server's certificate and key and, if clients use certificates, the CA that signs them.
  TlsOptions tls = {};
  /// For `shm://`: the system users that may connect, besides this process's user. They must still log in.
  ShmOptions shm = {};
  /// Allows unencrypted `tcp://` to listen beyond this machine. Anyone on the network can read or alter the
  /// traffic. Clients must still log in, with a key.
  bool plain_tcp = false;
  /// Like `plain_tcp`, but anyone can connect without logging in and then has every right. Passwords are
  /// accepted over `tcp://`.
  bool insecure = false;
  /// The available transports; if empty, shm, TCP and TLS.
  std::vector<std::shared_ptr<port::Transport>> transports = {};
};

/// Serves clients until it is closed or destroyed. The node keeps running, and must be closed after the
/// server. A client that loses its connection resumes its calls at the next server of the same directory
/// (S18).
///
/// Clients in this process, or on `shm://` as this process's system user, have every right. All others log in
/// and have the rights granted to their user (peerq/users.hpp).
///
/// A refused login is logged with the address, the user and the reason. After 20 refusals in 10 s, the rest
/// are only counted.
///
/// A new peer, or one that crashed just after a change of users, admits only the owner until it has caught
/// up; other users get `unreachable`. A peer without a leader also answers that instead of `auth_failed`,
/// since the credentials may be newer than its copy.
///
/// The server stops reading from a connection that has too much work pending. The receives of one connection
/// share 256 MiB, so each may return less than its `max_bytes`.
/// **Thread** any.
class PEERQ_API Server {
 public:
  /// Starts listening on all of `addresses`.
  ///
  /// Listeners leave the last eighth of `ulimit -n`, at most 128 descriptors, to the application and the
  /// node's files. At that point they log "not accepting connections" and retry every 100 ms.
  /// **Errors** invalid_argument: an address is malformed or has no transport, or the certificate and its key
  /// are unusable; in_use: an address is taken; config_insecure.
  static Result<Server> start(const Node& node, const std::vector<std::string>& addresses,
                              ServerOptions options = {}) {
    if (options.transports.empty()) {
      const bool plain = options.plain_tcp || options.insecure;
      options.transports = all_transports({.tls = options.tls, .insecure = plain}, options.shm);
    }
    return start_over(node, addresses, options);
  }

  Server(Server&&) noexcept;
  Server& operator=(Server&&) noexcept;
  ~Server();

  /// Returns the addresses for clients to connect to. Port 0 is replaced by the port that the system chose.
  const std::vector<std::string>& addresses() const noexcept;
  /// Returns the number of open connections.
  std::size_t connections() const;
  /// Closes the listeners and all connections, and ends the server's threads. It waits up to 6 s for clients
  /// that do not react.
  void close();

 private:
  explicit Server(std::shared_ptr<detail::ServerState> state) noexcept;
  static Result<Server> start_over(const Node& node, const std::vector<std::string>& addresses,
                                   const ServerOptions& options);

  std::shared_ptr<detail::ServerState> state_;
};

/// Returns the transport with which a `Server` would listen at the address, for example to try the address
/// before there is a node. **Errors** invalid_argument: none of them has its scheme. **Thread** any.
PEERQ_API Result<std::shared_ptr<port::Transport>> listening_transport(
    const std::vector<std::shared_ptr<port::Transport>>& transports, const std::string& address);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
