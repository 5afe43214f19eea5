#pragma once
// How a new peer joins an existing cluster (docs/internals/protocol.md, bootstrap and joining).
//
// It knows the addresses of some members, and they know the address at which a peer was added. Both sides log
// in as peers, with a special cluster id and with provisional ids derived from their addresses. A peer that
// was admitted and returns with the same id before it has received anything is admitted again.
//
// 1. The provisional ids are hashes, so the joining peer must spell the member's address exactly as the
//    member does. Over `tls://`, its certificate must name the added host and the id that it sends next.
// 2. It sends `founding` with the id that it has drawn, and the member asks the leader to record that id in
//    the catalog (`claim`). This is refused if another id has joined at that address, or this id is known to
//    have had a log.
// 3. Only then does it receive the cluster's initial data and members. It starts with an empty log.
//
// With `auto_join`, every login needs the cluster key, and an instance with an empty directory proceeds as
// follows.
// 1. If it is listed in `peers`, it begins to bootstrap. A listed peer stops answering that it has no cluster
//    once a hello has named another one. An instance that finds a cluster formed without it draws a new id.
// 2. It logs in at its own address, under a random cluster id that only its own listener has. This proves
//    that the address leads to it.
// 3. It joins through the other listed peers, and states its `address` in its login. If it is not listed,
//    these are *service addresses*, which need only lead to a member. Each round resolves them and queries
//    every record. Any provisional id may answer there, with a certificate for that address or for its own.
// 4. If the claim is refused, the member first adds the address as a reserve that holds shards, or replaces
//    the *predecessor*: the member that had the address when the hello arrived. It refuses while it is still
//    connected to that one, and the leader refuses with `in_use` while a shard needs it (R39). Each command
//    can be repeated, so all listed members act at once.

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

/// The cluster id that joining peers ask for.
inline ClusterId joining_cluster() {
  static constexpr std::string_view text = "peerq joining 1";
  ClusterId out;
  for (std::size_t i = 0; i < text.size(); ++i) out.bytes[i] = static_cast<std::byte>(text[i]);
  return out;
}

/// The id that stands for an address until the real id is known. It is the same on every peer, and never 0.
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
  /// Knows the expected peers by their provisional ids.
  std::shared_ptr<const PeerAuthenticator> authenticator;
  /// The identity that a joining peer starts from. Its `peer` field is ignored.
  port::Identity identity;
  /// Has the version that a joining peer is told.
  std::shared_ptr<const node::PeerRecord> record;
};

/// Queries the members that `config.self` knows until one admits this peer. Blocks.
/// **Errors** timeout: the detail contains each member's response.
Result<port::BootstrapStatus> join_cluster(const BootstrapConfig& config, SteadyTime deadline);

/// Queries the one peer that `config.self` knows, which stands for this peer's own listener, until it
/// answers.
/// **Errors** timeout.
Result<void> reach_own_address(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
