#pragma once
// Admits a joining peer to the cluster. This is the member's side of remote/peer/joining.hpp.

#include <memory>
#include <string>

#include "remote/server/server_channel.hpp"

namespace peerq::remote {

/// The request of a joining peer that has logged in.
struct JoinRequest {
  std::string address;
  /// The peer's real id, as opposed to the provisional id with which it logged in.
  PeerId peer;
  /// Whether the joining peer may be added to the cluster without an administrator. This requires `auto_join`
  /// on both the joining peer and the member that admits it.
  bool is_automatic = false;
  /// The member that the joining peer may replace, or 0 for none. It is the member that had `address` when
  /// the joining peer connected. No other member is ever replaced, so a delayed request cannot remove a newer
  /// peer that has taken the address since.
  PeerId predecessor;
};

/// Asks the leader to record the joining peer as a member. On success, sends that peer the cluster's identity
/// and members, and otherwise refuses the connection. Does not block.
void admit_peer(std::shared_ptr<ServerChannel> channel, JoinRequest request);

}  // namespace peerq::remote
