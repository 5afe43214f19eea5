#pragma once
// Admits a joining peer to the cluster. This is the member's side of remote/peer/joining.hpp.

#include <memory>
#include <string>

#include "node/remote/server/server_channel.hpp"

namespace peerq::remote {

/// The request of a joining peer that has logged in.
struct JoinRequest {
  std::string address;
  /// The peer's real id, as opposed to the provisional id with which it logged in.
  PeerId peer;
  /// Whether the member adds the peer to the cluster if no administrator has done so. This requires
  /// `auto_join` on both sides.
  bool is_automatic = false;
  /// The member that was at `address` before the joining peer proved that it is running; 0 = none. The
  /// admission replaces no other member, so a delayed request cannot remove a later instance at that address.
  PeerId predecessor;
};

/// Asks the leader to record the joining peer as a member. On success, sends that peer the cluster's identity
/// and members, and otherwise refuses the connection. Does not block.
void admit_peer(std::shared_ptr<ServerChannel> channel, JoinRequest request);

}  // namespace peerq::remote
