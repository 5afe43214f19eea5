#pragma once
// The dependencies and options of a `Client`.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "call/node_budgets.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/port/entropy.hpp"
#include "remote/login.hpp"

namespace peerq::remote {

class DirectRoute;
class KnownPeers;

/// A data directory whose server runs in whichever of its clients' processes holds the lock.
/// **Thread** any. No method blocks for longer than it takes to read a file.
class SharedDirectory {
 public:
  virtual ~SharedDirectory() = default;
  /// A connection has ended or could not be made, so this process may have to become the host.
  virtual void on_disconnect() noexcept = 0;
  /// As `Server::attach` if this process is the host; otherwise false.
  virtual bool attach(const port::Nonce& nonce, const std::shared_ptr<DirectRoute>& route) = 0;
  /// Why waiting for a host is pointless; ok if it is not. With `is_last_try`, any known obstacle counts.
  virtual Error failure(bool is_last_try) const = 0;
  /// For the detail of a timeout: which process should have answered, or why there is none.
  virtual std::string describe_host() const = 0;
};

struct ClientConfig {
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const Identification> identification;
  /// The client belongs to a peer that forwards requests, and `identification` is that peer's. Each call
  /// names its principal. Rejected logins and calls are retried until the deadline, and then fail with
  /// `no_quorum`.
  bool forwards = false;
  /// Whether changes get sequence numbers from a session of this client, so that each is applied once.
  /// Otherwise a change whose answer is lost is not resent, and fails with `outcome_unknown`.
  bool uses_session = true;
  /// With `forwards`: the detail of the `no_quorum` error, which says what the call was waiting for.
  std::string no_quorum_detail = {};
  std::vector<std::shared_ptr<port::Transport>> transports;
  /// Tried in this order, cyclically.
  std::vector<std::string> addresses;
  /// Limits the memory of asynchronous sends that have no answer yet.
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  /// With `forwards`: all calls are for this spread shard, and the addresses are those of its replicas. A
  /// replica that is not the leader is left for the next one. The client dials only while it has calls.
  ShardId spread_shard = {};
  /// If set, `max_waiting_bytes` applies to this total, to which the client adds its sends.
  node::SharedTotal waiting_bytes = nullptr;
  /// Allows sending the secret of a new access key over `tcp://` beyond this machine.
  bool allows_plain_secrets = false;
  /// If set, the only address is this directory's socket. The kernel reports the end of its server, so the
  /// client never gives up a silent one, does not ping while idle, and redials quickly.
  std::shared_ptr<SharedDirectory> directory = nullptr;
  /// With `forwards`: if set, a stalled connection is replaced once this peer has reconnected to its server.
  std::shared_ptr<const KnownPeers> known_peers = nullptr;
  /// See `ClientOptions::keep_alive`. It does not apply with `forwards` or `directory`.
  Milliseconds keep_alive{0};
};

}  // namespace peerq::remote
