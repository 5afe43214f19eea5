#pragma once
// Access control by the user id that the kernel reports for the remote process.

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "channel.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::shm {

struct Users {
  /// The user that this process runs as.
  std::uint32_t own = 0;
  std::vector<std::uint32_t> others;

  bool allow(const PeerCredentials& peer) const noexcept {
    return peer.uid == own || std::ranges::contains(others, peer.uid);
  }
  /// A process of the same user is trusted, because it could harm this one anyway.
  bool trust(const PeerCredentials& peer) const noexcept { return peer.uid == own; }
};

/// `address` names the remote side in messages.
port::PeerIdentity identity_of(const PeerCredentials& peer, std::string address);

}  // namespace peerq::shm
