#pragma once
// Records when each peer last sent something to this peer, for any shard, and what it said about itself. A
// follower adopts both from its leader, so that they are known about a silent peer after an election.

#include <algorithm>
#include <map>
#include <mutex>
#include <optional>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/membership.hpp"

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
  void note_traits(PeerId peer, std::optional<port::PeerTraits> traits) {
    const std::lock_guard lock(mutex_);
    traits_[peer] = traits;
  }
  std::optional<port::PeerTraits> traits_of(PeerId peer) const {
    const std::lock_guard lock(mutex_);
    const auto found = traits_.find(peer);
    return found == traits_.end() ? std::nullopt : found->second;
  }

 private:
  mutable std::mutex mutex_;
  std::map<PeerId, SteadyTime> heard_at_;
  std::map<PeerId, std::optional<port::PeerTraits>> traits_;
};

}  // namespace peerq::node
