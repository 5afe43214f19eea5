#include "remote/peer/known_peers.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace peerq::remote {

void KnownPeers::agree(const std::vector<port::Server>& peers, LogIndex index) {
  const std::lock_guard lock(mutex_);
  const port::Membership former = std::exchange(agreed_, {peers, index});
  was_member_ = was_member_ || peers.size() > 1;
  std::erase_if(heard_, [this](const auto& said) { return is_old(said.second); });
  for (const auto& before : former.servers) {
    const auto is_it = [&](const port::Server& peer) { return peer.id == before.id; };
    if (std::any_of(peers.begin(), peers.end(), is_it)) continue;
    left_.insert(before.id);
    heard_.erase(before.id);
    for (auto& [from, said] : heard_) std::erase_if(said.servers, is_it);
  }
}

void KnownPeers::hear(PeerId from, std::vector<port::Server> peers, LogIndex index) {
  const std::lock_guard lock(mutex_);
  std::erase_if(peers, [this](const port::Server& peer) { return left_.contains(peer.id); });
  port::Membership said(std::move(peers), index);
  if (is_old(said)) said = {};
  heard_[from] = std::move(said);
}

/// Under the lock.
bool KnownPeers::is_old(const port::Membership& said) const noexcept {
  return said.index != LogIndex() && said.index < agreed_.index;
}

port::Membership KnownPeers::agreed() const {
  const std::lock_guard lock(mutex_);
  return agreed_;
}

std::vector<port::Server> KnownPeers::all() const {
  const std::lock_guard lock(mutex_);
  std::vector<port::Server> out = agreed_.servers;
  const auto is_new = [&](const port::Server& peer) {
    return std::none_of(out.begin(), out.end(), [&](const auto& other) { return other.id == peer.id; });
  };
  for (const auto& [from, said] : heard_)
    std::copy_if(said.servers.begin(), said.servers.end(), std::back_inserter(out), is_new);
  return out;
}

std::optional<port::Server> KnownPeers::find(PeerId peer) const {
  const std::lock_guard lock(mutex_);
  const port::Server* const found = look_up(peer);
  return found == nullptr ? std::nullopt : std::optional(*found);
}

bool KnownPeers::has(PeerId peer) const {
  const std::lock_guard lock(mutex_);
  return look_up(peer) != nullptr;
}

void KnownPeers::answered(PeerId peer, Answer answer) {
  const std::lock_guard lock(mutex_);
  if (answer == Answer::none) {
    answers_.erase(peer);
  } else {
    answers_[peer] = answer;
  }
}

bool KnownPeers::is_outsider() const {
  const auto peers = all();  // after a restart the log does not know yet that its last change is committed
  const std::lock_guard lock(mutex_);
  const auto refuses = [](const auto& answer) { return answer.second == Answer::refuses; };
  if (std::all_of(answers_.begin(), answers_.end(), refuses)) return !answers_.empty();
  std::size_t voters = 0;
  std::size_t refusing = 0;
  for (const port::Server& peer : peers) {
    if (peer.role != port::ServerRole::voter) continue;
    ++voters;
    const auto answer = answers_.find(peer.id);
    if (answer != answers_.end() && refuses(*answer)) ++refusing;
  }
  return refusing > 0 && 2 * refusing >= voters;
}

bool KnownPeers::was_member() const {
  const std::lock_guard lock(mutex_);
  return was_member_;
}

void KnownPeers::when_met(std::function<void(PeerId)> welcome) {
  const std::lock_guard lock(mutex_);
  welcome_ = std::move(welcome);
}

void KnownPeers::met(PeerId peer) const {
  std::function<void(PeerId)> welcome;
  {
    const std::lock_guard lock(mutex_);
    welcome = welcome_;
  }
  if (welcome) welcome(peer);
}

/// Under the lock. What the log says of somebody counts before what others say.
const port::Server* KnownPeers::look_up(PeerId peer) const {
  const auto in = [&](const std::vector<port::Server>& peers) -> const port::Server* {
    const auto is_it = [&](const port::Server& one) { return one.id == peer; };
    const auto found = std::find_if(peers.begin(), peers.end(), is_it);
    return found == peers.end() ? nullptr : &*found;
  };
  const port::Server* found = in(agreed_.servers);
  for (auto said = heard_.begin(); found == nullptr && said != heard_.end(); ++said)
    found = in(said->second.servers);
  return found;
}

}  // namespace peerq::remote
