#include "remote/peer/known_peers.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "peerq/engine/catalog/members.hpp"

namespace peerq::remote {

namespace {

/// A running rival dials at least three times within this time, because its longest pause between dials is
/// 10 s (`refused_redial_max` in peer_link.cpp).
constexpr auto rival_memory = std::chrono::seconds(30);
/// A connected member sends four pongs within this time (`ping_interval` in peer_link.cpp).
constexpr auto rival_of_member_memory = std::chrono::seconds(2);

}  // namespace

void KnownPeers::set_committed(const std::vector<port::Server>& peers, LogIndex index) {
  const std::lock_guard lock(mutex_);
  const port::Membership former = std::exchange(committed_, {peers, index});
  was_member_ = was_member_ || peers.size() > 1;
  std::erase_if(reported_, [this](const auto& report) { return is_outdated(report.second); });
  for (const auto& before : former.servers) {
    const auto has_id = [&](const port::Server& peer) { return peer.id == before.id; };
    if (std::any_of(peers.begin(), peers.end(), has_id)) continue;
    removed_.insert(before.id);
    reported_.erase(before.id);
    for (auto& [from, report] : reported_) std::erase_if(report.servers, has_id);
  }
}

void KnownPeers::set_reported(PeerId from, std::vector<port::Server> peers, LogIndex index) {
  const std::lock_guard lock(mutex_);
  std::erase_if(peers, [this](const port::Server& peer) { return removed_.contains(peer.id); });
  port::Membership report(std::move(peers), index);
  if (is_outdated(report)) report = {};
  reported_[from] = std::move(report);
}

/// The caller must hold `mutex_`.
bool KnownPeers::is_outdated(const port::Membership& report) const noexcept {
  return report.index != LogIndex() && report.index < committed_.index;
}

port::Membership KnownPeers::committed() const {
  const std::lock_guard lock(mutex_);
  return committed_;
}

std::vector<port::Server> KnownPeers::all() const {
  const std::lock_guard lock(mutex_);
  std::vector<port::Server> out = committed_.servers;
  const auto is_new = [&](const port::Server& peer) {
    return std::none_of(out.begin(), out.end(), [&](const auto& other) { return other.id == peer.id; });
  };
  for (const auto& [from, report] : reported_)
    std::copy_if(report.servers.begin(), report.servers.end(), std::back_inserter(out), is_new);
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

bool KnownPeers::was_removed(PeerId peer) const {
  const std::lock_guard lock(mutex_);
  return removed_.contains(peer);
}

void KnownPeers::set_login_result(PeerId peer, LoginResult result, SteadyTime at) {
  const std::lock_guard lock(mutex_);
  if (result == LoginResult::none) {
    login_results_.erase(peer);
  } else {
    login_results_[peer] = {result, at};
  }
}

bool KnownPeers::is_connected(PeerId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = login_results_.find(peer);
  return found != login_results_.end() && found->second.result == LoginResult::accepted;
}

bool KnownPeers::has_connected_after(std::string_view address, SteadyTime time) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(login_results_, [&](const auto& login) {
    if (login.second.result != LoginResult::accepted || login.second.at <= time) return false;
    const port::Server* const server = look_up(login.first);
    return server != nullptr && server->address == address;
  });
}

bool KnownPeers::is_outsider() const {
  const bool is_removal_certain = is_excluded();
  // Count the voters of all known memberships, whether committed or reported. After a restart, this peer does
  // not know yet that the newest membership in its log is committed, so it holds that membership only as a
  // report.
  const auto peers = all();
  const std::lock_guard lock(mutex_);
  const auto rejected = [](const auto& login) { return login.second.result == LoginResult::rejected; };
  if (std::all_of(login_results_.begin(), login_results_.end(), rejected))
    return !login_results_.empty() || is_removal_certain;
  std::size_t voters = 0;
  std::size_t rejecting = 0;
  for (const port::Server& peer : peers) {
    if (peer.role != port::ServerRole::voter) continue;
    ++voters;
    const auto result = login_results_.find(peer.id);
    if (result != login_results_.end() && rejected(*result)) ++rejecting;
  }
  return rejecting > 0 && 2 * rejecting >= voters;
}

bool KnownPeers::reaches_majority(PeerId self) const {
  std::size_t voters = 0;
  std::size_t reached = 0;
  for (const port::Server& peer : all()) {
    if (peer.role != port::ServerRole::voter) continue;
    ++voters;
    if (peer.id == self || is_connected(peer.id)) ++reached;
  }
  return 2 * reached > voters;
}

void KnownPeers::note_included(LogIndex index) {
  const std::lock_guard lock(mutex_);
  included_at_ = std::max(included_at_, index);
}

void KnownPeers::note_excluded(LogIndex index) {
  const std::lock_guard lock(mutex_);
  excluded_at_ = std::max(excluded_at_, index);
}

bool KnownPeers::is_excluded() const {
  const std::lock_guard lock(mutex_);
  return included_at_ != LogIndex() && included_at_ < excluded_at_;
}

bool KnownPeers::was_member() const {
  const std::lock_guard lock(mutex_);
  return was_member_;
}

void KnownPeers::note_rival(SteadyTime now, bool has_quorum) {
  const std::lock_guard lock(mutex_);
  rival_called_at_ = now;
  if (!has_quorum) return;
  rival_had_quorum_at_ = now;
  yields_until_ = (now + rival_memory).ns;
}

bool KnownPeers::has_rival_with_quorum(SteadyTime now) const {
  const std::lock_guard lock(mutex_);
  return rival_had_quorum_at_ && now - *rival_had_quorum_at_ < rival_memory;
}

bool KnownPeers::note_rival_of_member(SteadyTime now) {
  const std::lock_guard lock(mutex_);
  const std::int64_t until = yields_until_;
  yields_until_ = std::max(until, (now + rival_of_member_memory).ns);
  return until <= now.ns;
}

bool KnownPeers::has_rival(SteadyTime now) const {
  const std::lock_guard lock(mutex_);
  return rival_called_at_ && now - *rival_called_at_ < rival_memory;
}

void KnownPeers::note_founder(const std::string& address) {
  if (engine::validate_peer_address(address) != errc::ok) return;
  const std::lock_guard lock(mutex_);
  if (founders_.size() < founders_max && !std::ranges::contains(founders_, address))
    founders_.push_back(address);
}

std::vector<std::string> KnownPeers::founders() const {
  const std::lock_guard lock(mutex_);
  return founders_;
}

void KnownPeers::set_login_callback(std::function<void(PeerId)> callback) {
  const std::lock_guard lock(mutex_);
  login_callback_ = std::move(callback);
}

void KnownPeers::notify_login(PeerId peer) const {
  std::function<void(PeerId)> callback;
  {
    const std::lock_guard lock(mutex_);
    callback = login_callback_;
  }
  if (callback) callback(peer);
}

/// The committed membership takes precedence over reports. The caller must hold `mutex_`.
const port::Server* KnownPeers::look_up(PeerId peer) const {
  const auto in = [&](const std::vector<port::Server>& peers) -> const port::Server* {
    const auto found = std::ranges::find(peers, peer, &port::Server::id);
    return found == peers.end() ? nullptr : &*found;
  };
  const port::Server* found = in(committed_.servers);
  for (auto report = reported_.begin(); found == nullptr && report != reported_.end(); ++report)
    found = in(report->second.servers);
  return found;
}

}  // namespace peerq::remote
