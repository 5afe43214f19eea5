#include "replication/raft_replicator.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "peerq/base/plant.hpp"

namespace peerq::replication {

RaftReplicator::RaftReplicator(const RaftOptions& options, const port::ShardLogState& found)
    : options_(options),
      terms_(LogIndex(found.first.value - 1),
             found.first == next(found.snapshot.index) ? found.snapshot.term : Term()),
      sizes_(terms_.last()),
      checkpoint_(found.snapshot.index),
      checkpoint_term_(found.snapshot.term),
      generation_(found.snapshot.generation),
      committed_(found.snapshot.index) {
  const RaftEngineOptions engine{
      .id = options.self.value,
      .seed = options.seed,
      .election_timeout_ms = static_cast<unsigned>(options.election_timeout.count())};
  engine_.reset(raft_engine_open(&engine));
  PEERQ_ASSERT(engine_ != nullptr);
}

Result<std::unique_ptr<RaftReplicator>> RaftReplicator::open(port::Log& log, const RaftOptions& options,
                                                             SteadyTime now, RaftUpdate& update) {
  PEERQ_ASSERT(options.self != PeerId(0));
  auto found = log.state(options.shard);
  if (!found) return std::move(found).error();
  std::unique_ptr<RaftReplicator> replicator(new RaftReplicator(options, *found));
  replicator->at(now);
  if (auto started = replicator->start(log, *found, update); !started) return std::move(started).error();
  return replicator;
}

Result<void> RaftReplicator::start(port::Log& log, const port::ShardLogState& found, RaftUpdate& update) {
  std::vector<RaftEngineEntry> entries;
  std::vector<port::LogRecord> changes;
  auto read = log.read(options_.shard, found.first, found.last, [&](const port::LogRecord& record) {
    terms_.append(record.term);
    sizes_.append(record.body.size());
    entries.push_back({record.term.value, static_cast<int>(record.type), nullptr, 0});
    if (record.type == port::EntryType::change) {
      changes.push_back(record);
      entries.back() = entry_of(changes.back());
    }
    return Result<void>();
  });
  if (!read) return read;
  const bool begins_well = found.first > LogIndex(1) || entries.empty() ||
                           (!changes.empty() && changes.front().index == LogIndex(1));
  if (!begins_well) return Error(errc::corrupt, "the log does not begin with a configuration");
  durable_ = terms_.last();
  if (found.snapshot.configuration_index > LogIndex(0)) {
    configurations_.push_back({found.snapshot.configuration_index, found.snapshot.term,
                               port::EntryType::change,
                               SharedBytes::copy(as_bytes(found.snapshot.configuration))});
  }
  for (const auto& change : changes) {
    if (change.index <= found.snapshot.configuration_index) continue;
    changes_.push_back(change);
    configurations_.push_back(change);
  }

  const RaftEngineSnapshot snapshot = snapshot_of(found.snapshot);
  const bool has_snapshot = found.snapshot.index > LogIndex(0);
  // Who votes alone leads at once. It does so in a new term: of the last one a peer that only listens can
  // have an entry that got lost here, and would take another of the same place and term for it.
  port::HardState hard = found.hard;
  const bool alone = votes_alone();
  if (alone) hard = {Term(hard.term.value + 1), options_.self};
  RaftEngineUpdate step;
  const int status = raft_engine_start(engine_.get(), now_ms_, hard.term.value, hard.vote.value,
                                       has_snapshot ? &snapshot : nullptr, found.first.value, entries.data(),
                                       entries.size(), &step);
  if (!check(status, "start")) return stopped_;
  step.hard_changed = step.hard_changed || alone;
  carry_out(step, {}, update);
  return {};
}

bool RaftReplicator::votes() const {
  const auto servers = members();
  return std::any_of(servers.begin(), servers.end(), [this](const port::Server& server) {
    return server.id == options_.self && server.role == port::ServerRole::voter;
  });
}

bool RaftReplicator::votes_alone() const {
  const auto servers = members();
  const auto voters = std::count_if(servers.begin(), servers.end(), [](const port::Server& server) {
    return server.role == port::ServerRole::voter;
  });
  return voters == 1 && votes();
}

std::size_t RaftReplicator::bytes_of(const port::LogRecord& record) noexcept {
  return sizeof(record) + record.body.size();
}

/// **Ownership** the record's.
RaftEngineEntry RaftReplicator::entry_of(const port::LogRecord& record) noexcept {
  const Bytes body = record.body.bytes();
  return {record.term.value, static_cast<int>(record.type), body.data(), body.size()};
}

std::uint64_t RaftReplicator::at(SteadyTime now) noexcept {
  now_ms_ = std::max(now_ms_, static_cast<std::uint64_t>(std::max<std::int64_t>(now.ns, 0)) / 1'000'000);
  return now_ms_;
}

/// An engine that returned an error must not be used again.
bool RaftReplicator::check(int status, const char* event) {
  if (status == 0) return true;
  stopped_ = Error(errc::corrupt, "replication stopped: libraft returned error " + std::to_string(status) +
                                      " for the event \"" + event + "\"");
  return false;
}

Result<LogIndex> RaftReplicator::propose(SteadyTime now, port::EntryType type, SharedBytes body,
                                         RaftUpdate& update) {
  if (stopped_.code != errc::ok) return stopped_;
  if (!leading() || gives_way()) return errc::no_quorum;
  const port::LogRecord record{next(last()), term(), type, std::move(body)};
  const RaftEngineEntry entry = entry_of(record);
  RaftEngineUpdate step;
  if (raft_engine_submit(engine_.get(), at(now), &entry, &step) != 0) return errc::no_quorum;
  carry_out(step, std::span(&record, 1), update);
  return record.index;
}

void RaftReplicator::persisted(SteadyTime now, RaftUpdate& update) {
  PEERQ_ASSERT(!writes_.empty());
  const Write done = writes_.front();
  writes_.pop_front();
  ++writes_done_;
  if (done.cut_from) durable_ = LogIndex(std::min(durable_.value, done.cut_from->value - 1));
  if (done.last) durable_ = *done.last;
  if (stopped_.code != errc::ok) return;
  at(now);
  if (done.installs) installed(update);
  report_stored(update);
  release(update);
  replicate(update);
  tell_committed(update);
}

/// A state that is taken over cuts even what is committed: it holds that.
void RaftReplicator::tell_committed(RaftUpdate& update) {
  const bool is_alone = PEERQ_PLANTED(ack_before_quorum) && leading();
  const LogIndex here = PEERQ_PLANTED(raft_commit_ahead_of_disk) ? committed_ : stable();
  told_ = std::max(told_, is_alone ? stable() : std::min(committed_, here));
  update.committed = told_;
}

/// The end of what is durable and will stay.
LogIndex RaftReplicator::stable() const noexcept {
  if (PEERQ_PLANTED(ack_before_sync)) return last();
  LogIndex out = durable_;
  for (const auto& write : writes_) {
    if (write.cut_from && *write.cut_from <= out) out = LogIndex(write.cut_from->value - 1);
  }
  return out;
}

void RaftReplicator::report_stored(RaftUpdate& update) {
  const LogIndex stored = PEERQ_PLANTED(raft_stale_tail_acknowledged) ? durable_ : stable();
  if (installing_ || stored.value <= raft_engine_stored(engine_.get())) return;
  RaftEngineUpdate step;
  if (check(raft_engine_persisted(engine_.get(), now_ms_, stored.value, &step), "persisted"))
    carry_out(step, {}, update);
}

SteadyTime RaftReplicator::wake_at() const noexcept {
  if (leading() || stopped_.code != errc::ok) return SteadyTime::never();
  const std::uint64_t due = std::max(raft_engine_timeout_at(engine_.get()), now_ms_ + 1);
  return SteadyTime{static_cast<std::int64_t>(due) * 1'000'000};
}

void RaftReplicator::wake(SteadyTime now, RaftUpdate& update) {
  at(now);
  if (leading() || stopped_.code != errc::ok || now_ms_ < raft_engine_timeout_at(engine_.get())) return;
  RaftEngineUpdate step;
  if (check(raft_engine_timeout(engine_.get(), now_ms_, &step), "timeout")) carry_out(step, {}, update);
}

void RaftReplicator::beat(SteadyTime now, RaftUpdate& update) {
  at(now);
  if (!leading() || stopped_.code != errc::ok) return;
  for (auto& [peer, follower] : followers_) {
    follower.needs_heartbeat = true;
    follower.progress.on_heartbeat();
  }
  RaftEngineUpdate step;
  if (check(raft_engine_timeout(engine_.get(), now_ms_, &step), "heartbeat")) carry_out(step, {}, update);
}

/// Everything that a step asks for. **Source** docs/internals/replication.md, writing and committing.
void RaftReplicator::carry_out(const RaftEngineUpdate& step, std::span<const port::LogRecord> offered,
                               RaftUpdate& update) {
  store(step, offered, update);
  for (std::size_t i = 0; i < step.message_count; ++i) send(step.messages[i], update);
  // The engine's own word may run ahead of the disk here, and even go back.
  if (PEERQ_PLANTED(raft_commit_falls)) committed_ = told_ = LogIndex();
  committed_ = std::max(committed_, LogIndex(raft_engine_commit(engine_.get())));
  confirm_changes(committed_, update);
  replicate(update);
  give_way(update);
  tell_committed(update);
  if (PEERQ_PLANTED(ack_before_sync) && step.entry_count > 0) report_stored(update);
}

void RaftReplicator::store(const RaftEngineUpdate& step, std::span<const port::LogRecord> offered,
                           RaftUpdate& update) {
  if (!step.hard_changed && step.entry_count == 0) return;
  auto& write = update.writes.emplace_back();
  write.shard = options_.shard;
  if (step.hard_changed) write.hard = {term(), PeerId(raft_engine_voted_for(engine_.get()))};
  const LogIndex first(step.entries_index);
  if (step.entry_count > 0 && first <= last()) {
    write.cut_from = first;
    cut(first);
  }
  for (std::size_t i = 0; i < step.entry_count; ++i) {
    const LogIndex index(first.value + i);
    if (step.own_entry) {
      write.records.push_back({index, term(), port::EntryType::barrier, {}});
    } else {
      write.records.push_back(offered[index.value - offered.front().index.value]);
    }
    keep(write.records.back());
  }
  ++writes_begun_;
  if (step.hard_changed) gate_ = writes_begun_;
  writes_.push_back(
      {.cut_from = write.cut_from, .last = write.records.empty() ? std::nullopt : std::optional(last())});
}

void RaftReplicator::keep(const port::LogRecord& record) {
  PEERQ_ASSERT(record.index == next(last()));
  terms_.append(record.term);
  sizes_.append(record.body.size());
  if (record.type == port::EntryType::change) {
    changes_.push_back(record);
    configurations_.push_back(record);
  }
  cache_.push_back(record);
  cache_bytes_ += bytes_of(record);
  while (cache_bytes_ > options_.cache_bytes_max && cache_.front().index <= stable()) {
    cache_bytes_ -= bytes_of(cache_.front());
    cache_.pop_front();
  }
}

void RaftReplicator::cut(LogIndex from) {
  PEERQ_ASSERT(from > committed_);
  terms_.cut(from);
  sizes_.cut(from);
  for (auto* line : {&changes_, &configurations_}) {
    while (!line->empty() && line->back().index >= from) line->pop_back();
  }
  while (!cache_.empty() && cache_.back().index >= from) {
    cache_bytes_ -= bytes_of(cache_.back());
    cache_.pop_back();
  }
}

/// The engine learns on every peer which configurations are settled.
void RaftReplicator::confirm_changes(LogIndex up_to, RaftUpdate& update) {
  while (!changes_.empty() && changes_.front().index <= up_to && stopped_.code == errc::ok) {
    const port::LogRecord change = std::move(changes_.front());
    changes_.pop_front();
    const Bytes body = change.body.bytes();
    RaftEngineUpdate step;
    if (check(raft_engine_configured(engine_.get(), now_ms_, change.index.value, body.data(), body.size(),
                                     &step),
              "configured"))
      carry_out(step, {}, update);
  }
}

}  // namespace peerq::replication
