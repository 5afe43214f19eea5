// How the log gets shorter, and how a peer that misses what was cut off gets on: with the whole state, which
// comes by another way than messages. docs/internals/replication.md, snapshots.

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/configuration.hpp"
#include "replication/raft_replicator.hpp"

namespace peerq::replication {

namespace {

/// Whether a log can go on behind it.
bool is_whole(const port::SnapshotMeta& state) {
  return state.term > Term(0) && state.configuration_index > LogIndex(0) &&
         state.configuration_index <= state.index &&
         decode_configuration(as_bytes(state.configuration)).has_value();
}

}  // namespace

/// **Ownership** the state's.
RaftEngineSnapshot RaftReplicator::snapshot_of(const port::SnapshotMeta& state) const noexcept {
  return {state.index.value, state.term.value, state.configuration_index.value, state.configuration.data(),
          state.configuration.size()};
}

/// What the tables hold is committed, but who has just been started does not know yet how much of its log is.
port::SnapshotMeta RaftReplicator::describe(LogIndex index) const {
  PEERQ_ASSERT(index >= checkpoint_ && index <= last() && !configurations_.empty());
  auto configuration = configurations_.begin();
  while (std::next(configuration) != configurations_.end() && std::next(configuration)->index <= index)
    ++configuration;
  return {.index = index,
          .term = terms_.at(index),
          .configuration_index = configuration->index,
          .configuration = std::string(as_text(configuration->body.bytes())),
          .generation = generation_};
}

void RaftReplicator::trim(SteadyTime now, const port::SnapshotMeta& checkpoint, RaftUpdate& update) {
  const LogIndex kept = cache_.empty() ? checkpoint.index : LogIndex(cache_.front().index.value - 1);
  trim(now, std::min(checkpoint.index, kept), update);
}

void RaftReplicator::trim(SteadyTime now, LogIndex index, RaftUpdate& update) {
  at(now);
  if (stopped_.code != errc::ok || installing_ || index <= checkpoint_) return;
  PEERQ_ASSERT(index <= committed_ && index <= stable());
  port::SnapshotMeta state = describe(index);
  while (configurations_.size() > 1 && configurations_[1].index <= index) configurations_.pop_front();
  const RaftEngineSnapshot snapshot = snapshot_of(state);
  RaftEngineUpdate step;
  if (!check(raft_engine_snapshot(engine_.get(), now_ms_, &snapshot, 0, &step), "snapshot")) return;
  checkpoint_ = index;
  checkpoint_term_ = state.term;
  terms_.trim(index);
  sizes_.trim(index);
  while (!cache_.empty() && cache_.front().index <= index) {
    cache_bytes_ -= bytes_of(cache_.front());
    cache_.pop_front();
  }
  carry_out(step, {}, update);
  auto& write = update.trim.emplace();
  write.shard = options_.shard;
  write.snapshot = std::move(state);
}

void RaftReplicator::install(SteadyTime now, PeerId leader, Term term, const port::SnapshotMeta& state,
                             RaftUpdate& update) {
  at(now);
  const bool is_useful = is_whole(state) && state.term <= term && stopped_.code == errc::ok && !installing_ &&
                         term == this->term() && !leading() && state.index > committed_;
  if (!is_useful) return;
  const RaftEngineSnapshot snapshot = snapshot_of(state);
  RaftEngineUpdate step;
  if (!check(raft_engine_install(engine_.get(), now_ms_, leader.value, term.value, &snapshot, &step),
             "install"))
    return;
  if (!step.install) return carry_out(step, {}, update);  // the log had caught up meanwhile
  carry_out(step, {}, update);

  auto& write = update.writes.emplace_back();
  write.shard = options_.shard;
  write.cut_from = terms_.first();
  write.snapshot = state;
  ++writes_begun_;
  writes_.push_back({.cut_from = write.cut_from, .last = state.index, .installs = true});
  installing_ = state;
  update.install = true;

  terms_ = LogTerms(state.index, state.term);
  sizes_ = LogSizes(state.index);
  cache_.clear();
  cache_bytes_ = 0;
  changes_.clear();
  configurations_.clear();
  configurations_.push_back({state.configuration_index, state.term, port::EntryType::change,
                             SharedBytes::copy(as_bytes(state.configuration))});
  checkpoint_ = state.index;
  checkpoint_term_ = state.term;
  generation_ = state.generation;
}

/// Up to its index everything is decided, and the state has it. So whatever this peer has ever acknowledged
/// is in there, or was never to be: it breaks no promise, though it has lost what it promised. The engine is
/// not asked, as it would acknowledge again what is damaged.
void RaftReplicator::begin_anew(const port::SnapshotMeta& state, RaftUpdate& update) {
  if (!is_whole(state) || stopped_.code != errc::ok || state.index <= last()) return;
  auto& write = update.writes.emplace_back();
  write.shard = options_.shard;
  write.cut_from = terms_.first();
  write.snapshot = state;
  if (state.term > term()) write.hard = port::HardState{state.term, PeerId(0)};
  update.install = true;
}

/// The engine is told that a state reaches to the log's end: it asks for no record then.
std::unique_ptr<RaftReplicator> RaftReplicator::open_damaged(port::Log& log, const RaftOptions& options,
                                                             SteadyTime now) {
  const auto found = log.state(options.shard);
  if (!found) return nullptr;
  const auto known = configurations_in(log, options.shard, *found);
  if (!known || known->damage.code == errc::ok || known->records.empty()) return nullptr;
  const port::LogRecord& newest = known->records.back();
  port::ShardLogState covered = *found;
  covered.first = next(found->last);
  covered.snapshot = {.index = found->last,
                      .term = found->last_term,
                      .configuration_index = newest.index,
                      .configuration = std::string(as_text(newest.body.bytes())),
                      .generation = found->snapshot.generation};
  std::unique_ptr<RaftReplicator> replicator(new RaftReplicator(options, covered));
  replicator->at(now);
  RaftUpdate nothing;
  if (!replicator->start(log, covered, nothing) || replicator->votes_alone()) return nullptr;
  // By these the other peers are found: what may not be committed is not to be taken for settled.
  replicator->configurations_.assign(known->records.begin(), known->records.end());
  replicator->committed_ = found->snapshot.index;
  return replicator;
}

/// The engine goes on behind the state.
void RaftReplicator::installed(RaftUpdate& update) {
  const port::SnapshotMeta state = std::move(*installing_);
  installing_.reset();
  const RaftEngineSnapshot snapshot = snapshot_of(state);
  RaftEngineUpdate step;
  if (check(raft_engine_installed(engine_.get(), now_ms_, &snapshot, &step), "installed"))
    carry_out(step, {}, update);
}

}  // namespace peerq::replication
