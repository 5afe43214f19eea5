// QueueService: cluster status and membership changes.

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "node/cluster/peer_problems.hpp"
#include "node/cluster/quorum.hpp"
#include "peerq/base/input.hpp"
#include "peerq/detail/cluster_details.hpp"
#include "peerq/engine/catalog/members.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"
#include "peerq/queue_service.hpp"

namespace peerq {

namespace {

using engine::MemberVerb;

/// An address without a scheme uses TLS if a member of the cluster does. The first release stored addresses
/// as they were typed, so a spelling that a member has is kept.
Result<std::string> member_address(QueueService& service, std::string_view typed) {
  std::string plain = detail::input::standard_address(typed, false);
  std::string secure = detail::input::standard_address(typed, true);
  if (plain == typed && secure == typed) return plain;
  const auto status = service.cluster_status();
  if (!status) return status.error();
  if (std::ranges::contains(status->peers, typed, &PeerStatus::address)) return std::string(typed);
  const auto uses_tls = [](const PeerStatus& peer) { return peer.address.starts_with("tls://"); };
  return std::ranges::any_of(status->peers, uses_tls) ? secure : plain;
}

Result<void> change_members(detail::NodeState& node, const engine::ChangeMembers& change) {
  if (change.peer == PeerId(0) && change.verb != MemberVerb::add && change.verb != MemberVerb::remove)
    return Error(errc::invalid_argument, "a peer id must not be 0");
  return detail::without_reply(detail::execute(node, change));
}

/// For the changes that name an address, which is given as it was typed.
Result<void> change_by_address(QueueService& service, engine::ChangeMembers change) {
  const auto standard = member_address(service, change.address);
  if (!standard) return standard.error();
  if (Error error = engine::validate_peer_address(*standard); error.code != errc::ok) return error;
  change.address = *standard;
  return change_members(*detail::Access::state(service), change);
}

std::string hex_of(const StateDigest& digest) {
  return fmt::format("{:016x}{:016x}", digest.high, digest.low);
}

std::optional<bool> is_reachable(const port::PeerView& peer, const port::ClusterView& cluster) {
  if (peer.server.id == cluster.self && peer.reachability == port::Reachability::unknown) return true;
  if (peer.reachability == port::Reachability::unknown) return std::nullopt;
  return peer.reachability == port::Reachability::reachable;
}

void judge_quorum(ClusterStatus& status, const node::Quorum& quorum) {
  status.has_leader = std::ranges::any_of(
      status.peers, [](const PeerStatus& peer) { return peer.serves && peer.reachable.value_or(true); });
  status.has_quorum = status.has_leader && quorum.has_majority();
  status.tolerated_failures = status.has_quorum ? quorum.tolerated_failures() : 0;
}

PeerStatus shown(port::PeerView&& peer, const port::ClusterView& cluster) {
  PeerStatus out{.id = peer.server.id.value,
                 .address = std::move(peer.server.address),
                 .stage = peer.stage,
                 .votes = peer.server.role == port::ServerRole::voter,
                 .is_this = peer.server.id == cluster.self,
                 .serves = peer.server.id != PeerId(0) && peer.server.id == cluster.serving,
                 .drained = peer.drained,
                 .zone = std::move(peer.zone)};
  if (peer.has) {
    out.lag = cluster.last.value - std::min(cluster.last, *peer.has).value;
    out.lag_bytes = peer.lacks_bytes;
  }
  out.silent_for = peer.silent_for;
  out.reachable = is_reachable(peer, cluster);
  if (out.reachable.value_or(true)) {
    out.problem = peer.problem;
    out.is_disk_slow = peer.is_disk_slow;
    out.is_disk_low = peer.is_disk_low;
  }
  for (const PeerId other : peer.cut_off_from) out.cut_off_from.push_back(other.value);
  if (peer.progress) {
    out.term = peer.progress->term.value;
    out.applied = peer.progress->applied.value;
    out.digest = hex_of(peer.progress->digest);
  }
  return out;
}

ShardSummary summary_of(const port::ShardView& shard) {
  ShardSummary out{.id = shard.id.value,
                   .leader = shard.leader.value,
                   .queues = shard.queues,
                   .bytes = shard.bytes,
                   .operations_per_second = shard.operations_per_second,
                   .is_idle = shard.is_idle};
  for (const port::ReplicaView& replica : shard.replicas) {
    const auto& [id, peer, stage, is_lost] = replica.place;
    ReplicaSummary& own = out.replicas.emplace_back(ReplicaSummary{
        .id = id.value, .peer = peer.value, .stage = stage, .is_lost = is_lost, .problem = replica.problem});
    if (replica.reachability == port::Reachability::unknown) continue;
    own.reachable = replica.reachability == port::Reachability::reachable;
    own.lag_bytes = replica.lacks_bytes;
  }
  return out;
}

}  // namespace

std::string_view explanation_of(PeerProblem problem) noexcept { return node::explain(problem); }

std::vector<std::string> warnings_of(const PeerStatus& peer) { return detail::labeled_warnings({}, peer); }

std::string redundancy_warning(const ClusterStatus& status) {
  if (status.peers.empty() || !status.has_quorum || status.tolerated_failures != 0) return {};
  const auto voters = std::ranges::count(status.peers, true, &PeerStatus::votes);
  return node::no_spare_voter_text(static_cast<std::size_t>(voters));
}

Result<detail::ClusterDetails> detail::cluster_details(QueueService& service) {
  NodeState& node = *Access::state(service);
  auto answer = query(node, node::ReadCluster{}, node.call_timeout());
  if (!answer) return std::move(answer).error();
  port::ClusterView& cluster = answer->cluster;
  const auto& [term, applied, digest] = cluster.progress;
  ClusterDetails out{
      .status = {.term = term.value, .applied = applied.value, .digest = peerq::hex_of(digest)}};
  ClusterStatus& status = out.status;
  const node::Quorum quorum(cluster);
  for (auto& peer : cluster.peers) {
    const bool is_current = peer.server.id == cluster.self || peerq::is_reachable(peer, cluster) == true;
    if (peer.disk && is_current) out.disks.emplace(peer.server.id.value, *peer.disk);
    status.peers.push_back(peerq::shown(std::move(peer), cluster));
  }
  if (!status.peers.empty()) judge_quorum(status, quorum);
  if (!answer->shards) return out;
  status.shard_options = answer->shards->options;
  status.spreading = std::move(answer->spreading);
  for (const port::ShardView& shard : answer->shards->shards)
    status.shards.push_back(peerq::summary_of(shard));
  return out;
}

Result<ClusterStatus> QueueService::cluster_status() {
  auto details = detail::cluster_details(*this);
  if (!details) return std::move(details).error();
  return std::move(details->status);
}

Result<void> QueueService::configure_shards(const ShardOptions& options) {
  if (Error error = engine::validate(options); error.code != errc::ok) return error;
  return detail::without_reply(detail::execute(*state_, engine::ChangeShards{.options = options}));
}

Result<void> QueueService::add_peer(std::string_view address, const AddPeerOptions& options) {
  return change_by_address(*this, {.verb = MemberVerb::add,
                                   .address = address,
                                   .votes = options.votes,
                                   .holds_shards = options.holds_shards && !options.votes});
}

Result<void> QueueService::promote_peer(std::uint64_t peer) {
  return change_members(*state_, {.verb = MemberVerb::promote, .peer = PeerId(peer)});
}

Result<void> QueueService::remove_peer(std::uint64_t peer) {
  if (peer == 0) return Error(errc::invalid_argument, "a peer id must not be 0");
  return change_members(*state_, {.verb = MemberVerb::remove, .peer = PeerId(peer)});
}

Result<void> QueueService::remove_peer(std::string_view address) {
  return change_by_address(*this, {.verb = MemberVerb::remove, .address = address});
}

Result<void> QueueService::replace_peer(std::uint64_t peer, std::string_view address) {
  return change_by_address(*this, {.verb = MemberVerb::replace, .peer = PeerId(peer), .address = address});
}

Result<void> QueueService::transfer_leadership(std::uint64_t peer) {
  return change_members(*state_, {.verb = MemberVerb::lead, .peer = PeerId(peer)});
}

Result<void> QueueService::drain_peer(std::uint64_t peer, bool drained) {
  return change_members(*state_,
                        {.verb = drained ? MemberVerb::drain : MemberVerb::resume, .peer = PeerId(peer)});
}

}  // namespace peerq
