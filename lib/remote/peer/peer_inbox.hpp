#pragma once
// Passes incoming peer messages to the node.

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "peerq/port/peer_network.hpp"

namespace peerq::remote {

/// Delivers each peer's messages in order, one batch at a time. Only a peer's newest connection counts:
/// messages on an older one were sent before a reconnect. **Thread** any.
class PeerInbox {
 public:
  explicit PeerInbox(std::shared_ptr<port::PeerListener> listener) noexcept
      : listener_(std::move(listener)) {}

  /// Returns the number for a connection on which a peer has just logged in. The numbers increase.
  std::uint64_t next_login() {
    const std::lock_guard lock(mutex_);
    return ++logins_;
  }

  /// Returns false, and delivers nothing, if the peer has already sent something on a newer connection.
  bool deliver(PeerId from, std::uint64_t login, std::vector<port::PeerEnvelope>&& messages) {
    Sender& sender = sender_of(from);
    const std::lock_guard lock(sender.mutex);
    if (login < sender.login) return false;
    sender.login = login;
    listener_->on_messages(from, std::move(messages));
    return true;
  }

 private:
  struct Sender {
    /// Held during delivery.
    std::mutex mutex;
    std::uint64_t login = 0;
  };

  Sender& sender_of(PeerId peer) {
    const std::lock_guard lock(mutex_);
    return senders_[peer];
  }

  const std::shared_ptr<port::PeerListener> listener_;
  std::mutex mutex_;
  std::uint64_t logins_ = 0;
  std::map<PeerId, Sender> senders_;
};

}  // namespace peerq::remote
