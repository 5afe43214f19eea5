// What is said of the cluster, in an answer of its own or between peers.

#include <algorithm>

#include "wire/protocol_answer.hpp"
#include "wire/protocol_reading.hpp"
#include "wire/segment.hpp"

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

}  // namespace

port::PeerProblem read_problem(std::uint8_t number) noexcept {
  return std::min(static_cast<port::PeerProblem>(number), port::PeerProblem::not_applying);
}

std::size_t guess_words(const port::ClusterView& cluster) noexcept {
  std::size_t words = schema_words<schema::Cluster> + 1;
  for (const port::PeerView& peer : cluster.peers)
    words += schema_words<schema::Cluster::Peer> + words_of(peer.server.address.size() + 1);
  return words;
}

void write_cluster(schema::Cluster::Builder out, const port::ClusterView& cluster) {
  out.setSelf(cluster.self.value);
  out.setServing(cluster.serving.value);
  out.setLast(cluster.last.value);
  write_progress(out, cluster.progress);
  auto peers = out.initPeers(list_size(cluster.peers));
  for (unsigned i = 0; i < peers.size(); ++i) {
    const port::PeerView& peer = cluster.peers[i];
    peers[i].setId(peer.server.id.value);
    peers[i].setRole(static_cast<std::uint8_t>(peer.server.role));
    peers[i].setStage(static_cast<std::uint8_t>(peer.stage));
    peers[i].setDrained(peer.drained);
    peers[i].setIsKnown(peer.has.has_value());
    peers[i].setHas(peer.has.value_or(LogIndex()).value);
    peers[i].setLacksBytes(peer.lacks_bytes);
    peers[i].setSilentMs(peer.silent_for.value_or(Milliseconds(-1)).count());
    peers[i].setReachability(static_cast<std::uint8_t>(peer.reachability));
    peers[i].setProblem(static_cast<std::uint8_t>(peer.problem));
    peers[i].setHasProgress(peer.progress.has_value());
    if (peer.progress) write_progress(peers[i], *peer.progress);
    if (!peer.server.address.empty()) peers[i].setAddress(to_text(peer.server.address));
  }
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
    out.drained = peer.getDrained();
    if (peer.getIsKnown()) out.has = LogIndex(peer.getHas());
    out.lacks_bytes = peer.getLacksBytes();
    if (peer.getHasProgress()) out.progress = read_progress(peer);
    if (peer.getSilentMs() >= 0) out.silent_for = Milliseconds(peer.getSilentMs());
  }
}

}  // namespace peerq::wire
