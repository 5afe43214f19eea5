#pragma once
// How a member admits a joining peer (remote/peer/joining.hpp).

#include <memory>
#include <string>

#include "remote/server/server_channel.hpp"

namespace peerq::remote {

/// A joining peer that has logged in.
struct JoinRequest {
  std::string address;
  /// Its real id.
  PeerId peer;
  /// It is to be added if nobody has done so. Requires `auto_join` on both sides.
  bool is_automatic = false;
  /// The member at `address` before the joining peer proved to be running, or 0. No other is ever replaced,
  /// so a delayed request cannot remove a later instance.
  PeerId predecessor;
};

/// Asks the leader to record the peer, then sends it the cluster's identity and members, or refuses the
/// connection. Does not block.
void admit_peer(std::shared_ptr<ServerChannel> channel, JoinRequest request);

}  // namespace peerq::remote
