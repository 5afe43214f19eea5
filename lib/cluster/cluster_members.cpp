#include "cluster/cluster_members.hpp"

#include <string>

namespace peerq::node {

bool votes_on(const Replica& replica, PeerId peer) {
  const auto members = replica.group->members();
  const port::Server* const found = find_server(members, peer);
  return found != nullptr && is_voter(*found);
}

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

void ClusterMembers::reload() {
  desired_ = context_.catalog().members();
  is_reconciled = desired_.empty();
  std::vector<std::string> addresses;
  for (const auto& member : desired_) addresses.push_back(member.address);
  context_.network->expect(addresses);
}

void ClusterMembers::connect() {
  Replica& catalog = shards_.catalog();
  const port::Membership committed = catalog.group->settled_members();
  // Entry 1 names the initial members, before there was any user.
  if (find_server(committed.servers, context_.self) != nullptr)
    catalog.raft.horizon.became_member(committed.index == LogIndex(1) ? LogIndex() : committed.index);
  context_.network->connect(committed, catalog.group->members());
}

bool ClusterMembers::is_drained(PeerId peer) const {
  return std::ranges::any_of(
      desired_, [peer](const auto& member) { return member.row.peer == peer && member.row.drained; });
}

bool ClusterMembers::votes_on_all(PeerId peer) const {
  return std::ranges::all_of(shards_.replicated(), [peer](const ShardRunner& shard) {
    return shard.replica.is_stopped() || votes_on(shard.replica, peer);
  });
}

bool ClusterMembers::has_lost_shard(PeerId peer) const {
  if (peer == context_.self) return !shards_.can_lead();
  return std::ranges::any_of(shards_.replicated(), [&](const ShardRunner& shard) {
    const auto* report = reports_.recent(shard.replica.id, peer);
    return report != nullptr && !report->status.may_lead;
  });
}

/// A peer is a member when every log that runs here gives it its desired role.
port::PeerStage ClusterMembers::stage_of(const port::Server& member) const {
  if (desired_.empty()) return port::PeerStage::member;
  const auto servers = desired_servers(desired_);
  const port::Server* const wanted = find_server(servers, member.id);
  if (wanted == nullptr) return port::PeerStage::leaving;
  for (const ShardRunner& shard : shards_.replicated()) {
    if (shard.replica.is_stopped()) continue;
    const auto actual = shard.replica.group->members();
    const port::Server* const in_log = find_server(actual, member.id);
    if (in_log == nullptr) return port::PeerStage::joining;
    if (is_voter(*wanted) && !is_voter(*in_log)) return port::PeerStage::catching_up;
  }
  return port::PeerStage::member;
}

}  // namespace peerq::node
