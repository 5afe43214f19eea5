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
  /// The client passes no further call to the node until `resume` and another login. Returns whether a call
  /// that the node still has may add messages to a `memory` queue.
  bool suspend();
  void resume();
  /// Like `suspend`, but also releases the node.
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
  bool is_suspended_ = false;
};

}  // namespace peerq::detail
