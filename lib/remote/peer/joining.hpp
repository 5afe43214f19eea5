#pragma once
// Lets a new peer join an existing cluster (see "Bootstrap and joining" in docs/contributing/protocol.md).
//
// The joining peer knows the addresses of some members, and an administrator has added the joining peer's
// address to the cluster. The two sides do not know each other's ids yet. They therefore log in with a fixed
// cluster id (`joining_cluster`), and with *provisional* peer ids, which are hashes of their addresses.
//
// 1. The joining peer logs in at a member. It must spell the member's address exactly as the member does, or
//    the hashes differ. Over `tls://`, its certificate must name the host that the administrator added, and
//    the peer id that it sends in step 2. The welcome names the member's cluster, and says whether that has a
//    quorum. The peer first logs in at all addresses, and gives up if two clusters with a quorum answer
//    (R45).
// 2. The joining peer sends a `founding` frame (`port::BootstrapStatus`) with its real id, which it has drawn
//    at random. The member asks the leader to record that id in the catalog. This request is called a
//    *claim*. The claim is refused in two cases:
//    - A peer with another id has already joined at the same address.
//    - A peer with this id is known to have had a log. The joining peer has no log, so it must have lost its
//      data. (A peer that was admitted, but stopped before it received any data, is admitted again.)
// 3. Once the claim is accepted, the member sends the cluster's identity (`port::Identity`) and its members.
//    The joining peer starts with an empty log.
//
// With `auto_join`, no administrator is needed, but every login needs the cluster key. An *instance* (a
// process with an empty directory) then proceeds as follows.
// 1. If the instance's own address is listed in its option `peers`, it first tries to bootstrap a new cluster
//    with the other listed peers. If a member of an existing cluster dials it meanwhile, the instance refuses
//    to help with the bootstrap, so that no second cluster is formed. If the instance finds a cluster that
//    was formed without it, or is called by members that have a quorum (`FounderCalls`), it draws a new id
//    and continues with step 2. The callers' addresses then count as part of `peers`.
// 2. The instance checks that its address really leads to itself. It logs in at that address, under a random
//    cluster id that only its own listener accepts.
// 3. The instance logs in at the other addresses in `peers`, states its own address, and sends its real id.
//    The member makes a claim for that id, as above. If the instance is not listed in `peers`, those
//    addresses are *service addresses*, at which any member may answer. The instance then tries every DNS
//    record of each address, and resolves the addresses again for each retry. Because it cannot know which
//    member will answer, it accepts any provisional id. The member's certificate may name either the service
//    address or the member's own address.
// 4. If the claim is refused, the answering member changes the membership so that the claim can succeed. The
//    change depends on whether a member had the instance's address when the instance connected:
//    - If no member had it, the address is added as a standby that may hold shards.
//    - Otherwise the instance replaces that member, its *predecessor*. The answering member refuses this
//      while it is still connected to the predecessor. The leader refuses it with `in_use` while a shard
//      needs the predecessor for its majority (R39).
//    Both changes are safe to repeat, so several members may make them at the same time.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "call/peer_record.hpp"
#include "os/checksum/checksum.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/store.hpp"
#include "remote/peer/bootstrap.hpp"
#include "remote/peer/peer_authenticator.hpp"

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
  /// The cluster's identity, which a joining peer copies. Its `peer` field is ignored.
  port::Identity identity;
  /// The record that holds the cluster's entry version (the version of the format of its log entries). The
  /// member sends this version to a joining peer.
  std::shared_ptr<const node::PeerRecord> record;
};

/// Asks to join the cluster until a member admits this peer. `config.self` lists the members to ask. Blocks.
/// **Errors** timeout: the detail contains each member's response; peer_rejected: two clusters answer.
Result<port::BootstrapStatus> join_cluster(const BootstrapConfig& config, SteadyTime deadline);

/// Checks that this peer's address leads to its own listener. `config.self` must know exactly one peer, which
/// has that address. The function queries that peer until it answers. Blocks.
/// **Errors** timeout.
Result<void> reach_own_address(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
