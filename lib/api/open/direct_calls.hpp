#pragma once
// Connects the client of a `Client::open` with the node that its process runs as the host.

#include <memory>
#include <mutex>

#include "remote/client/client_config.hpp"

namespace peerq::remote {
class Client;
}  // namespace peerq::remote

namespace peerq::detail {

/// Decides whether the host's client may pass its calls straight to a node. **Thread** any.
class DirectCalls {
 public:
  void set_client(std::weak_ptr<remote::Client> client);
  /// The client uses `node` from its next login on.
  void allow(remote::HostedNode node);
  /// The client holds its calls back until it has logged in on a new connection, so the node's server must
  /// end the current one. Returns whether a call that the node still has may fill a `memory` queue.
  bool suspend();
  /// Releases the node, and suspends the calls.
  void end();

  /// Empty unless the client may use it.
  remote::HostedNode node() const;
  /// Whether the node is running one of the client's completion handlers on the calling thread.
  bool is_completing_here() const;

 private:
  /// Guards the fields below. It is not held during a call of the client, which calls `node` under its lock.
  mutable std::mutex mutex_;
  std::weak_ptr<remote::Client> client_;
  remote::HostedNode node_;
};

}  // namespace peerq::detail
