#include "node/cluster/cluster_members.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::node {
namespace {

constexpr int leaderless_timeouts = 5;

}  // namespace

std::vector<port::Server> desired_servers(const std::vector<engine::MemberInfo>& members) {
  std::vector<port::Server> out;
  for (const auto& [address, row] : members) {
    const auto role = row.votes ? port::ServerRole::voter : port::ServerRole::standby;
    const auto is_replaced = [replaced = row.replaces](const auto& other) {
      return other.row.peer == replaced;
    };
    if (row.peer != PeerId(0)) {
      out.push_back({row.peer, address, role});
    } else if (row.replaces != PeerId(0) && std::none_of(members.begin(), members.end(), is_replaced)) {
      out.push_back({row.replaces, address, role});
    }
  }
  return out;
}

bool holds_shards(const std::vector<engine::MemberInfo>& desired, PeerId peer) {
  return desired.empty() || std::ranges::any_of(desired, [peer](const engine::MemberInfo& member) {
           return member.row.peer == peer && (member.row.votes || member.row.holds_shards);
         });
}

const std::vector<engine::MemberInfo>& ClusterMembers::desired() const noexcept {
  static const std::vector<engine::MemberInfo> none;
  return context_.is_spread() ? none : view_.catalog().members;
}

/// A drained peer is about to stop, so it should not lead. In a spread shard, a replica counts as drained if
/// its peer is drained or if the replica is leaving the shard.
bool ClusterMembers::is_drained(PeerId peer) const {
  if (context_.is_spread()) {
    const engine::ReplicaPlace* const replica =
        view_.place() != nullptr ? view_.place()->find(port::replica_id(peer)) : nullptr;
    if (replica == nullptr || !replica->stays()) return replica != nullptr;
    peer = replica->peer;
  }
  return std::ranges::any_of(view_.catalog().members, [peer](const auto& member) {
    return member.row.peer == peer && member.row.drained;
  });
}

bool ClusterMembers::votes_on(ShardId shard, PeerId peer) const {
  const port::Server* const found = find_server(view_.raft(shard).members, peer);
  return found != nullptr && is_voter(*found);
}

bool ClusterMembers::votes_on_all(PeerId peer) const {
  return std::ranges::all_of(view_.led_together(),
                             [&](ShardId shard) { return view_.is_stopped(shard) || votes_on(shard, peer); });
}

bool ClusterMembers::has_lost_shard(PeerId peer) const {
  if (peer == context_.self) return !view_.can_lead();
  return std::ranges::any_of(view_.led_together(), [&](ShardId shard) {
    const PeerReport* const report = recent_report(shard, peer);
    return report != nullptr && !report->status.may_lead;
  });
}

/// A peer reaches the stage `member` when every shard that runs in this store gives the peer its desired
/// role.
port::PeerStage ClusterMembers::stage_of(const port::Server& member) const {
  if (desired().empty()) return port::PeerStage::member;
  const auto servers = desired_servers(desired());
  const port::Server* const wanted = find_server(servers, member.id);
  if (wanted == nullptr) return port::PeerStage::leaving;
  for (const ShardId shard : view_.led_together()) {
    if (view_.is_stopped(shard)) continue;
    const port::Server* const in_log = find_server(view_.raft(shard).members, member.id);
    if (in_log == nullptr) return port::PeerStage::joining;
    if (is_voter(*wanted) && !is_voter(*in_log)) return port::PeerStage::catching_up;
  }
  return port::PeerStage::member;
}

bool ClusterMembers::is_leaderless(ShardId shard) const {
  return view_.role(shard).leader == PeerId(0) &&
         context_.now - view_.raft(shard).led_at >= leaderless_timeouts * context_.election_timeout;
}

bool ClusterMembers::is_heard(PeerId peer) const {
  const auto at = heard_at(peer);
  return peer == context_.self || (at && context_.is_recent(*at));
}

bool ClusterMembers::is_reachable(PeerId peer) const {
  if (peer == context_.self) return true;
  return is_heard(peer) && context_.network->unsent_bytes(peer).has_value();
}

const PeerReport* ClusterMembers::recent_report(ShardId shard, PeerId peer) const {
  const PeerReport* const report = view_.raft(shard).peers.report_of(peer);
  return report != nullptr && context_.is_recent(report->at) ? report : nullptr;
}

}  // namespace peerq::node
