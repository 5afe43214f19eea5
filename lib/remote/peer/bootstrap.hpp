#pragma once
// Bootstraps a cluster from its initial members (docs/contributing/protocol.md).
//
// At first, each initial member knows only the list of the initial members' addresses. The members therefore
// log in to each other with *provisional* ids: the cluster id is a hash of the list, and each peer id is the
// member's position in the list. The member whose address sorts first is the *creator*. It creates the
// cluster once all other members have answered that they belong to no cluster. The others then *adopt* the
// cluster: they copy its identity and members from any peer that has them. The cluster exists once the
// creator has stored it durably, and the creator tells nobody before then.
//
// 1. Each member draws its real peer id at random, and stores it in the file FOUNDER.
// 2. The members dial each other and log in. The provisional cluster id is the first 16 bytes of the
//    BLAKE2b-256 hash of "peerq founding 1" and all addresses in order, with a zero byte before each address.
//    The provisional peer ids count from 1. Over `tls://`, a member's certificate must name its real id.
// 3. The dialling member sends a `founding` frame (`port::BootstrapStatus`) with its real id. The other
//    member answers with a `founding` frame that has its own real id, and the version of the log entry format
//    with which it would start a cluster. The creator chooses the lowest of these versions. If the answering
//    member already belongs to a cluster, its answer also has the cluster id, the initial members, the first
//    queue id and the key that signs receipts. Over plain `tcp://`, an eavesdropper can read that key.
// 4. A peer adopts the cluster only if the answer lists the peer's own real id among the initial members. A
//    peer that has lost its directory has drawn a new id, so this rule keeps it from voting in place of the
//    member whose data it has lost. An answering peer whose log has been trimmed may no longer know the
//    initial members. Its answer then lists none, so nobody can adopt the cluster from that answer.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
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
  /// `authenticator` knows the listed peers by their provisional ids. `status` is what this peer answers when
  /// another peer queries it.
  BootstrapPeer(std::shared_ptr<const PeerAuthenticator> authenticator, port::BootstrapStatus status)
      : authenticator_(std::move(authenticator)), status_(std::move(status)) {}

  const PeerRules& rules() const noexcept { return authenticator_->rules(); }
  const std::shared_ptr<const PeerAuthenticator>& authenticator() const noexcept { return authenticator_; }
  const port::BootstrapStatus& status() const noexcept { return status_; }
  bool is_alone() const { return authenticator_->known().committed().servers.size() == 1; }

  /// Records that a member of an existing cluster has dialled this peer. That cluster evidently expects one
  /// of its own peers at this address.
  void note_contacted() const noexcept { was_contacted_ = true; }
  bool was_contacted() const noexcept { return was_contacted_; }
  /// Records the address of such a member, which has proved the cluster key and can admit this peer.
  void note_caller(const std::string& address) const {
    const std::lock_guard lock(mutex_);
    if (callers_.size() < limits::peers_max && !std::ranges::contains(callers_, address))
      callers_.push_back(address);
  }
  std::vector<std::string> callers() const {
    const std::lock_guard lock(mutex_);
    return callers_;
  }

 private:
  const std::shared_ptr<const PeerAuthenticator> authenticator_;
  const port::BootstrapStatus status_;
  mutable std::atomic<bool> was_contacted_{false};
  /// Guards `callers_`.
  mutable std::mutex mutex_;
  mutable std::vector<std::string> callers_;
};

/// What a peer without a cluster is waiting for.
enum class Awaited : std::uint8_t {
  initial_members,  ///< Some initial members do not answer, and nothing suggests that a cluster exists.
  formation,        ///< The cluster has not formed yet, for a reason other than the one above.
  own_address,      ///< The peer cannot reach itself at its address, so it does not ask to join yet.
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
  /// This callback is called after each round of queries that has not produced a cluster. `responses`
  /// describes what the other peers answered. The callback may be empty.
  std::function<void(Awaited, const std::string& responses)> on_waiting = {};
  /// A stop request on this token ends every wait with `cancelled`.
  std::stop_token stop = {};
  /// Whether the addresses to query are *service addresses*. A service address, such as a DNS name for the
  /// whole cluster, does not belong to one member: any member may answer there, or none. This flag is set
  /// only for a joining peer that uses `auto_join`.
  bool lists_services = false;
  /// The cluster that has already admitted this joining peer once, if any. No other cluster is asked.
  std::optional<ClusterId> cluster = {};
};

/// Queries the other initial members until the cluster's identity and members are known. Blocks.
/// **Errors**
/// - timeout: the detail lists the missing members.
/// - peer_rejected: a cluster already exists, and this peer is not among its initial members. A sole initial
///   member also gets this error if members of an existing cluster dial it. With `auto_join`, so does a peer
///   that has `BootstrapPeer::callers`.
Result<port::BootstrapStatus> bootstrap_cluster(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
