#pragma once
// How a new peer joins an existing cluster (docs/internals/protocol.md, joining).
//
// It knows the addresses of some members, and they know the address at which a peer was added. Both sides log
// in as peers, with a special cluster id and with provisional ids derived from their addresses. A peer that
// was admitted and returns with the same id before it has received anything is admitted again.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "checksum/checksum.hpp"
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
};

/// Queries the members that `config.self` knows until one admits this peer. Blocks.
/// **Errors** timeout: the detail contains each member's response.
Result<port::BootstrapStatus> join_cluster(const BootstrapConfig& config, SteadyTime deadline);

/// Queries the one peer that `config.self` knows, which stands for this peer's own listener, until it
/// answers.
/// **Errors** timeout.
Result<void> reach_own_address(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
