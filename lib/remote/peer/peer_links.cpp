#include "remote/peer/peer_links.hpp"

#include <algorithm>
#include <utility>

#include "remote/peer/joining.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

void PeerLinks::connect(const port::Membership& members, const std::vector<port::Server>& coming) {
  KnownPeers& known = config_.link.authenticator->known();
  known.set_login_callback([weak = weak_from_this()](PeerId peer) {
    const auto links = weak.lock();
    if (const auto link = links == nullptr ? nullptr : links->find(peer)) link->dial_now();
  });
  known.set_committed(members.servers, members.index);
  const PeerId self = config_.link.authenticator->rules().self;
  if (std::ranges::contains(members.servers, self, &port::Server::id)) known.note_included(members.index);
  known.set_reported(self, coming);
  arm(config_.link.clock->steady());
}

Error PeerLinks::check(const std::string& address) const {
  const std::lock_guard lock(mutex_);
  const auto transport = transport_for(config_.transports, address);
  if (transport == nullptr) return {errc::invalid_argument, no_transport_text(address)};
  if (auto usable = transport->check_peer_address(address); !usable) return std::move(usable).error();
  const PeerRules& rules = config_.link.authenticator->rules();
  if (scheme_of(address) != "tcp" || rules.key != nullptr || rules.insecure) return {};
  return {errc::invalid_argument,
          address + ": peers on tcp:// need the cluster's key; set `cluster.key_file` on every peer first"};
}

void PeerLinks::expect(const std::vector<std::string>& addresses) {
  if (config_.joining_peers != nullptr) config_.joining_peers->set_committed(provisional_members(addresses));
}

void PeerLinks::send(PeerId peer, std::vector<port::PeerEnvelope>&& messages) {
  if (const auto link = find(peer)) link->send(std::move(messages));
}

std::optional<std::size_t> PeerLinks::unsent_bytes(PeerId peer) const {
  const auto link = find(peer);
  return link == nullptr ? std::nullopt : link->unsent_bytes();
}

std::shared_ptr<PeerLink> PeerLinks::find(PeerId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = links_.find(peer);
  return found == links_.end() ? nullptr : found->second;
}

/// Sets the timer to `at`, unless the timer is already set to an earlier time. A later time need not be
/// remembered, because `poll` asks every link for its next time again.
void PeerLinks::arm(SteadyTime at) {
  const std::lock_guard lock(timer_mutex_);
  if (at >= armed_at_) return;
  armed_at_ = at;
  config_.executor->set_timer(this, at, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->poll();
  });
}

void PeerLinks::poll() {
  {
    const std::lock_guard lock(timer_mutex_);
    armed_at_ = SteadyTime::never();
  }
  SteadyTime next = SteadyTime::never();
  for (const auto& [id, link] : update_links()) next = std::min(next, link->poll());
  arm(std::min({next, poll_search(), poll_founder_calls()}));
}

SteadyTime PeerLinks::poll_search() {
  std::shared_ptr<MemberSearch> search;
  {
    const std::lock_guard lock(mutex_);
    if (closed_ || config_.service_addresses.empty()) return SteadyTime::never();
    if (search_ == nullptr)
      search_ = std::make_shared<MemberSearch>(config_.link, config_.service_addresses, config_.transports,
                                               make_alarm());
    search = search_;
  }
  return search->poll();
}

SteadyTime PeerLinks::poll_founder_calls() {
  std::shared_ptr<FounderCalls> calls;
  {
    const std::lock_guard lock(mutex_);
    if (closed_ || !config_.founder_calls) return SteadyTime::never();
    if (founder_calls_ == nullptr) {
      founder_calls_ = std::make_shared<FounderCalls>(config_.link, *config_.founder_calls,
                                                      config_.transports, make_alarm());
    }
    calls = founder_calls_;
  }
  return calls->poll(*config_.executor);
}

PeerLink::Alarm PeerLinks::make_alarm() {
  return [weak = weak_from_this()](SteadyTime at) {
    if (const auto self = weak.lock()) self->arm(at);
  };
}

/// Adds and closes links to match the known peers, and returns the current links. A peer whose address has
/// changed gets a new link.
PeerLinks::Links PeerLinks::update_links() {
  const auto peers = config_.link.authenticator->known().all();
  Links before;
  Links now;
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return now;
    before.swap(links_);
    for (const auto& peer : peers) {
      if (peer.id == config_.link.authenticator->rules().self) continue;
      const auto found = before.find(peer.id);
      if (found != before.end() && found->second->to().address == peer.address) {
        links_.insert(before.extract(found));
      } else {
        links_.emplace(peer.id, make_link(peer));
      }
    }
    now = links_;
  }
  for (const auto& [id, link] : before) link->close();
  return now;
}

/// The caller must hold `mutex_`.
std::shared_ptr<PeerLink> PeerLinks::make_link(const port::Server& peer) {
  auto transport = transport_for(config_.transports, peer.address);
  if (transport == nullptr) {
    config_.link.observer->log(
        LogLevel::error, "peer " + std::to_string(peer.id.value) + ": " + no_transport_text(peer.address));
  }
  return std::make_shared<PeerLink>(config_.link, peer, std::move(transport), make_alarm());
}

void PeerLinks::close() {
  Links links;
  std::shared_ptr<MemberSearch> search;
  std::shared_ptr<FounderCalls> founder_calls;
  std::vector<std::shared_ptr<port::Transport>> transports;
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    links.swap(links_);
    search.swap(search_);
    founder_calls.swap(founder_calls_);
    transports.swap(config_.transports);
  }
  for (const auto& [id, link] : links) link->close();
  if (search != nullptr) search->close();
  if (founder_calls != nullptr) founder_calls->close();
}

}  // namespace peerq::remote
