#pragma once
// Records when each peer last sent something to this peer, for any shard.

#include <algorithm>
#include <map>
#include <mutex>
#include <optional>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

/// **Thread** any.
class PeerContacts {
 public:
  void note_heard(PeerId peer, SteadyTime at) {
    const std::lock_guard lock(mutex_);
    SteadyTime& heard = heard_at_.try_emplace(peer, at).first->second;
    heard = std::max(heard, at);
  }
  std::optional<SteadyTime> heard_at(PeerId peer) const {
    const std::lock_guard lock(mutex_);
    const auto found = heard_at_.find(peer);
    return found == heard_at_.end() ? std::nullopt : std::optional(found->second);
  }

 private:
  mutable std::mutex mutex_;
  std::map<PeerId, SteadyTime> heard_at_;
};

}  // namespace peerq::node
