// How a peer that misses what the log has forgotten gets on: who leads sends it the shard's state, while the
// shard goes on (docs/raft.md, state). The disk is read on the helper lane and written on the checkpoint
// lane, never under the token; both sides hold some MiB, however large the state is.
//
// Nothing here waits for an answer. What was lost on its way is noticed by the silence that follows: then the
// state is offered again, and the other side asks for what it lacks.

#include <algorithm>
#include <limits>
#include <utility>

#include "node/health.hpp"
#include "node/homes.hpp"

namespace peerq::node {

namespace {

/// With more than this unsent, what else is said to the peer waits behind chunks: a beat would come late.
constexpr std::size_t unsent_max = 512 * 1024;
constexpr auto unsent_pause = std::chrono::milliseconds(10);
/// So much of the time that a timer was late is made up for.
constexpr auto pace_slack = std::chrono::milliseconds(10);
/// When nothing moved for so long, something was lost.
constexpr auto silence_max = std::chrono::seconds(1);
/// Between offers that are not taken up. The peer may have had no use for one just then, while the others
/// have no majority without it (I16).
constexpr auto offer_pause = std::chrono::milliseconds(100);
/// A state that nobody asks for keeps pages of the disk from being used again, and the log long. But who
/// comes back sooner goes on with it.
constexpr auto idle_max = std::chrono::seconds(60);
/// After a state has failed. Short, since the others may have no majority without this peer (I16).
constexpr auto retry_pause = std::chrono::seconds(1);
/// The number of an empty chunk that says: this state cannot be gone on with.
constexpr std::uint64_t given_up = std::numeric_limits<std::uint64_t>::max();

/// How long a chunk keeps others from being sent.
std::chrono::nanoseconds time_of(const SharedBytes& chunk) {
  return std::chrono::nanoseconds(chunk.size() * 1'000'000'000 / limits::state_bytes_per_second);
}

}  // namespace

void Core::tend_transfers() {
  if (homes_ == nullptr) return;  // there are no others
  transfer_at_ = SteadyTime::never();
  set_damage_aside();
  for (auto& shard : shards_) {
    if (shard.group == nullptr) continue;
    if (shard.is_stopped()) {
      tend_rebuild(shard);
      continue;
    }
    tend_sources(shard);
    tend_arrival(shard);
  }
}

void Core::take_state_word(Shard& shard, PeerId from, port::PeerWord& word) {
  if (auto* chunk = std::get_if<port::StateChunk>(&word.what)) return take_chunk(shard, from, *chunk);
  if (const auto* wanted = std::get_if<port::StateWanted>(&word.what))
    return take_wanted(shard, from, *wanted);
  if (const auto* offer = std::get_if<port::StateOffer>(&word.what)) take_offer(shard, from, *offer);
}

// Who leads.

void Core::tend_sources(Shard& shard) {
  StateTransfer& transfer = shard.transfer;
  if (!shard.group->leading() || closing_.load(std::memory_order_relaxed)) {
    transfer.sources.clear();
    transfer.behind.clear();
    return;
  }
  bool has_ended = false;
  for (auto at = transfer.sources.begin(); at != transfer.sources.end();) {
    if (tend_source(shard, at->first, at->second)) {
      ++at;
    } else {
      // The engine would not say for half a minute that this peer lacks something.
      if (shard.group->match(at->first) < at->second.index) transfer.behind.insert(at->first);
      at = transfer.sources.erase(at);
      has_ended = true;
    }
  }
  if (has_ended && shard.serves) trim_log(shard);
  if (!transfer.behind.empty()) offer_states(shard);
}

/// To those who were found to need it, as soon as they are there; who gets one already goes on with that.
/// Also before this peer serves: without them it may have no majority.
void Core::offer_states(Shard& shard) {
  if (shard.transfer.installed || !tables_rest()) return;
  const LogIndex index = shard.saved.index;
  for (const PeerId peer : std::exchange(shard.transfer.behind, {})) {
    if (!is_heard(peer)) {
      shard.transfer.behind.insert(peer);
      continue;
    }
    if (shard.transfer.sources.contains(peer) || shard.group->match(peer) >= index) continue;
    // Also another one than in an earlier life of this process.
    last_stream_ = std::max(last_stream_ + 1, static_cast<std::uint64_t>(now_.ns));
    StateSource& source = shard.transfer.sources[peer];
    source.offer = {.stream = last_stream_,
                    .term = shard.group->term(),
                    .meta = shard.group->describe(index),
                    .bytes = parts_.store->usage().state_bytes};
    source.index = index;
    source.stream = shard.machine->stream(limits::state_chunk_size);
    source.moved_at = now_;
    parts_.observer->log(LogLevel::info, shard.name + " shard: sending peer " + std::to_string(peer.value) +
                                             " a snapshot up to entry " + std::to_string(index.value));
    offer_state(shard, peer, source);
  }
}

void Core::offer_state(const Shard& shard, PeerId peer, StateSource& source) {
  source.offered_at = now_;
  words_[peer].push_back({shard.id, source.offer});
}

/// False when it is over.
bool Core::tend_source(const Shard& shard, PeerId peer, StateSource& source) {
  const LogIndex match = shard.group->match(peer);
  if (match >= source.index) {
    // It has the state, and follows up by the log, which is not to forget faster than that.
    if (match > source.index) source.moved_at = now_;
    source.index = match;
    source.stream.reset();
    source.chunks.clear();
    source.bytes = 0;
    return match < shard.saved.index && now_ - source.moved_at < idle_max;
  }
  send_chunks(shard, peer, source);
  read_chunk(shard, peer, source);
  const bool stands_still =
      source.wanted_end == 0 || (!source.is_reading && now_ - source.moved_at >= silence_max);
  // A busy link explains the silence. An offer would make the follower ask again for chunks that are on their
  // way.
  const bool is_busy = parts_.network->unsent_bytes(peer).value_or(0) > unsent_max;
  if (stands_still && !is_busy && now_ - source.offered_at >= offer_pause) offer_state(shard, peer, source);
  return now_ - source.moved_at < idle_max;
}

/// What was asked for and is there, at the pace that all states share.
void Core::send_chunks(const Shard& shard, PeerId peer, StateSource& source) {
  for (; source.next_chunk < std::min(source.wanted_end, source.read_end()); ++source.next_chunk) {
    const auto unsent = parts_.network->unsent_bytes(peer);
    if (!unsent) return;  // it asks again when it is back
    if (*unsent > unsent_max) return tend_again_at(now_ + unsent_pause);
    if (now_ < next_chunk_at_) return tend_again_at(next_chunk_at_);
    const SharedBytes& chunk = source.chunks[source.next_chunk - source.first_chunk];
    next_chunk_at_ = std::max(next_chunk_at_, now_ + (-pace_slack)) + time_of(chunk);
    source.moved_at = now_;
    words_[peer].push_back({shard.id, port::StateChunk{source.offer.stream, source.next_chunk, chunk}});
  }
}

void Core::tend_again_at(SteadyTime at) { transfer_at_ = std::min(transfer_at_, at); }

void Core::read_chunk(const Shard& shard, PeerId peer, StateSource& source) {
  const bool is_wanted = source.read_end() < source.wanted_end && source.bytes < limits::state_kept_bytes_max;
  if (source.stream == nullptr || source.is_reading || !is_wanted) return;
  source.is_reading = true;
  auto request = std::make_shared<StateReadRequest>();
  request->shard = shard.id;
  request->peer = peer;
  request->stream = source.stream;
  parts_.executor->post(port::Lane::helper, [self = shared_from_this(), request] {
    request->chunk = request->stream->next();
    self->submit(request);
  });
}

/// Tables that cannot be read are damaged for everybody.
void Core::take_read(StateReadRequest& request) {
  Shard& shard = this->shard(request.shard);
  const auto found = shard.transfer.sources.find(request.peer);
  if (found == shard.transfer.sources.end() || found->second.stream != request.stream) return;
  StateSource& source = found->second;
  if (!request.chunk) return stop_shard(shard, request.chunk.error());
  source.is_reading = false;
  source.chunks.push_back(std::move(*request.chunk));
  source.bytes += source.chunks.back().size();
  if (source.chunks.back().empty()) source.stream.reset();
}

/// Whoever asks for a chunk has stored all but the last few before it.
void Core::take_wanted(Shard& shard, PeerId from, const port::StateWanted& wanted) {
  if (wanted.stream == port::new_stream) return help_rebuild(shard, from, LogIndex(wanted.chunk));
  auto& sources = shard.transfer.sources;
  const auto found = sources.find(from);
  const bool is_known = found != sources.end() && found->second.offer.stream == wanted.stream;
  if (!is_known || wanted.chunk < found->second.first_chunk) {
    // It was given up here, or that peer lost what it had: it gets another one.
    words_[from].push_back({shard.id, port::StateChunk{wanted.stream, given_up, {}}});
    if (!is_known) return;
    sources.erase(found);
    shard.transfer.behind.insert(from);
    return;
  }
  StateSource& source = found->second;
  source.moved_at = now_;
  source.next_chunk = std::min(source.next_chunk, wanted.chunk);  // again, after a break
  source.wanted_end = std::min(wanted.chunk + 1, source.read_end() + limits::state_chunks_ahead);
  while (!source.chunks.empty() && source.first_chunk + limits::state_chunks_ahead < source.wanted_end) {
    source.bytes -= source.chunks.front().size();
    source.chunks.pop_front();
    ++source.first_chunk;
  }
  source.next_chunk = std::max(source.next_chunk, source.first_chunk);
}

/// Lets the log forget what the tables hold, save what peers need behind the states that they get.
void Core::trim_log(Shard& shard) {
  if (shard.is_stopped()) return;
  auto& sources = shard.transfer.sources;
  const bool is_long =
      !sources.empty() && parts_.store->log().usage().live_bytes > shard.transfer.log_bytes_max();
  // Who comes too late for the log gets another state.
  if (is_long || !accepts_sends()) {
    for (const auto& [peer, source] : sources) shard.transfer.behind.insert(peer);
    sources.clear();
  }
  port::SnapshotMeta state = shard.saved;
  for (const auto& [peer, source] : sources) state.index = std::min(state.index, source.index);
  port::ReplicatorUpdate update;
  shard.replicator->trim(now_, state, update);
  carry_out(shard, std::move(update));
}

// Who needs it.

/// Only who leads now is listened to; a damaged shard does not know who that is.
bool Core::is_useful(const Shard& shard, PeerId from, const port::StateOffer& offer) {
  if (shard.is_stopped()) return offer.meta.index > shard.promised_through();
  const bool is_of_leader = offer.term == shard.group->term() && from == shard.group->leader();
  return is_of_leader && offer.meta.index > shard.committed;
}

/// The newest offer counts. One that is repeated says that nothing was heard of this peer.
void Core::take_offer(Shard& shard, PeerId from, const port::StateOffer& offer) {
  StateTransfer& transfer = shard.transfer;
  if (!is_useful(shard, from, offer)) return;
  if (transfer.installed || closing_.load(std::memory_order_relaxed)) return;
  auto& arrival = transfer.arrival;
  if (arrival && arrival->from == from && arrival->stream == offer.stream) return ask_again(shard, *arrival);
  arrival.reset();
  if (now_ < transfer.retry_at) return;
  auto receiver = parts_.store->receive(shard.id);
  if (!receiver) return arrival_failed(shard, receiver.error());
  if (*receiver == nullptr) return;  // what an earlier one left is being removed: the offer comes again
  arrival.emplace();
  arrival->from = from;
  arrival->term = offer.term;
  arrival->stream = offer.stream;
  arrival->receiver = std::move(*receiver);
  arrival->moved_at = now_;
  parts_.observer->log(LogLevel::info, shard.name + " shard: receiving a snapshot up to entry " +
                                           std::to_string(offer.meta.index.value) + " from peer " +
                                           std::to_string(from.value));
  ask_for_chunks(shard, *arrival);
}

void Core::ask_again(const Shard& shard, StateArrival& arrival) {
  if (now_ - arrival.moved_at < silence_max / 2) return;
  arrival.moved_at = now_;
  arrival.asked_end = arrival.arrived;
  ask_for_chunks(shard, arrival);
}

void Core::ask_for_chunks(const Shard& shard, StateArrival& arrival) {
  if (arrival.is_over) return;
  for (; arrival.asked_end < arrival.stored + limits::state_chunks_ahead; ++arrival.asked_end)
    words_[arrival.from].push_back({shard.id, port::StateWanted{arrival.stream, arrival.asked_end}});
}

/// One that comes ahead of another was overtaken by a break: both are asked for again.
void Core::take_chunk(Shard& shard, PeerId from, port::StateChunk& chunk) {
  auto& arrival = shard.transfer.arrival;
  if (!arrival || arrival->from != from || arrival->stream != chunk.stream || arrival->is_over) return;
  arrival->moved_at = now_;
  if (chunk.chunk == given_up) return arrival.reset();
  if (chunk.bytes.empty()) {
    arrival->is_over = chunk.chunk == arrival->arrived;
  } else if (chunk.chunk == arrival->arrived) {
    arrival->chunks.push_back(std::move(chunk.bytes));
    ++arrival->arrived;
  }
}

/// What was begun in another term is nobody's any more: its source is gone.
void Core::tend_arrival(Shard& shard) {
  StateTransfer& transfer = shard.transfer;
  if (transfer.installed) return take_state_over(shard);
  if (!transfer.arrival) return;
  const bool is_of_term = shard.is_stopped() || transfer.arrival->term == shard.group->term();
  if (!is_of_term || closing_.load(std::memory_order_relaxed)) return transfer.arrival.reset();
  store_chunks(shard, *transfer.arrival);
}

/// Not while a checkpoint is written, at whose end a snapshot is taken: it has its turn before the next one.
void Core::store_chunks(const Shard& shard, StateArrival& arrival) {
  const bool is_wanted = !arrival.chunks.empty() || arrival.is_over;
  if (!is_wanted || arrival.is_storing || writes_checkpoint()) return;
  arrival.is_storing = true;
  ++storing_;
  auto request = std::make_shared<StateStoredRequest>();
  request->shard = shard.id;
  request->receiver = arrival.receiver;
  request->chunks = std::exchange(arrival.chunks, {});
  request->is_over = arrival.is_over;
  parts_.executor->post(port::Lane::checkpoint, [self = shared_from_this(), request] {
    request->store();  // durable: all of it, when it was the last part
    self->submit(request);
  });
}

void StateStoredRequest::store() {
  for (const auto& chunk : chunks) {
    if (stored = receiver->put(chunk.bytes()); !stored) return;
  }
  if (!is_over) return;
  auto whole = receiver->finish();
  if (whole) {
    state = std::move(*whole);
  } else {
    stored = std::move(whole).error();
  }
}

void Core::take_stored(StateStoredRequest& request) {
  --storing_;
  progress_.fetch_add(1, std::memory_order_release);
  parts_.executor->wake(progress_);
  Shard& shard = this->shard(request.shard);
  auto& arrival = shard.transfer.arrival;
  if (!arrival || arrival->receiver != request.receiver) return;  // given up meanwhile
  if (!request.stored) return arrival_failed(shard, request.stored.error());
  arrival->is_storing = false;
  arrival->stored += request.chunks.size();
  if (request.state) return install_state(shard, *request.state);
  ask_for_chunks(shard, *arrival);
}

/// What came of it is removed as a leftover.
void Core::arrival_failed(Shard& shard, const Error& error) {
  shard.transfer.arrival.reset();
  shard.transfer.retry_at = now_ + retry_pause;
  if (error.code == errc::node_failed) return fail_node("state", error);
  if (error.code == errc::storage_full) health_->snapshot_found_no_space();
  parts_.observer->log(LogLevel::warning, shard.name + " shard: cannot install a snapshot: " + error.text());
}

/// The log begins anew behind the state, and names it.
void Core::install_state(Shard& shard, const port::SnapshotMeta& state) {
  StateTransfer& transfer = shard.transfer;
  port::ReplicatorUpdate update;
  if (shard.is_stopped()) {
    shard.group->begin_anew(state, update);
  } else {
    shard.group->install(now_, transfer.arrival->from, transfer.arrival->term, state, update);
  }
  const bool is_taken = update.install;
  carry_out(shard, std::move(update));
  if (!is_taken) return transfer.arrival.reset();  // the log has caught up, or another peer leads
  transfer.installed = state;
  transfer.is_named = false;
  writer_.hurry();
  end_covered(shard, state.index);
}

/// Whether the state holds what this peer had proposed up to there, nobody can tell.
void Core::end_covered(Shard& shard, LogIndex index) {
  for (auto at = shard.lost.begin(); at != shard.lost.end();) {
    if (at->first.second > index) {
      ++at;
      continue;
    }
    for (const auto& request : at->second.requests) finish(request, Error(errc::outcome_unknown));
    at = shard.lost.erase(at);
  }
}

/// The log names the state: a new machine takes the place of the one here. Of a damaged shard the log is
/// opened anew, so nothing may be on its way there.
void Core::take_state_over(Shard& shard) {
  if (!shard.transfer.is_named || !tables_rest()) return;
  const bool log_rests = writer_.idle() && !writer_.has_work();
  if (shard.is_stopped() && !log_rests) return writer_.hurry();
  if (checkpointed_ == &shard) give_up_checkpoint();  // it waits for room
  const port::SnapshotMeta state = *shard.transfer.installed;
  const auto taken = parts_.store->take_over(shard.id, state);
  shard.transfer = {};
  if (!taken && taken.error().code == errc::node_failed) return fail_node("state", taken.error());
  if (!taken) return give_up_rebuild(shard, taken.error());
  find_machine(shard);
  if (shard.is_stopped() && !come_back(shard)) return;
  shard.horizon.snapshot_installed();
  shard.saved = state;
  shard.applied_changes.note_gap(now_);
  shard.log_bytes = shard.under_way_bytes;
  shard.effects.clear();
  shard.due_known = false;
  shard.changed = true;
  if (shard.id == catalog_shard) {
    port::Permissions permissions(parts_.store->catalog().users());
    permissions.set_freshness(permissions_->freshness());
    set_permissions(std::move(permissions));
    connect_peers();
    refresh_members();
    homes_->resume();
  }
  parts_.observer->event(NodeEvent::state_received, shard.name, 1);
  refresh_usage();
}

}  // namespace peerq::node
