#include "node/cluster/link_monitor.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "node/cluster/peer_health.hpp"

namespace peerq::node {
namespace {

/// How long an outage must last before the link counts as cut. A peer that dies or starts also looks cut off
/// for a moment, because some peers are connected to it and others are not. That lasts at most 2.5 s after a
/// peer dies, and 1 s after it starts.
constexpr auto outage_patience = std::chrono::seconds(3);

}  // namespace

const std::vector<PeerId>* unconnected_in(const port::StatusReport& report, PeerId sender) {
  static const std::vector<PeerId> none;
  if (!report.view) return nullptr;
  const port::PeerView* const row = row_of(*report.view, sender);
  return row != nullptr ? &row->cut_off_from : &none;
}

void LinkMonitor::measure() {
  PEERQ_ASSERT(data_.id == data_shard);
  unconnected_.clear();
  for (const port::Server& member : data_.group->members()) {
    if (member.id != context_.self && !context_.network->unsent_bytes(member.id))
      unconnected_.push_back(member.id);
  }
}

void LinkMonitor::report(port::ClusterView& view) const {
  if (unconnected_.empty()) return;
  port::PeerView& row = view.peers.emplace_back();
  row.server.id = context_.self;
  row.cut_off_from = unconnected_;
}

bool LinkMonitor::reaches_more(PeerId sender, const port::StatusReport& report) const {
  const auto* const theirs = unconnected_in(report, sender);
  return theirs != nullptr && std::ranges::any_of(unconnected_, [&](PeerId member) {
           return member != sender && !std::ranges::contains(*theirs, member);
         });
}

/// Returns the members to which `peer` has no connection, or null if they are unknown.
const std::vector<PeerId>* LinkMonitor::unconnected_of(const port::PeerView& peer) const {
  if (peer.stage != port::PeerStage::member || peer.reachability != port::Reachability::reachable)
    return nullptr;
  if (peer.server.id == context_.self) return &unconnected_;
  const PeerReport* const report = data_.raft.peers.report_of(peer.server.id);
  if (report == nullptr || !context_.is_recent(report->at)) return nullptr;
  return unconnected_in(report->status, peer.server.id);
}

/// Whether `peer` is a member that is known to run, because at least one peer is connected to it. A report
/// lists only the members to which its sender has no connection, so the sender counts as connected to every
/// member that it does not list. Reports from peers that have a problem are ignored. Such a sender may not
/// know all members, and would wrongly seem connected to those that it does not know.
bool LinkMonitor::runs(PeerId peer, const port::ClusterView& view) const {
  const port::PeerView* const row = row_of(view, peer);
  if (row == nullptr || row->stage != port::PeerStage::member) return false;
  const auto is_connected = [&](const port::PeerView& witness) {
    const auto* const unconnected = unconnected_of(witness);
    return unconnected != nullptr && witness.problem == port::PeerProblem::none &&
           !std::ranges::contains(*unconnected, peer);
  };
  return row->reachability == port::Reachability::reachable || std::ranges::any_of(view.peers, is_connected);
}

void LinkMonitor::update(const port::ClusterView& view) {
  if (std::exchange(term_, view.progress.term) != view.progress.term) outages_.clear();
  const auto earlier = std::exchange(outages_, {});
  for (const port::PeerView& peer : view.peers) {
    const auto* const unconnected = unconnected_of(peer);
    if (unconnected == nullptr) continue;
    for (const PeerId other : *unconnected) {
      if (other == peer.server.id || !runs(other, view)) continue;
      const Link link = std::minmax(peer.server.id, other);
      const auto known = earlier.find(link);
      outages_.try_emplace(link, known != earlier.end() ? known->second : Outage{context_.now});
    }
  }
  for (auto& [link, outage] : outages_) {
    if (context_.now - outage.since >= outage_patience && !std::exchange(outage.is_cut, true))
      log(LogLevel::warning, link, "both run, but are not connected; check the network between them");
  }
  for (const auto& [link, outage] : earlier) {
    if (outage.is_cut && !outages_.contains(link) && runs(link.first, view) && runs(link.second, view))
      log(LogLevel::info, link, "are connected again");
  }
}

std::vector<PeerId> LinkMonitor::cut_off_from(PeerId peer) const {
  std::vector<PeerId> others;
  if (term_ != data_.group->term()) return others;
  for (const auto& [link, outage] : outages_) {
    if (outage.is_cut && (link.first == peer || link.second == peer))
      others.push_back(link.first == peer ? link.second : link.first);
  }
  return others;
}

void LinkMonitor::log(LogLevel level, const Link& link, const char* text) const {
  context_.observer->log(level, fmt::format("peers {} and {} {}", link.first.value, link.second.value, text));
}

}  // namespace peerq::node
