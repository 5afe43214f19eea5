// What is said of the cluster, in an answer of its own or between peers.

#include <algorithm>

#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/segment.hpp"

namespace peerq::wire {

namespace {

/// A cluster and each of its peers have the same fields for it.
void write_progress(auto to, const port::PeerProgress& progress) {
  to.setTerm(progress.term.value);
  to.setApplied(progress.applied.value);
  to.setDigestHigh(progress.digest.high);
  to.setDigestLow(progress.digest.low);
}

port::PeerProgress read_progress(auto from) {
  return {Term(from.getTerm()), LogIndex(from.getApplied()), {from.getDigestHigh(), from.getDigestLow()}};
}

void write_peer(schema::Cluster::Peer::Builder to, const port::PeerView& peer) {
  to.setId(peer.server.id.value);
  to.setRole(static_cast<std::uint8_t>(peer.server.role));
  to.setStage(static_cast<std::uint8_t>(peer.stage));
  to.setDrained(peer.drained);
  to.setIsKnown(peer.has.has_value());
  to.setHas(peer.has.value_or(LogIndex()).value);
  to.setLacksBytes(peer.lacks_bytes);
  to.setSilentMs(peer.silent_for.value_or(Milliseconds(-1)).count());
  to.setReachability(static_cast<std::uint8_t>(peer.reachability));
  to.setProblem(static_cast<std::uint8_t>(peer.problem));
  to.setDiskSlow(peer.is_disk_slow);
  to.setDiskLow(peer.is_disk_low);
  to.setHasProgress(peer.progress.has_value());
  if (peer.progress) write_progress(to, *peer.progress);
  to.setHasTraits(peer.traits.has_value());
  to.setIsNew(peer.traits && peer.traits->is_new);
  to.setListsItself(peer.traits && peer.traits->lists_itself);
  if (!peer.server.address.empty()) to.setAddress(to_text(peer.server.address));
  if (!peer.zone.empty()) to.setZone(to_text(peer.zone));
  if (peer.disk) {
    auto disk = to.initDisk();
    disk.setUsedBytes(peer.disk->used_bytes);
    disk.setFreeBytes(peer.disk->free_bytes);
    disk.setLimitBytes(peer.disk->limit_bytes);
  }
  if (peer.cut_off_from.empty()) return;
  auto others = to.initCutOffFrom(list_size(peer.cut_off_from));
  for (unsigned i = 0; i < others.size(); ++i) others.set(i, peer.cut_off_from[i].value);
}

}  // namespace

port::PeerProblem read_problem(std::uint8_t number) noexcept {
  return std::min(static_cast<port::PeerProblem>(number), port::PeerProblem::not_applying);
}

std::size_t guess_words(const port::ClusterView& cluster) noexcept {
  std::size_t words = schema_words<schema::Cluster> + 1;
  for (const port::PeerView& peer : cluster.peers)
    words += schema_words<schema::Cluster::Peer> + words_of(peer.server.address.size() + 1) +
             peer.cut_off_from.size() + words_of(peer.zone.size() + 1) + schema_words<schema::Cluster::Disk>;
  return words;
}

void write_cluster(schema::Cluster::Builder out, const port::ClusterView& cluster) {
  out.setSelf(cluster.self.value);
  out.setServing(cluster.serving.value);
  out.setLast(cluster.last.value);
  write_progress(out, cluster.progress);
  auto peers = out.initPeers(list_size(cluster.peers));
  for (unsigned i = 0; i < peers.size(); ++i) write_peer(peers[i], cluster.peers[i]);
}

void read_cluster(schema::Cluster::Reader from, std::size_t words, port::ClusterView& cluster) {
  cluster.self = PeerId(from.getSelf());
  cluster.serving = PeerId(from.getServing());
  cluster.last = LogIndex(from.getLast());
  cluster.progress = read_progress(from);
  const auto peers = from.getPeers();
  require(peers.size() <= words / peer_view_words_min, "more peers than fit");
  cluster.peers.reserve(peers.size());
  for (const auto peer : peers) {
    port::PeerView& out = cluster.peers.emplace_back();
    out.server = {PeerId(peer.getId()), std::string(from_text(peer.getAddress())),
                  enumerator(peer.getRole(), port::ServerRole::spare, "an unknown role")};
    out.stage = enumerator(peer.getStage(), port::PeerStage::damaged, "an unknown stage");
    out.reachability =
        enumerator(peer.getReachability(), port::Reachability::unreachable, "an unknown reachability");
    out.problem = read_problem(peer.getProblem());
    out.is_disk_slow = peer.getDiskSlow();
    out.is_disk_low = peer.getDiskLow();
    require(peer.getCutOffFrom().size() <= 2 * limits::peers_max, "too many cut links");
    for (const std::uint64_t other : peer.getCutOffFrom()) out.cut_off_from.emplace_back(other);
    out.drained = peer.getDrained();
    out.zone = from_text(peer.getZone());
    if (peer.hasDisk()) {
      const auto disk = peer.getDisk();
      out.disk = port::DiskUsage{disk.getUsedBytes(), disk.getFreeBytes(), disk.getLimitBytes()};
    }
    if (peer.getIsKnown()) out.has = LogIndex(peer.getHas());
    out.lacks_bytes = peer.getLacksBytes();
    if (peer.getHasProgress()) out.progress = read_progress(peer);
    if (peer.getHasTraits()) out.traits = port::PeerTraits{peer.getIsNew(), peer.getListsItself()};
    if (peer.getSilentMs() >= 0) out.silent_for = Milliseconds(peer.getSilentMs());
  }
}

}  // namespace peerq::wire
