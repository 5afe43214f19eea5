#pragma once
// Bootstraps a cluster from its initial members (docs/internals/protocol.md).
//
// At first, each initial member knows only the addresses of all initial members. They log in to each other as
// peers, with a provisional cluster id that is derived from the addresses, and with their positions in the
// list as provisional peer ids. The member whose address sorts first creates the cluster, once it has reached
// all others and none of them belongs to a cluster. The others adopt the cluster from any peer that has it.
// The cluster exists once the creator's data directory is durable, and the creator tells nobody before then.
//
// 1. Each member draws a random peer id, and stores it in the file FOUNDER.
// 2. The members dial each other and log in. The provisional cluster id is the first 16 bytes of the
//    BLAKE2b-256 hash of "peerq founding 1" and all addresses in order, each after a zero byte. Positions
//    count from 1. Over `tls://`, a member's certificate must name the id that the member sends in step 3.
// 3. Both sides send a `founding` frame with their peer id. A peer that already has a data directory adds the
//    cluster id, the receipt key, the first queue id and the members. On plain `tcp://`, an eavesdropper can
//    read the receipt key, like all other traffic. The cluster starts with the lowest entry version that the
//    answers name.
// 4. A peer adopts that cluster only if the members include its own id. Otherwise the cluster was formed
//    without this peer: a peer that has lost its directory has also lost its id, and must not vote under its
//    former identity. A peer whose log no longer has the initial members answers with an empty list of
//    members, so that nobody can adopt the cluster from that answer.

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

  /// Records that a member of an existing cluster has connected, because it expects one of its peers at this
  /// address.
  void note_contacted() const noexcept { was_contacted_ = true; }
  bool was_contacted() const noexcept { return was_contacted_; }

 private:
  const std::shared_ptr<const PeerAuthenticator> authenticator_;
  const port::BootstrapStatus status_;
  mutable std::atomic<bool> was_contacted_{false};
};

/// What a peer without a cluster is waiting for.
enum class Awaited : std::uint8_t {
  initial_members,  ///< Some initial members do not answer, and nothing suggests that a cluster exists.
  formation,        ///< Something else keeps the initial members from forming the cluster.
  admission,        ///< The peer is asking to join a cluster.
  quorum,           ///< The peer is asking to join a cluster that has no quorum.
  shard_majority    ///< The peer would replace a member that a spread shard needs for its majority (R39).
};

struct BootstrapConfig {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::vector<std::shared_ptr<port::Transport>> transports;
  std::shared_ptr<const BootstrapPeer> self;
  /// This callback gets the peers' responses after each round of queries that has no result. May be empty.
  std::function<void(Awaited, const std::string& responses)> on_waiting = {};
  /// A stop request on this token ends every wait with `cancelled`.
  std::stop_token stop = {};
  /// Whether the known addresses are service addresses, each of which may lead to any members or to none. It
  /// is set only for a joining peer with `auto_join`.
  bool lists_services = false;
};

/// Queries the other initial members until the cluster's identity and members are known. Blocks.
/// **Errors** timeout: the detail lists the missing members. peer_rejected: the cluster was formed without
/// this directory; or, without `auto_join`, this peer is the only initial member and peers of an existing
/// cluster connect to it.
Result<port::BootstrapStatus> bootstrap_cluster(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
