#pragma once
// What other peers say, on its way to who listens.

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "peerq/port/peer_network.hpp"

namespace peerq::remote {

/// Hands on one thing after the other of each peer. Of its connections the newest counts: what comes on
/// another one is from before a break. **Thread** any.
class PeerInbox {
 public:
  explicit PeerInbox(std::shared_ptr<port::PeerListener> listener) noexcept
      : listener_(std::move(listener)) {}

  /// The number of a connection on which a peer has logged in: higher than those before.
  std::uint64_t next_login() {
    const std::lock_guard lock(mutex_);
    return ++logins_;
  }

  /// False: nothing was handed on, as that peer has said something on a newer connection.
  bool deliver(PeerId from, std::uint64_t login, std::vector<port::PeerWord>&& messages) {
    Sender& sender = sender_of(from);
    const std::lock_guard lock(sender.mutex);
    if (login < sender.login) return false;
    sender.login = login;
    listener_->heard(from, std::move(messages));
    return true;
  }

 private:
  struct Sender {
    /// Held while the listener hears: it gets one thing at a time, in order.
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
