#pragma once
// The dependencies and options of a `Client`.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "call/node_budgets.hpp"
#include "call/service.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/receipt.hpp"
#include "remote/login.hpp"

namespace peerq::remote {

class KnownPeers;

/// The node that this process runs as the host of a `SharedDirectory`. Both fields are null if there is none.
struct HostedNode {
  /// It must have an `ExceptionGuard`.
  std::shared_ptr<node::Service> service;
  /// The sealer of the node's server.
  std::shared_ptr<const port::ReceiptSealer> sealer;
};

/// A data directory that several processes share. Each process is a client. The process that holds the
/// directory's lock, called the host, also runs the server.
/// **Thread** any. No method blocks for longer than it takes to read a file.
class SharedDirectory {
 public:
  virtual ~SharedDirectory() = default;
  /// Called when a connection has ended or could not be made. This process may then have to become the host.
  virtual void on_disconnect() noexcept = 0;
  /// Called when the client has logged in at the directory's socket.
  virtual void on_login() = 0;
  /// Returns the node to which the client may pass its calls directly. The client calls this under its lock.
  /// Before the node closes, this must stop returning it, and `Client::end_direct_calls` must then be called.
  virtual HostedNode hosted_node() const = 0;
  /// Returns the error that makes it pointless to wait for a host, or ok if there is none. `is_last_try`
  /// means that the caller is about to give up, so even an error that might be temporary is returned.
  virtual Error failure(bool is_last_try) const = 0;
  /// Returns text for the detail of a timeout error. It names the process that should have answered, or says
  /// why there is no host.
  virtual std::string describe_host() const = 0;
};

struct ClientConfig {
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const Identification> identification;
  /// Whether the client belongs to a peer that forwards requests. If so, `identification` logs in as that
  /// peer, and each call names the user (principal) that made the request. If the server refuses the login,
  /// or refuses a call because it is not the active leader, the client keeps retrying. A call that is still
  /// waiting to be sent or resent at its deadline fails with `no_quorum`.
  bool forwards = false;
  /// Whether the client opens a session. A session gives a sequence number to each call that changes data,
  /// such as a send, so that the server applies a resent call only once. Without a session, such a call is
  /// not resent if its answer is lost, and fails with `outcome_unknown`.
  bool uses_session = true;
  /// The detail of the `no_quorum` error, which says what the call was waiting for. Used only with
  /// `forwards`.
  std::string no_quorum_detail = {};
  std::vector<std::shared_ptr<port::Transport>> transports;
  /// The addresses of the servers. The client tries them in this order, and starts again after the last.
  std::vector<std::string> addresses;
  /// Limits the memory of asynchronous sends that have no answer yet.
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  /// If set, all calls are for this shard, which holds parts of spread queues. `addresses` then lists the
  /// shard's replicas. When a replica is not the leader, the client moves on to the next replica. The client
  /// dials only while it has calls. Used only with `forwards`.
  ShardId spread_shard = {};
  /// A byte counter that several clients share, or null. If set, each client adds the memory of its
  /// unanswered sends to the counter, and `max_waiting_bytes` limits the sum over all these clients.
  node::SharedTotal waiting_bytes = nullptr;
  /// Allows the client to send the secret of a new access key to another machine over unencrypted `tcp://`.
  bool allows_plain_secrets = false;
  /// If set, the client's only address is this directory's local socket. If the server's process ends, the
  /// kernel closes the connection, so the client need not watch for a dead server. It therefore never
  /// disconnects from a silent server, and does not ping while idle. It also redials quickly, because a local
  /// dial is cheap.
  std::shared_ptr<SharedDirectory> directory = nullptr;
  /// The state of this peer's Raft connections, or null. If the client's connection to a server has stalled,
  /// but the Raft connection to the same server has reconnected since, then the network works again. The
  /// client then replaces its stalled connection at once. Used only with `forwards`.
  std::shared_ptr<const KnownPeers> known_peers = nullptr;
  /// See `ClientOptions::keep_alive`. It does not apply with `forwards` or `directory`.
  Milliseconds keep_alive{0};
};

}  // namespace peerq::remote
