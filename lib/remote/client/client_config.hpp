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
};

}  // namespace peerq::remote
