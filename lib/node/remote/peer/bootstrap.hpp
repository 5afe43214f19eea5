#pragma once
// How the initial members form a cluster (docs/internals/protocol.md).
//
// Each knows only the addresses of all. They log in as peers, with a cluster id derived from the addresses
// and their positions in the list as provisional ids. The first in address order creates the cluster once it
// has reached all others and none of them belongs to a cluster already. The others adopt it from any peer
// that has it. The creator's data directory is the decision: nobody is told before that is durable.
//
// 1. Each draws a random peer id and keeps it in the file FOUNDER.
// 2. They dial each other and log in. The provisional cluster id is the first 16 bytes of the BLAKE2b-256 of
//    "peerq founding 1" and all addresses in order, each after a zero byte. Positions count from 1. Over
//    `tls://`, the certificate must name the id that its owner sends next.
// 3. Both sides send a `founding` frame with their id. A peer that has a directory adds the cluster id, the
//    receipt key, the first queue id and the members. On plain `tcp://` an eavesdropper learns the receipt
//    key, like everything else. The cluster starts with the lowest entry version that the answers name.
// 4. A peer adopts that data only if the members include its id. Otherwise the cluster was formed without it:
//    a lost directory has lost its id, and must not vote as its former self. A peer whose log no longer has
//    the initial members answers with none, which refuses everyone.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <utility>
#include <vector>

#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/transport.hpp"
#include "remote/peer/peer_authenticator.hpp"

namespace peerq::remote {

/// This peer's identity and status while it bootstraps or joins a cluster. **Thread** any.
class BootstrapPeer {
 public:
  /// `authenticator` knows the listed peers by their provisional ids. `status` is the answer to queries.
  BootstrapPeer(std::shared_ptr<const PeerAuthenticator> authenticator, port::BootstrapStatus status)
      : authenticator_(std::move(authenticator)), status_(std::move(status)) {}

  const PeerRules& rules() const noexcept { return authenticator_->rules(); }
  const std::shared_ptr<const PeerAuthenticator>& authenticator() const noexcept { return authenticator_; }
  const port::BootstrapStatus& status() const noexcept { return status_; }
  bool is_alone() const { return authenticator_->known().committed().servers.size() == 1; }

  /// A member of an existing cluster has connected, and takes this address for one of its peers.
  void note_contacted() const noexcept { was_contacted_ = true; }
  bool was_contacted() const noexcept { return was_contacted_; }

 private:
  const std::shared_ptr<const PeerAuthenticator> authenticator_;
  const port::BootstrapStatus status_;
  mutable std::atomic<bool> was_contacted_{false};
};

/// What a peer without a cluster is waiting for.
enum class Awaited : std::uint8_t {
  initial_members,  ///< Some do not answer, and nothing suggests that a cluster exists.
  formation,        ///< Anything else that keeps the initial members from forming the cluster.
  admission,        ///< It asks to join a cluster.
  quorum,           ///< The same, and that cluster has no quorum.
  shard_majority    ///< The same, and a spread shard needs the member that had this address (R39).
};

struct BootstrapConfig {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::vector<std::shared_ptr<port::Transport>> transports;
  std::shared_ptr<const BootstrapPeer> self;
  /// Called after each round of queries that has no result, with the peers' responses. May be empty.
  std::function<void(Awaited, const std::string& responses)> on_waiting = {};
  /// Ends every wait with `cancelled`.
  std::stop_token stop = {};
  /// For a joining peer with `auto_join`: each known address may lead to any members, or to none.
  bool lists_services = false;
};

/// Queries the other initial members until the cluster's identity and members are known. Blocks.
/// **Errors** timeout: the detail lists the missing members; peer_rejected: the cluster was formed without
/// this directory; without `auto_join` also if this is the only initial member and peers of an existing
/// cluster connect to it.
Result<port::BootstrapStatus> bootstrap_cluster(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
