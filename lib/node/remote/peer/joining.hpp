#pragma once
// Lets a new peer join an existing cluster (see "Bootstrap and joining" in docs/contributing/protocol.md).
//
// The joining peer knows the addresses of some members, and an administrator has added the joining peer's
// address to the cluster. Both sides log in as peers, with a special cluster id and with provisional ids that
// are derived from their addresses. If a peer was admitted, and returns with the same id before it has
// received any data, it is admitted again.
//
// 1. The joining peer logs in. The provisional ids are hashes of addresses, so the joining peer must spell
//    the member's address exactly as the member does. Over `tls://`, the joining peer's certificate must name
//    the host that was added, and the id that the peer sends in step 2.
// 2. The joining peer sends a `founding` frame with the id that it has drawn. The member asks the leader to
//    record that id in the catalog. This request is called a *claim*. The claim is refused if a peer with
//    another id has already joined at the same address. It is also refused if this id is known to have had a
//    log, because the peer has then lost its data.
// 3. Only then does the joining peer receive the cluster's initial data and members. It starts with an empty
//    log.
//
// With `auto_join`, every login needs the cluster key, and an instance with an empty directory proceeds as
// follows.
// 1. If the instance is listed in `peers`, it first tries to bootstrap. If a member of an existing cluster
//    dials it meanwhile, the instance stops answering that it has no cluster, so that no second cluster is
//    formed. If the instance finds a cluster that was formed without it, it draws a new id and continues with
//    step 2.
// 2. The instance logs in at its own address, under a random cluster id that only its own listener has. This
//    proves that the address leads to the instance.
// 3. The instance joins through the other entries of `peers`, and states its `address` in its login. If the
//    instance is not listed itself, the entries are *service addresses*, at which any member may answer. Each
//    round resolves these addresses and queries every DNS record. The member that answers may have any
//    provisional id, and a certificate either for the service address or for its own address.
// 4. If the claim is refused, the answering member changes the membership so that the claim can succeed. If
//    no member had the instance's address when the instance connected, the address is added as a reserve (a
//    standby that holds shards). Otherwise the instance replaces the member at that address, its
//    *predecessor*. The answering member refuses the replacement while it is still connected to the
//    predecessor. The leader refuses it with `in_use` while a shard needs the predecessor (R39). These
//    changes are safe to repeat, so several members may make them at the same time.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "node/call/peer_record.hpp"
#include "node/remote/peer/bootstrap.hpp"
#include "node/remote/peer/peer_authenticator.hpp"
#include "os/checksum/checksum.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/store.hpp"

namespace peerq::remote {

/// Returns the special cluster id under which joining peers log in.
inline ClusterId joining_cluster() {
  static constexpr std::string_view text = "peerq joining 1";
  ClusterId out;
  for (std::size_t i = 0; i < text.size(); ++i) out.bytes[i] = static_cast<std::byte>(text[i]);
  return out;
}

/// Returns the id that stands for an address until the real id is known. It is the same on every peer, and is
/// never 0.
inline PeerId provisional_id(std::string_view address) noexcept {
  return PeerId(checksum(0, as_bytes(address)) | 1);
}

inline std::vector<port::Server> provisional_members(const std::vector<std::string>& addresses) {
  std::vector<port::Server> out;
  for (const std::string& address : addresses)
    out.push_back({provisional_id(address), address, port::ServerRole::standby});
  return out;
}

/// What a member needs to admit joining peers. **Thread** any.
struct JoinConfig {
  /// The authenticator for joining peers. It knows the expected peers by their provisional ids.
  std::shared_ptr<const PeerAuthenticator> authenticator;
  /// The identity that a joining peer starts from. Its `peer` field is ignored.
  port::Identity identity;
  /// The record that holds the cluster's entry version. The member sends this version to a joining peer.
  std::shared_ptr<const node::PeerRecord> record;
};

/// Queries the members that `config.self` knows until one admits this peer. Blocks.
/// **Errors** timeout: the detail contains each member's response.
Result<port::BootstrapStatus> join_cluster(const BootstrapConfig& config, SteadyTime deadline);

/// Checks that this peer's address leads to its own listener. `config.self` must know exactly one peer, which
/// has that address. The function queries that peer until it answers. Blocks.
/// **Errors** timeout.
Result<void> reach_own_address(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
