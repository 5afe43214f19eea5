#pragma once
// How a new peer comes into a cluster that is there (docs/protocol.md, joining).
//
// It knows addresses of peers, and they know at which address somebody was added. Both prove themselves as
// peers do, under a cluster id that says just that, and with numbers that are made of their addresses for
// ids. Who was added and comes as the same peer again, before it has heard anything, is let in again.

#include <cstdint>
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

/// The cluster that newcomers ask for: `peerq joining 1`.
inline ClusterId joining_cluster() {
  static constexpr std::string_view text = "peerq joining 1";
  ClusterId out;
  for (std::size_t i = 0; i < text.size(); ++i) out.bytes[i] = static_cast<std::byte>(text[i]);
  return out;
}

/// A number for the address, the same everywhere; never 0.
inline PeerId provisional_id(std::string_view address) noexcept {
  return PeerId(checksum(0, as_bytes(address)) | 1);
}

inline std::vector<port::Server> provisional_members(const std::vector<std::string>& addresses) {
  std::vector<port::Server> out;
  for (const std::string& address : addresses)
    out.push_back({provisional_id(address), address, port::ServerRole::standby});
  return out;
}

/// What a peer needs to let newcomers in. **Thread** any.
struct JoinConfig {
  /// Knows those who are expected, by their places.
  std::shared_ptr<const PeerAuthenticator> authenticator;
  /// With what they begin; `peer` in it does not count.
  port::Identity identity;
};

/// Asks the peers of a cluster, `parts.founders` by their places, until one lets this one in. Blocks.
/// **Errors** timeout: the detail has what each of them said.
Result<port::Founding> join_cluster(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
