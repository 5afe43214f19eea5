#include "cluster/snapshot_sender.hpp"

#include <chrono>
#include <iterator>
#include <string>
#include <utility>

#include "cluster/snapshot_protocol.hpp"

namespace peerq::node {
namespace {

/// With more than this unsent to a peer, a heartbeat would wait too long behind chunks.
constexpr std::size_t unsent_max = 512 * 1024;
constexpr auto unsent_pause = std::chrono::milliseconds(10);
/// This much of a late timer is made up for.
constexpr auto pace_slack = std::chrono::milliseconds(10);
/// Between offers that get no answer. It is short, because the cluster may have no majority without the peer
/// (I16).
constexpr auto offer_pause = std::chrono::milliseconds(100);
/// A snapshot that nobody asks for keeps disk pages and log entries. A follower that returns sooner continues
/// it.
constexpr auto snapshot_idle_max = std::chrono::seconds(60);
/// A follower's turn to be rebuilt lasts this long after its last request.
constexpr auto rebuild_turn = std::chrono::seconds(5);

}  // namespace

void SnapshotSender::reset(Replica& replica) {
  outgoing_[replica.id.value].clear();
  replica.raft.behind.clear();
}

void SnapshotSender::poll(ShardRunner& shard) {
  Replica& replica = shard.replica;
  if (replica.is_stopped() || !replica.group->leading() || services_.context.is_closing())
    return reset(replica);
  OutgoingSnapshots& outgoing = outgoing_[replica.id.value];
  const std::size_t before = outgoing.size();
  for (auto at = outgoing.begin(); at != outgoing.end();) {
    const bool goes_on = advance(shard, at->first, at->second);
    // Raft would not report for half a minute that the peer is still behind.
    if (!goes_on && replica.group->match(at->first) < at->second.index) replica.raft.behind.insert(at->first);
    at = goes_on ? std::next(at) : outgoing.erase(at);
  }
  if (outgoing.size() < before && replica.serves) trim_log(replica);
  if (!replica.raft.behind.empty() && !replica.raft.installing && services_.storage.tables.idle())
    start(replica);
}

/// Also before this peer serves: it may have no majority without these followers.
void SnapshotSender::start(Replica& replica) {
  Context& context = services_.context;
  OutgoingSnapshots& outgoing = outgoing_[replica.id.value];
  const LogIndex index = replica.saved.index;
  for (const PeerId peer : std::exchange(replica.raft.behind, {})) {
    if (!reports_.is_heard(peer)) {
      replica.raft.behind.insert(peer);
      continue;
    }
    if (outgoing.contains(peer) || replica.group->match(peer) >= index) continue;
    last_stream_ =
        std::max(last_stream_ + 1, static_cast<std::uint64_t>(context.now.ns));  // unique across restarts
    OutgoingSnapshot& snapshot = outgoing[peer];
    snapshot.offer = {.stream = last_stream_,
                      .term = replica.group->term(),
                      .meta = replica.group->describe(index),
                      .bytes = context.store->usage().state_bytes};
    snapshot.index = index;
    snapshot.stream = replica.machine->stream(limits::state_chunk_size);
    snapshot.progress_at = context.now;
    context.observer->log(LogLevel::info, replica.name + " shard: sending peer " +
                                              std::to_string(peer.value) + " a snapshot up to entry " +
                                              std::to_string(index.value));
    offer(replica.id, peer, snapshot);
  }
}

void SnapshotSender::offer(ShardId shard, PeerId peer, OutgoingSnapshot& snapshot) const {
  snapshot.offered_at = services_.context.now;
  services_.context.send(peer, {shard, snapshot.offer});
}

/// Returns whether the transfer continues.
bool SnapshotSender::advance(ShardRunner& shard, PeerId peer, OutgoingSnapshot& snapshot) {
  const Replica& replica = shard.replica;
  const SteadyTime now = services_.context.now;
  if (const LogIndex match = replica.group->match(peer); match >= snapshot.index) {
    // The follower has installed it and catches up from the log, which must not be trimmed faster than that.
    if (match > snapshot.index) snapshot.progress_at = now;
    snapshot.index = match;
    snapshot.stream.reset();
    snapshot.chunks.clear();
    snapshot.bytes = 0;
    return match < replica.saved.index && now - snapshot.progress_at < snapshot_idle_max;
  }
  send_chunks(replica.id, peer, snapshot);
  read_chunk(shard, peer, snapshot);
  const bool is_stalled = snapshot.wanted_end == 0 ||
                          (!snapshot.is_reading && now - snapshot.progress_at >= snapshot_silence_max);
  // A busy link explains the silence. An offer would make the follower ask again for chunks that are on their
  // way.
  const bool is_busy = services_.context.network->unsent_bytes(peer).value_or(0) > unsent_max;
  if (is_stalled && !is_busy && now - snapshot.offered_at >= offer_pause) offer(replica.id, peer, snapshot);
  return now - snapshot.progress_at < snapshot_idle_max;
}

void SnapshotSender::send_chunks(ShardId shard, PeerId peer, OutgoingSnapshot& snapshot) {
  Context& context = services_.context;
  for (; snapshot.next_chunk < std::min(snapshot.wanted_end, snapshot.read_end()); ++snapshot.next_chunk) {
    const auto unsent = context.network->unsent_bytes(peer);
    if (!unsent) return;  // the follower asks again when it is back
    if (*unsent > unsent_max || context.now < next_chunk_at_) {
      poll_at_ = std::min(poll_at_, *unsent > unsent_max ? context.now + unsent_pause : next_chunk_at_);
      return;
    }
    const SharedBytes& chunk = snapshot.chunks[snapshot.next_chunk - snapshot.first_chunk];
    next_chunk_at_ = std::max(next_chunk_at_, context.now + (-pace_slack)) +
                     std::chrono::nanoseconds(chunk.size() * 1'000'000'000 / limits::state_bytes_per_second);
    snapshot.progress_at = context.now;
    context.send(peer, {shard, port::StateChunk{snapshot.offer.stream, snapshot.next_chunk, chunk}});
  }
}

void SnapshotSender::read_chunk(ShardRunner& shard, PeerId peer, OutgoingSnapshot& snapshot) {
  const bool is_wanted =
      snapshot.read_end() < snapshot.wanted_end && snapshot.bytes < limits::state_kept_bytes_max;
  if (snapshot.stream == nullptr || snapshot.is_reading || !is_wanted) return;
  snapshot.is_reading = true;
  services_.strand.offload(
      port::Lane::helper, [stream = snapshot.stream] { return stream->next(); },
      [this, &shard, peer, id = snapshot.offer.stream](Result<SharedBytes> chunk) {
        OutgoingSnapshots& outgoing = outgoing_[shard.replica.id.value];
        const auto found = outgoing.find(peer);
        if (found == outgoing.end() || found->second.offer.stream != id || found->second.stream == nullptr)
          return;
        if (!chunk) return shard.stop(chunk.error());
        OutgoingSnapshot& current = found->second;
        current.is_reading = false;
        current.bytes += chunk->size();
        if (chunk->empty()) current.stream.reset();
        current.chunks.push_back(std::move(*chunk));
      });
}

/// A follower that asks for a chunk has stored all but the last few before it.
void SnapshotSender::on_wanted(ShardRunner& shard, PeerId from, const port::StateWanted& wanted) {
  if (wanted.stream == port::new_stream) return serve_rebuild(shard, from, LogIndex(wanted.chunk));
  OutgoingSnapshots& outgoing = outgoing_[shard.replica.id.value];
  const auto found = outgoing.find(from);
  const bool is_known = found != outgoing.end() && found->second.offer.stream == wanted.stream;
  if (!is_known || wanted.chunk < found->second.first_chunk) {
    // It was abandoned here, or the follower has lost what it had. It gets another one.
    services_.context.send(from, {shard.replica.id, port::StateChunk{wanted.stream, snapshot_abandoned, {}}});
    if (!is_known) return;
    outgoing.erase(found);
    shard.replica.raft.behind.insert(from);
    return;
  }
  OutgoingSnapshot& snapshot = found->second;
  snapshot.progress_at = services_.context.now;
  snapshot.wanted_end = std::min(wanted.chunk + 1, snapshot.read_end() + limits::state_chunks_ahead);
  while (!snapshot.chunks.empty() &&
         snapshot.first_chunk + limits::state_chunks_ahead < snapshot.wanted_end) {
    snapshot.bytes -= snapshot.chunks.front().size();
    snapshot.chunks.pop_front();
    ++snapshot.first_chunk;
  }
  snapshot.next_chunk =
      std::max(std::min(snapshot.next_chunk, wanted.chunk), snapshot.first_chunk);  // resends after a loss
}

/// A follower with a stopped shard needs a snapshot beyond all that it may have acknowledged. If no
/// checkpoint reaches that far, one is made, after a tick if necessary.
void SnapshotSender::serve_rebuild(ShardRunner& shard, PeerId from, LogIndex promised) {
  Replica& replica = shard.replica;
  const SteadyTime now = services_.context.now;
  port::Standing& status = reports_.update(replica.id, from);
  status.may_lead = false;
  status.wall = {};
  status.view.reset();
  if ((rebuilding_ != from && now < rebuilding_until_) || !replica.group->leading()) return;
  rebuilding_ = from;
  rebuilding_until_ = now + rebuild_turn;

  const LogIndex beyond = std::max(promised, replica.group->match(from));
  OutgoingSnapshots& outgoing = outgoing_[replica.id.value];
  if (const auto found = outgoing.find(from); found != outgoing.end() && found->second.index > beyond) return;
  outgoing.erase(from);
  if (replica.saved.index > beyond) {
    replica.raft.behind.insert(from);
  } else if (replica.machine->applied() > beyond) {
    replica.unsaved.is_pressed = true;
  } else {
    shard.ticker.wants_tick = true;
  }
}

void SnapshotSender::trim_log(Replica& replica) {
  if (replica.is_stopped()) return;
  OutgoingSnapshots& outgoing = outgoing_[replica.id.value];
  const bool is_long =
      !outgoing.empty() && services_.context.store->log().usage().live_bytes > log_bytes_kept_for(outgoing);
  if (is_long || !services_.storage.accepts_sends()) {
    for (const auto& [peer, snapshot] : std::exchange(outgoing, {}))
      replica.raft.behind.insert(peer);  // they start again
  }
  port::SnapshotMeta up_to = replica.saved;
  for (const auto& [peer, snapshot] : outgoing) up_to.index = std::min(up_to.index, snapshot.index);
  replica.drive([&](auto& update) { replica.replicator->trim(services_.context.now, up_to, update); });
}

const OutgoingSnapshot* SnapshotSender::in_progress(const Replica& replica, PeerId peer) const {
  const OutgoingSnapshots& outgoing = outgoing_[replica.id.value];
  const auto found = outgoing.find(peer);
  return found != outgoing.end() && replica.group->match(peer) < found->second.index ? &found->second
                                                                                     : nullptr;
}

}  // namespace peerq::node
