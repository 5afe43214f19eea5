#pragma once
// A client of a data directory that several processes share, or of a server.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <memory>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "peerq/backup.hpp"
#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/host_executor.hpp"
#include "peerq/metrics.hpp"
#include "peerq/node.hpp"
#include "peerq/observer.hpp"
#include "peerq/queue_service.hpp"
#include "peerq/transports/all.hpp"

namespace peerq {

/// How a client logs in. No credentials are needed inside the server's process, over `shm://` as the system
/// user that runs the server, or with a client certificate in `TlsOptions`.
struct Credentials {
  /// The user name; needs either `password` or `key_file`.
  std::string user = {};
  /// Sent only over `tls://`, `shm://` and `inproc://`. Over `tcp://`, even on loopback, connecting fails
  /// with `config_insecure` unless `insecure` is set.
  std::string password = {};
  /// File with an Ed25519 private key, as created by `peerq user key`. See docs/manual/node/users.md, key
  /// files.
  std::string key_file = {};
  /// Allows sending the password over unencrypted `tcp://`. Only an `insecure` server accepts it.
  /// Also allows `add_access_key` to send a secret over `tcp://` beyond this machine.
  bool insecure = false;
};

struct ClientOptions {
  /// How the client logs in.
  Credentials credentials = {};
  /// Time limit for the first connection, over all addresses together.
  std::chrono::milliseconds connect_timeout = std::chrono::seconds(30);
  /// For `tls://`: the CA that signed the server's certificate and, if needed, this client's certificate.
  TlsOptions tls = {};
  /// For `shm://`: the system users that the server may run as, besides this process's user.
  ShmOptions shm = {};
  /// Receives log lines. If it is null, warnings and errors go to standard error; see
  /// `NodeOptions::observer`.
  std::shared_ptr<Observer> observer = {};
  /// As in `NodeOptions`.
  std::shared_ptr<HostExecutor> executor = {};
  /// As in `NodeOptions`.
  Milliseconds call_timeout = limits::timeout_default;
  /// The available transports; if empty, shm, TCP and TLS.
  std::vector<std::shared_ptr<port::Transport>> transports = {};
  /// The longest interval between the pings of an idle client, and between its attempts to reconnect (S122).
  /// From 1 s to 12 h; a server grants at most 20 minutes.
  ///
  /// 0 means 45 s, except that a client of a cluster on a fast network pings every second while it waits for
  /// messages, so that it leaves a frozen peer at once. A network is fast if the cluster is at most 100 ms
  /// away. Set a value if traffic costs money. A `Bridge` uses 45 s for its target on any network. It reads a
  /// remote source through the application's own client, so set the option on that client. Whatever the
  /// value, a send causes a ping within 3 s.
  Milliseconds keep_alive{0};
};

/// A connection to a server or a shared data directory, which reconnects automatically. With several
/// addresses, the client leaves a server that is frozen, unreachable or without a leader after about a
/// second, as soon as another one works. A server without a leader is also left for another behind the same
/// address. Unanswered calls are resent and applied once: changes use session
/// request numbers (S18), and receives use attempt ids (S21). A restart or failover therefore shows only as a
/// delay. A call that cannot be repeated safely ends with `outcome_unknown`. Every call ends by its timeout,
/// and is never started after it.
///
/// Any peer of a cluster accepts calls and forwards them. After a few seconds the client reconnects to the
/// peer that leads most of its calls, at one of the given addresses or at that peer's own, if it can reach it
/// with the same scheme and user.
///
/// Destroying a client without `close` first completes the asynchronous sends and settlements that were
/// started before, for up to 2 s (S56). Then it ends all calls with `closed` or `outcome_unknown`. The server
/// keeps its session for 10 minutes, and counts it towards the limit on sessions meanwhile.
/// If the client is the host of a directory, it closes the node, and waits up to 10 s for that.
/// **Thread** any.
class PEERQ_API Client : public QueueService {
 public:
  /// Opens or creates a data directory that any number of processes on this machine use at once. The one that
  /// gets the directory's lock is the host: it runs the node and serves the others over shared memory. When
  /// it exits or dies, another takes over, which the callers of `sync` queues see only as a delay (S88).
  /// Unanswered calls are then sent again, and long polls continue. A `receive_and_delete` in progress ends
  /// with `outcome_unknown`, and so can any call on a `memory` queue. An `interval` queue can lose up to
  /// `sync_interval` of changes if the host's node failed, or if its process ended with the client open.
  ///
  /// The host's own calls go straight to its node, so they are faster than those of the other
  /// processes. They still end at their timeout if a sync hangs. A directory costs its host 28 file
  /// descriptors and 11 threads. A host that is short of descriptors accepts no further processes, whose
  /// errors then name the limit. Idle processes do not poll, except that a process uses at most 16 inotify
  /// instances, and checks its further directories twice a second.
  ///
  /// In another user's directory, root is the host only until a process of that user opens it. If the
  /// directory and its files have different owners, root can join a host but cannot be one. Without a host,
  /// root's `peerq --dir` then keeps the application out while it runs; `chown -R` corrects that. The
  /// directory of a cluster member is hosted only by its peer, and calls wait while that peer is down.
  ///
  /// If the directory is renamed, its clients look for the next host at the old path, so their calls fail
  /// once the host has gone. They also fail if another directory appears at the path, because it may be an
  /// unfinished copy. Once a process has opened that directory, they join it.
  ///
  /// The options for disk and memory apply while this process is the host. Its node always has threads of its
  /// own. Waiting for another host takes at most `call_timeout`, or 1 s if that is longer.
  /// The host listens at the Unix socket `SOCKET` in the directory. If that path has more than 107 bytes,
  /// `/proc` must be mounted. Where the file system has no sockets or a sandbox forbids `memfd_create`, this
  /// call fails, while the tool and `peerq serve` open the directory without sharing it. Under gVisor, a
  /// folder that is mounted from outside the sandbox is refused.
  /// **Errors** as `Node::open`; data_dir_locked: for 5 s the lock was held by a process that does not share;
  /// timeout: the host does not answer; permission_denied: another system user owns the directory, and this
  /// is not root; not_supported: `cluster` is set, or the socket or shared memory cannot be created.
  static Result<Client> open(const NodeOptions& options);

  /// Connects to the first address that works, trying each once, in order. Addresses look like
  /// `shm:///run/app/peerq`, `tcp://host:7400` or `tls://host:7401`.
  /// **Errors** invalid_argument, or the error of the last address: unreachable, timeout, auth_required,
  /// auth_failed, auth_busy, config_insecure, version_mismatch, peer_rejected.
  static Result<Client> connect(const std::vector<std::string>& addresses, ClientOptions options = {}) {
    if (options.transports.empty()) options.transports = all_transports({.tls = options.tls}, options.shm);
    return connect_over(addresses, options);
  }
  /// Like `connect`, but waits without a time limit while the servers are down, starting or busy, and logs
  /// why (S116). `connect_timeout` limits each attempt. A wrong password, certificate or option fails at
  /// once.
  /// **Errors** as `connect`, except unreachable, timeout and auth_busy; cancelled: a stop was requested.
  static Result<Client> connect_when_ready(const std::vector<std::string>& addresses,
                                           ClientOptions options = {}, const std::stop_token& stop = {}) {
    if (options.transports.empty()) options.transports = all_transports({.tls = options.tls}, options.shm);
    return connect_when_ready_over(addresses, options, stop);
  }

  /// Like `Node::backup`, but reads the data through the connection and writes `directory` on this machine.
  /// Any peer of a cluster will do.
  /// **Errors** as `Node::backup`; permission_denied: the user is not an administrator.
  Result<BackupSummary> backup(const std::string& directory, const BackupOptions& options = {});

  // The next three calls concern one node: the host of the directory, or the server that the client is
  // connected to. They need no quorum. To reach a certain peer, give a client only that peer's address, make
  // the first of these calls right away, and make no others. Such a client does not move to the leader.
  // **Errors** of each: unreachable, timeout: no server has answered
  // within `call_timeout`; node_failed, closed.

  /// Like `Node::readiness`, but waits for the server's answer. A node that is not ready is a result, not an
  /// error. Every user may call it.
  Result<Readiness> readiness() const;
  /// Like `Node::metrics`, with what the user may see (`NodeAccess::metrics_for`). It reports at most 100,000
  /// queues and partitions one by one.
  /// **Errors** also limit_exceeded: 1,024 such calls are waiting at the server, or it cannot start a thread.
  Result<Metrics> metrics(const MetricsOptions& options = {}) const;
  /// Like `Node::confirm_clock`, for the server's clock. Repeating it is harmless.
  /// **Errors** also permission_denied: the user is not an administrator; limit_exceeded, as `metrics`.
  Result<void> confirm_clock();

 private:
  friend struct detail::Access;
  explicit Client(std::shared_ptr<detail::NodeState> state) noexcept : QueueService(std::move(state)) {}
  static Result<Client> connect_over(const std::vector<std::string>& addresses, const ClientOptions& options);
  static Result<Client> connect_when_ready_over(const std::vector<std::string>& addresses,
                                                const ClientOptions& options, const std::stop_token& stop);
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
