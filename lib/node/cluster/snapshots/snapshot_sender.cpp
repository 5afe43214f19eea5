#include "node/cluster/snapshots/snapshot_sender.hpp"

#include <chrono>
#include <iterator>
#include <string>
#include <utility>

#include "node/cluster/snapshots/snapshot_protocol.hpp"

namespace peerq::node {
namespace {

/// No chunk is sent while more bytes than this are queued for the peer, because a heartbeat would wait too
/// long behind them.
constexpr std::size_t unsent_max = 512 * 1024;
constexpr auto unsent_pause = std::chrono::milliseconds(10);
/// The pause between offers that get no answer. It is short, because the cluster may have no majority without
/// the follower (I16).
constexpr auto offer_pause = std::chrono::milliseconds(100);
/// A transfer is dropped after this long without progress, because it pins disk pages and log entries. A
/// follower that returns sooner continues the transfer.
constexpr auto snapshot_idle_max = std::chrono::seconds(60);

}  // namespace

void SnapshotSender::reset() {
  outgoing_.clear();
  replica_.raft.behind.clear();
}

void SnapshotSender::poll() {
  poll_at_ = SteadyTime::never();
  replica_.raft.peers.receiving.clear();
  if (replica_.is_stopped() || !replica_.group->leading() || services_.context.life.is_closing())
    return reset();
  const std::size_t before = outgoing_.size();
  for (auto at = outgoing_.begin(); at != outgoing_.end();) {
    const bool goes_on = advance(at->first, at->second);
    // If the transfer has ended without success, mark the follower as behind, which starts a new transfer.
    // The Raft library would also ask for a new snapshot, but only after half a minute.
    if (!goes_on && replica_.group->match(at->first) < at->second.index)
      replica_.raft.behind.insert(at->first);
    at = goes_on ? std::next(at) : outgoing_.erase(at);
  }
  if (outgoing_.size() < before && replica_.serves) trim_log();
  const auto is_heard = [this](PeerId peer) { return members_.is_heard(peer); };
  if (std::ranges::any_of(replica_.raft.behind, is_heard) && !replica_.raft.installing &&
      services_.tables.try_lock(replica_.id)) {
    start();
    services_.tables.unlock(false);
  }
  for (const auto& [peer, snapshot] : outgoing_) {
    if (replica_.group->match(peer) < snapshot.index)
      replica_.raft.peers.receiving[peer] = snapshot.bytes_to_send();
  }
}

/// Starts a transfer to each follower that is behind and was heard from recently. A leader does this even
/// before it serves, because it may have no majority without these followers.
void SnapshotSender::start() {
  Context& context = services_.context;
  const LogIndex index = replica_.saved.index;
  for (const PeerId peer : std::exchange(replica_.raft.behind, {})) {
    if (!members_.is_heard(peer)) {
      replica_.raft.behind.insert(peer);
      continue;
    }
    if (outgoing_.contains(peer) || replica_.group->match(peer) >= index) continue;
    last_stream_ =
        std::max(last_stream_ + 1, static_cast<std::uint64_t>(context.now.ns));  // unique across restarts
    OutgoingSnapshot& snapshot = outgoing_[peer];
    snapshot.offer = {.stream = last_stream_,
                      .term = replica_.group->term(),
                      .meta = replica_.group->describe(index),
                      .bytes = context.store->usage().state_bytes};
    snapshot.index = index;
    snapshot.stream = replica_.machine->stream(limits::state_chunk_size);
    snapshot.progress_at = context.now;
    context.observer->log(LogLevel::info, replica_.name + " shard: sending " + context.name_of_member(peer) +
                                              " a snapshot up to entry " + std::to_string(index.value));
    offer(peer, snapshot);
  }
}

void SnapshotSender::offer(PeerId peer, OutgoingSnapshot& snapshot) const {
  snapshot.offered_at = services_.context.now;
  services_.context.send(peer, {replica_.id, snapshot.offer});
}

/// Returns whether the transfer continues.
bool SnapshotSender::advance(PeerId peer, OutgoingSnapshot& snapshot) {
  const SteadyTime now = services_.context.now;
  if (const LogIndex match = replica_.group->match(peer); match >= snapshot.index) {
    // The follower has installed the snapshot and is catching up from the log. Keep the transfer, so that the
    // log is not trimmed beyond the follower's position.
    if (match > snapshot.index) snapshot.progress_at = now;
    snapshot.index = match;
    snapshot.stream.reset();
    snapshot.chunks.clear();
    snapshot.bytes = 0;
    return match < replica_.saved.index && now - snapshot.progress_at < snapshot_idle_max;
  }
  send_chunks(peer, snapshot);
  read_chunk(peer, snapshot);
  const bool is_stalled = snapshot.wanted_end == 0 ||
                          (!snapshot.is_reading && now - snapshot.progress_at >= snapshot_silence_max);
  // Do not repeat the offer while the link is busy. The follower is then silent because its chunks are still
  // in transit, and an offer would make it ask for them again.
  const bool is_busy = services_.context.network->unsent_bytes(peer).value_or(0) > unsent_max;
  if (is_stalled && !is_busy && now - snapshot.offered_at >= offer_pause) offer(peer, snapshot);
  return now - snapshot.progress_at < snapshot_idle_max;
}

void SnapshotSender::send_chunks(PeerId peer, OutgoingSnapshot& snapshot) {
  Context& context = services_.context;
  for (; snapshot.next_chunk < std::min(snapshot.wanted_end, snapshot.read_end()); ++snapshot.next_chunk) {
    const auto unsent = context.network->unsent_bytes(peer);
    if (!unsent) return;  // the follower asks again when it has reconnected
    const SharedBytes& chunk = snapshot.chunks[snapshot.next_chunk - snapshot.first_chunk];
    const auto later = *unsent > unsent_max ? context.now + unsent_pause
                                            : context.budgets.snapshot_rate->pace(context.now, chunk.size());
    if (later) {
      poll_at_ = std::min(poll_at_, *later);
      return;
    }
    snapshot.progress_at = context.now;
    context.send(peer, {replica_.id, port::SnapshotChunk{snapshot.offer.stream, snapshot.next_chunk, chunk}});
  }
}

void SnapshotSender::read_chunk(PeerId peer, OutgoingSnapshot& snapshot) {
  const bool is_wanted =
      snapshot.read_end() < snapshot.wanted_end && snapshot.bytes < limits::state_kept_bytes_max;
  if (snapshot.stream == nullptr || snapshot.is_reading || !is_wanted) return;
  snapshot.is_reading = true;
  services_.strand.offload(
      port::Lane::helper, [stream = snapshot.stream] { return stream->next(); },
      [this, peer, id = snapshot.offer.stream](Result<SharedBytes> chunk) {
        const auto found = outgoing_.find(peer);
        if (found == outgoing_.end() || found->second.offer.stream != id || found->second.stream == nullptr)
          return;
        if (!chunk) return shard_.stop(chunk.error());
        OutgoingSnapshot& current = found->second;
        current.is_reading = false;
        current.bytes += chunk->size();
        if (chunk->empty()) current.stream.reset();
        current.chunks.push_back(std::move(*chunk));
      });
}

/// A follower requests at most `limits::state_chunks_ahead` chunks beyond those that it has stored. A request
/// for chunk n thus shows that the follower has stored all chunks up to `n - state_chunks_ahead`, so the
/// leader can drop them.
void SnapshotSender::on_wanted(PeerId from, const port::SnapshotRequest& wanted) {
  if (wanted.stream == port::new_stream) return serve_rebuild(from, LogIndex(wanted.chunk));
  const auto found = outgoing_.find(from);
  const bool is_known = found != outgoing_.end() && found->second.offer.stream == wanted.stream;
  if (!is_known || wanted.chunk < found->second.first_chunk) {
    // Either the leader has abandoned this transfer, or the follower has lost chunks that the leader no
    // longer keeps. The follower needs a new snapshot.
    services_.context.send(from, {replica_.id, port::SnapshotChunk{wanted.stream, snapshot_abandoned, {}}});
    if (!is_known) return;
    outgoing_.erase(found);
    replica_.raft.behind.insert(from);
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

/// Handles a follower's request for a snapshot with which to rebuild its stopped shard. The snapshot must
/// reach beyond every entry that the follower may have acknowledged. The leader does one of the following:
/// - If its last checkpoint is new enough, it sends that checkpoint.
/// - If it has applied an entry that is new enough, it writes a new checkpoint.
/// - Otherwise it proposes a tick (an entry without a request), to get such an entry.
///
/// The follower repeats its request until it gets a snapshot.
void SnapshotSender::serve_rebuild(PeerId from, LogIndex promised) {
  const SteadyTime now = services_.context.now;
  auto& [status, reported_at] = replica_.raft.peers.reports[from];
  reported_at = now;
  replica_.raft.has_news = true;
  status.may_lead = false;
  status.wall = {};
  status.view.reset();
  if (!replica_.group->leading() || !limits_.take_rebuild_turn(now, from)) return;

  const LogIndex beyond = std::max(promised, replica_.group->match(from));
  if (const auto found = outgoing_.find(from); found != outgoing_.end() && found->second.index > beyond)
    return;
  outgoing_.erase(from);
  if (replica_.saved.index > beyond) {
    replica_.raft.behind.insert(from);
  } else if (replica_.machine->applied() > beyond) {
    replica_.unsaved.is_pressed = true;
  } else {
    shard_.ticker.wants_tick = true;
  }
}

void SnapshotSender::trim_log() {
  const bool is_long =
      !outgoing_.empty() && services_.context.store->log().usage().live_bytes > log_bytes_kept_for(outgoing_);
  if (is_long || !services_.storage.accepts_sends()) {
    for (const auto& [peer, snapshot] : std::exchange(outgoing_, {}))
      replica_.raft.behind.insert(peer);  // these followers need a new snapshot
  }
  LogIndex up_to = replica_.saved.index;
  for (const auto& [peer, snapshot] : outgoing_) up_to = std::min(up_to, snapshot.index);
  replica_.trim_log(up_to);
}

}  // namespace peerq::node
