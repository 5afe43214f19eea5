#pragma once
// A client: the queues of a server, in another thread, another process or on another machine.

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/host_executor.hpp"
#include "peerq/observer.hpp"
#include "peerq/queue_service.hpp"
#include "peerq/transports/all.hpp"

namespace peerq {

/// Who a client says it is. Empty: whoever runs this process; that is enough inside the server's process,
/// over `shm://` for the user that runs the server, and for whom `TlsOptions` give a certificate.
struct Credentials {
  /// With a password or a key.
  std::string user = {};
  /// Sent over `tls://` and inside the machine only.
  std::string password = {};
  /// File with an Ed25519 key, as `peerq user key` makes it; readable by its owner alone.
  std::string key_file = {};
  /// Lets a password go over a connection that others can read.
  bool insecure = false;
};

struct ClientOptions {
  Credentials credentials = {};
  /// For the first connection, over all addresses.
  std::chrono::milliseconds connect_timeout = std::chrono::seconds(10);
  /// Of `tls://`: the authority that signed the server's certificate, and this client's own, if it needs one.
  TlsOptions tls = {};
  /// Of `shm://`: users that the server may run as besides the one that runs this process, by numeric id.
  ShmOptions shm = {};
  /// Told about log lines; may be null.
  std::shared_ptr<Observer> observer = {};
  /// As in `NodeOptions`.
  std::shared_ptr<HostExecutor> executor = {};
  /// As in `NodeOptions`.
  Milliseconds call_timeout = limits::timeout_default;
  /// What carries the connection; empty = all that this library has.
  std::vector<std::shared_ptr<port::Transport>> transports = {};
};

/// A connection to a server that reconnects by itself. With several addresses, it leaves a server that is
/// frozen, unreachable or without a leader after about a second, as soon as another one works. Unanswered
/// calls are sent again and applied once: changes under the numbers of a session (S18), receives under
/// attempt ids (S21). So a restart or failover shows only as a delay. Where that is not possible, a call
/// ends with `outcome_unknown`. Every call ends by its timeout, and is not started after that.
///
/// Any peer of a cluster will do: it passes calls on. After some seconds the client goes to the peer that
/// serves, at an address that it was given or at that peer's own, if it can.
///
/// Destroying it without `close` ends all calls with `closed`, and leaves its session to the server for 10
/// minutes.
/// **Thread** any.
class PEERQ_API Client : public QueueService {
 public:
  /// Tries each address once, in this order: `shm:///run/app/peerq`, `tcp://host:7400`, `tls://host:7401`.
  /// **Errors** invalid_argument; what the last address said: unreachable, timeout, auth_required,
  /// auth_failed, auth_busy, config_insecure, version_mismatch, peer_rejected.
  static Result<Client> connect(const std::vector<std::string>& addresses, ClientOptions options = {}) {
    if (options.transports.empty()) options.transports = all_transports({.tls = options.tls}, options.shm);
    return connect_over(addresses, options);
  }

 private:
  friend struct detail::Access;
  explicit Client(std::shared_ptr<detail::NodeState> state) noexcept : QueueService(std::move(state)) {}
  static Result<Client> connect_over(const std::vector<std::string>& addresses, const ClientOptions& options);
};

}  // namespace peerq
