#pragma once
// The fields of the views of a cluster and of its spread shards. Answers and status reports have them.

#include <protocol.capnp.h>

#include "adapters/wire/field_map.hpp"
#include "adapters/wire/queue_options.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::wire {

/// The size of a `Cluster.Peer` as the first version wrote it.
inline constexpr std::size_t peer_view_words_min = 6;

inline std::size_t guess_words(const port::ClusterView& cluster) noexcept {
  std::size_t words = schema_words<schema::Cluster> + 1;
  for (const port::PeerView& peer : cluster.peers)
    words += schema_words<schema::Cluster::Peer> + words_of(peer.server.address.size() + 1) +
             peer.cut_off_from.size() + words_of(peer.zone.size() + 1) + schema_words<schema::Cluster::Disk>;
  return words;
}

/// A problem that only a newer version knows is read as `not_applying`.
template <class In, class Out>
void map_problem(auto io, auto& problem) {
  io.field(&In::getProblem, &Out::setProblem, problem);
  if constexpr (io.reads) problem = std::min(problem, port::PeerProblem::not_applying);
}

template <class In, class Out>
void map_health(auto io, auto& view) {
  io.field(&In::getLacksBytes, &Out::setLacksBytes, view.lacks_bytes);
  io.enumeration(&In::getReachability, &Out::setReachability, view.reachability,
                 port::Reachability::unreachable, "an unknown reachability");
  map_problem<In, Out>(io, view.problem);
}

template <class In, class Out>
void map_progress(auto io, auto& progress) {
  io.field(&In::getTerm, &Out::setTerm, progress.term);
  io.field(&In::getApplied, &Out::setApplied, progress.applied);
  io.field(&In::getDigestHigh, &Out::setDigestHigh, progress.digest.high);
  io.field(&In::getDigestLow, &Out::setDigestLow, progress.digest.low);
}

template <ReaderOf<schema::Cluster::Disk> In, class Out>
void map_fields(auto io, auto& disk) {
  io.field(&In::getUsedBytes, &Out::setUsedBytes, disk.used_bytes);
  io.field(&In::getFreeBytes, &Out::setFreeBytes, disk.free_bytes);
  io.field(&In::getLimitBytes, &Out::setLimitBytes, disk.limit_bytes);
}

template <ReaderOf<schema::Cluster::Peer> In, class Out>
void map_fields(auto io, auto& peer) {
  io.field(&In::getId, &Out::setId, peer.server.id);
  io.enumeration(&In::getRole, &Out::setRole, peer.server.role, port::ServerRole::spare, "an unknown role");
  io.enumeration(&In::getStage, &Out::setStage, peer.stage, port::PeerStage::damaged, "an unknown stage");
  io.field(&In::getDrained, &Out::setDrained, peer.drained);
  if (io.flag(&In::getIsKnown, &Out::setIsKnown, peer.has)) io.field(&In::getHas, &Out::setHas, *peer.has);
  Milliseconds silence = peer.silent_for.value_or(Milliseconds(-1));
  io.field(&In::getSilentMs, &Out::setSilentMs, silence);
  if constexpr (io.reads) {
    if (silence.count() >= 0) peer.silent_for = silence;
  }
  map_health<In, Out>(io, peer);
  io.field(&In::getDiskSlow, &Out::setDiskSlow, peer.is_disk_slow);
  io.field(&In::getDiskLow, &Out::setDiskLow, peer.is_disk_low);
  if (io.flag(&In::getHasProgress, &Out::setHasProgress, peer.progress))
    map_progress<In, Out>(io, *peer.progress);
  if (io.flag(&In::getHasTraits, &Out::setHasTraits, peer.traits)) {
    io.field(&In::getIsNew, &Out::setIsNew, peer.traits->is_new);
    io.field(&In::getListsItself, &Out::setListsItself, peer.traits->lists_itself);
  }
  io.blob(&In::getAddress, &Out::initAddress, peer.server.address);
  io.blob(&In::getZone, &Out::initZone, peer.zone);
  if (io.has(&In::hasDisk, peer.disk)) io.nested(&In::getDisk, &Out::initDisk, *peer.disk);
  io.list(&In::getCutOffFrom, &Out::initCutOffFrom, peer.cut_off_from, 2 * limits::peers_max);
}

template <ReaderOf<schema::Cluster> In, class Out>
void map_fields(auto io, auto& cluster) {
  io.field(&In::getSelf, &Out::setSelf, cluster.self);
  io.field(&In::getServing, &Out::setServing, cluster.serving);
  io.field(&In::getLast, &Out::setLast, cluster.last);
  map_progress<In, Out>(io, cluster.progress);
  io.even_empty().list(&In::getPeers, &Out::initPeers, cluster.peers, io.room_for(peer_view_words_min));
}

template <ReaderOf<schema::Shards::Replica> In, class Out>
void map_fields(auto io, auto& replica) {
  io.field(&In::getId, &Out::setId, replica.place.id);
  io.field(&In::getPeer, &Out::setPeer, replica.place.peer);
  io.enumeration(&In::getStage, &Out::setStage, replica.place.stage, engine::ReplicaStage::leaving,
                 "an unknown stage");
  io.field(&In::getLost, &Out::setLost, replica.place.is_lost);
  io.field(&In::getVotes, &Out::setVotes, replica.votes);
  map_health<In, Out>(io, replica);
}

template <ReaderOf<schema::Shards::Shard> In, class Out>
void map_fields(auto io, auto& shard) {
  io.field(&In::getId, &Out::setId, shard.id);
  io.field(&In::getVersion, &Out::setVersion, shard.version);
  io.field(&In::getPreferredLeader, &Out::setPreferredLeader, shard.preferred_leader);
  io.field(&In::getQueues, &Out::setQueues, shard.queues);
  io.field(&In::getLeader, &Out::setLeader, shard.leader);
  io.field(&In::getReconciled, &Out::setReconciled, shard.is_reconciled);
  io.field(&In::getIdle, &Out::setIdle, shard.is_idle);
  io.field(&In::getTransfers, &Out::setTransfers, shard.has_transfers);
  io.field(&In::getBytes, &Out::setBytes, shard.bytes);
  io.field(&In::getOperationsPerSecond, &Out::setOperationsPerSecond, shard.operations_per_second);
  io.even_empty().list(&In::getReplicas, &Out::initReplicas, shard.replicas, limits::peers_max);
}

template <ReaderOf<schema::Shards> In, class Out>
void map_fields(auto io, auto& view) {
  io.nested(&In::getOptions, &Out::initOptions, view.options);
  io.even_empty().list(&In::getShards, &Out::initShards, view.shards, limits::shards_max);
}

}  // namespace peerq::wire
