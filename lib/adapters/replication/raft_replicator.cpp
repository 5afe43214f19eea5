#include "adapters/replication/raft_replicator.hpp"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <variant>

#include "peerq/base/plant.hpp"

namespace peerq::replication {

namespace {

bool is_sole_voter(const std::vector<Server>& members, PeerId peer) {
  return has_voter(members, peer) && std::count_if(members.begin(), members.end(), is_voter) == 1;
}

/// Whether a log can continue after this snapshot.
bool is_complete(const port::SnapshotMeta& snapshot) {
  return snapshot.term > Term(0) && snapshot.configuration_index > LogIndex(0) &&
         snapshot.configuration_index <= snapshot.index &&
         decode_configuration(as_bytes(snapshot.configuration)).has_value();
}

/// The result points into the snapshot's configuration.
RaftEngineSnapshot to_engine_snapshot(const port::SnapshotMeta& snapshot) noexcept {
  return {snapshot.index.value, snapshot.term.value, snapshot.configuration_index.value,
          snapshot.configuration.data(), snapshot.configuration.size()};
}

/// No real term or index comes near this, and arithmetic on smaller numbers cannot overflow.
constexpr std::uint64_t number_max = std::uint64_t{1} << 62;

bool is_sane(LogIndex index, Term term) noexcept {
  return index.value <= number_max && (index == LogIndex(0)) == (term == Term(0));
}

const char* invalid_field(const port::AppendResult& result, Term /*term*/) noexcept {
  if (result.last.value > number_max || result.rejected.value > number_max) return "index";
  if (result.rejected > LogIndex(0) && result.last >= result.rejected) return "retry index";
  return nullptr;
}

/// For RequestVote and TimeoutNow.
template <class Body>
const char* invalid_field(const Body& body, Term /*term*/) noexcept {
  return is_sane(body.last, body.last_term) ? nullptr : "last log index or term";
}

const char* invalid_field(const port::VoteResult& /*result*/, Term /*term*/) noexcept { return nullptr; }

const char* invalid_field(const port::AppendEntries& append, Term term) {
  if (!is_sane(append.previous, append.previous_term)) return "previous log index or term";
  if (append.committed.value > number_max) return "commit index";
  Term newest = append.previous_term;
  LogIndex index = append.previous;
  for (const auto& record : append.records) {
    index = next(index);
    if (record.index != index) return "entry index";
    if (record.term == Term(0) || record.term < newest || record.term > term) return "entry term";
    newest = record.term;
    if (record.type < port::EntryType::command || record.type > port::EntryType::change) return "entry type";
    const bool is_change = record.type == port::EntryType::change;
    if (is_change && !decode_configuration(record.body.bytes())) return "configuration";
  }
  return newest > term ? "previous log term" : nullptr;
}

/// Names the field that no correct peer would send, or returns null (R9). The packaged libraft has no
/// assertions, so it must never see such a message.
const char* find_invalid_field(const port::PeerMessage& message, PeerId self) {
  if (message.peer == PeerId(0) || message.peer == self) return "sender";
  if (message.term == Term(0) || message.term.value > number_max) return "term";
  return std::visit([&](const auto& body) { return invalid_field(body, message.term); }, message.body);
}

/// Drops the entries that the checkpoint covers, which are committed and therefore the same everywhere. The
/// log may no longer have them, and libraft would take a late copy for new entries (R11).
void skip_checkpointed(port::AppendEntries& append, const RaftLog& log) {
  if (append.previous >= log.checkpoint() || PEERQ_PLANTED(raft_trimmed_entries_accepted)) return;
  std::erase_if(append.records, [&](const auto& record) { return record.index <= log.checkpoint(); });
  append.previous = log.checkpoint();
  append.previous_term = log.checkpoint_term();
}

}  // namespace

Result<std::unique_ptr<RaftReplicator>> RaftReplicator::open(port::Log& log, const RaftOptions& options,
                                                             SteadyTime now, RaftUpdate& update) {
  PEERQ_ASSERT(options.self != PeerId(0));
  auto found = log.state(options.shard);
  if (!found) return std::move(found).error();
  std::unique_ptr<RaftReplicator> replicator(new RaftReplicator(options, *found));
  if (auto started = replicator->start(log, *found, now, update); !started) return std::move(started).error();
  return replicator;
}

/// libraft is told that a snapshot covers the whole log, so that no record is needed.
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
  RaftUpdate ignored;
  if (!replicator->start(log, covered, now, ignored) || is_sole_voter(replicator->members(), options.self))
    return nullptr;
  // The configurations serve to find the other peers. One that may be uncommitted must not count as settled.
  replicator->log_.replace_configurations(known->records);
  replicator->log_.reset_commit(found->snapshot.index);
  return replicator;
}

Result<void> RaftReplicator::start(port::Log& log, const port::ShardLogState& found, SteadyTime now,
                                   RaftUpdate& update) {
  raft_.advance(now);
  std::vector<RaftEngineRun> runs;
  std::vector<port::LogRecord> changes;  // owns the bodies that `runs` points to
  auto read = log.read(options_.shard, found.first, found.last, [&](const port::LogRecord& record) {
    log_.track(record, found.snapshot.configuration_index);
    const RaftEngineEntry entry{record.term.value, static_cast<int>(record.type), nullptr, 0};
    if (record.type == port::EntryType::change) {
      runs.push_back({to_engine_entry(changes.emplace_back(record)), 1});
    } else if (runs.empty() || runs.back().entry.term != entry.term || runs.back().entry.type != entry.type) {
      runs.push_back({entry, 1});
    } else {
      ++runs.back().count;
    }
    return Result<void>();
  });
  if (!read) return read;
  const bool has_configuration =
      found.first > LogIndex(1) || runs.empty() || (!changes.empty() && changes.front().index == LogIndex(1));
  if (!has_configuration) return Error(errc::corrupt, "the log does not begin with a configuration");
  writes_.on_loaded();

  // A sole voter leads at once, in a new term (R6). A learner may hold an entry of the old term that was lost
  // here, and would mistake a new entry with the same index and term for it.
  const bool alone = is_sole_voter(members(), options_.self);
  const auto hard = alone ? port::HardState{Term(found.hard.term.value + 1), options_.self} : found.hard;
  const RaftEngineSnapshot snapshot = to_engine_snapshot(found.snapshot);
  auto step = raft_.step("start", raft_engine_start, hard.term.value, hard.vote.value,
                         found.snapshot.index > LogIndex(0) ? &snapshot : nullptr, found.first.value,
                         runs.data(), runs.size());
  if (!step) return stopped();
  step->hard_changed = step->hard_changed || alone;
  process(step, update);
  return {};
}

Result<LogIndex> RaftReplicator::propose(SteadyTime now, port::EntryType type, SharedBytes body,
                                         RaftUpdate& update) {
  if (raft_.has_stopped()) return stopped();
  if (!takes_entries()) return errc::no_quorum;
  raft_.advance(now);
  const port::LogRecord record{next(last()), term(), type, std::move(body)};
  const RaftEngineEntry entry = to_engine_entry(record);
  const auto step = raft_.try_step(raft_engine_submit, &entry);
  if (!step) return errc::no_quorum;
  process(step, update, std::span(&record, 1));
  return record.index;
}

void RaftReplicator::persisted(SteadyTime now, RaftUpdate& update) {
  const bool installed = writes_.complete_oldest();
  if (raft_.has_stopped()) return;
  raft_.advance(now);
  if (installed) {
    const auto meta = std::exchange(installing_, std::nullopt);
    const RaftEngineSnapshot snapshot = to_engine_snapshot(*meta);
    process(raft_.step("installed", raft_engine_installed, &snapshot), update);
  }
  report_stored(update);
  writes_.release_messages(update);
  followers_.replicate(update);
  publish_commit(update);
}

void RaftReplicator::provide(SteadyTime now, const RecordsWanted& wanted,
                             std::vector<port::LogRecord>&& records, RaftUpdate& update) {
  raft_.advance(now);
  followers_.on_read(wanted, std::move(records), update);
}

SteadyTime RaftReplicator::wake_at() const noexcept {
  if (leading() || raft_.has_stopped()) return SteadyTime::never();
  return raft_.time_of(std::max(raft_.election_deadline_ms(), raft_.now_ms() + 1));
}

void RaftReplicator::wake(SteadyTime now, RaftUpdate& update) {
  raft_.advance(now);
  if (leading() || raft_.has_stopped() || raft_.now_ms() < raft_.election_deadline_ms()) return;
  process(raft_.step("timeout", raft_engine_timeout), update);
}

void RaftReplicator::send_heartbeats(SteadyTime now, RaftUpdate& update) {
  raft_.advance(now);
  if (!leading() || raft_.has_stopped()) return;
  followers_.schedule_heartbeats();
  process(raft_.step("heartbeat", raft_engine_timeout), update);
}

void RaftReplicator::drop_cache(LogIndex index) {
  dropped_ = std::min(index, writes_.stable());
  while (!log_.cache().empty() && log_.first_cached() <= dropped_) log_.evict_oldest();
}

void RaftReplicator::trim(SteadyTime now, const port::SnapshotMeta& checkpoint, RaftUpdate& update) {
  LogIndex limit = log_.cache().empty() ? checkpoint.index : LogIndex(log_.first_cached().value - 1);
  // A small share of the cache must not cost a follower that is slightly behind a snapshot.
  while (options_.cache_share && limit > std::max(log_.checkpoint(), dropped_) &&
         bytes_behind(limit) < options_.cache_bytes_max)
    --limit.value;
  trim(now, std::min(checkpoint.index, limit), update);
}

void RaftReplicator::trim(SteadyTime now, LogIndex index, RaftUpdate& update) {
  raft_.advance(now);
  if (raft_.has_stopped() || installing_ || index <= log_.checkpoint()) return;
  PEERQ_ASSERT(index <= log_.committed() && index <= writes_.stable());
  port::SnapshotMeta meta = describe(index);
  const RaftEngineSnapshot snapshot = to_engine_snapshot(meta);
  const auto step = raft_.step("snapshot", raft_engine_snapshot, &snapshot);
  if (!step) return;
  log_.trim(index);
  process(step, update);
  auto& write = update.trim.emplace();
  write.shard = options_.shard;
  write.snapshot = std::move(meta);
}

void RaftReplicator::install(SteadyTime now, PeerId leader, Term term, const port::SnapshotMeta& snapshot,
                             RaftUpdate& update) {
  raft_.advance(now);
  const bool is_useful = is_complete(snapshot) && snapshot.term <= term && !raft_.has_stopped() &&
                         !installing_ && term == this->term() && !leading() &&
                         snapshot.index > log_.committed();
  if (!is_useful) return;
  const RaftEngineSnapshot offer = to_engine_snapshot(snapshot);
  const auto step = raft_.step("install", raft_engine_install, leader.value, term.value, &offer);
  process(step, update);
  if (!step || !step->install) return;  // libraft declines if the log has caught up meanwhile
  writes_.install(snapshot, update);
  installing_ = snapshot;
}

/// Everything up to the snapshot's index is decided, so each entry that this peer acknowledged is either in
/// the snapshot or will never be committed (R34). libraft is bypassed, because it would acknowledge the
/// corrupt entries again.
void RaftReplicator::rebuild_from(const port::SnapshotMeta& snapshot, RaftUpdate& update) {
  if (!is_complete(snapshot) || raft_.has_stopped() || snapshot.index <= last()) return;
  port::LogWrite& write = writes_.request_snapshot(snapshot, update);
  if (snapshot.term > term()) write.hard = port::HardState{snapshot.term, PeerId(0)};
}

port::Membership RaftReplicator::settled_members() const {
  return log_.membership_at(std::max(log_.committed(), options_.applied));
}

Result<MemberStep> RaftReplicator::reconcile_members(SteadyTime now, const std::vector<Server>& wanted,
                                                     RaftUpdate& update) {
  raft_.advance(now);
  if (raft_.has_stopped()) return stopped();
  if (!leading()) return errc::no_quorum;
  if (transfer_.in_progress()) return MemberStep::transferring_leadership;
  auto plan = planner_.plan(wanted);
  if (!plan) return std::move(plan).error();
  if (plan->step == MemberStep::transferring_leadership) (void)transfer(now, PeerId(0), update);
  if (plan->needs_barrier) (void)propose(now, port::EntryType::barrier, {}, update);
  if (plan->configuration.empty()) return plan->step;
  if (!propose(now, port::EntryType::change, encode_configuration(plan->configuration), update))
    return MemberStep::settling;
  planner_.on_proposed();
  if (plan->step == MemberStep::removing) followers_.forget_contact(plan->peer);
  return plan->step;
}

Result<void> RaftReplicator::transfer(SteadyTime now, PeerId peer, RaftUpdate& update) {
  if (raft_.has_stopped()) return stopped();
  if (!leading()) return errc::no_quorum;
  if (transfer_.in_progress()) return {};
  if (auto checked = transfer_.check(peer); !checked) return checked;
  raft_.advance(now);
  transfer_.begin(peer);
  poll_transfer(update);
  return {};
}

/// Does everything that a step asks for, and nothing if the step failed. `offered` holds the records that its
/// event passed to libraft. Confirming a configuration or starting a transfer is another step, which is
/// processed recursively.
void RaftReplicator::process(const Libraft::Step& step, RaftUpdate& update,
                             std::span<const port::LogRecord> offered) {
  if (!step) return;
  writes_.store(*step, offered, update);
  for (std::size_t i = 0; i < step->message_count; ++i) send(step->messages[i], update);
  if (PEERQ_PLANTED(raft_commit_falls)) log_.reset_commit(published_commit_ = LogIndex());
  log_.commit(raft_.committed());
  confirm_configurations(log_.committed(), update);
  followers_.replicate(update);
  poll_transfer(update);
  publish_commit(update);
  if (PEERQ_PLANTED(ack_before_sync) && step->entry_count > 0) report_stored(update);
}

/// Sends one of libraft's messages once the term and vote are durable.
void RaftReplicator::send(const RaftEngineMessage& message, RaftUpdate& update) {
  port::PeerMessage out{PeerId(message.peer), Term(message.term), {}};
  const LogIndex index(message.index);
  const Term index_term(message.index_term);
  switch (message.type) {
    // `Followers` makes its own AppendEntries. libraft's first one of a term only introduces the follower.
    case raft_message_append: return followers_.add(out.peer, index);
    case raft_message_append_result: out.body = port::AppendResult{index, LogIndex(message.rejected)}; break;
    case raft_message_vote:
      out.body = port::RequestVote{index, index_term, message.is_pre_vote, message.disrupts_leader};
      break;
    case raft_message_vote_result:
      out.body = port::VoteResult{message.granted, message.is_pre_vote};
      // A candidate with an older term must learn this one, or it keeps being rejected (R14). Two live peers
      // of three could then stay without a leader.
      if (message.is_pre_vote && !message.granted && !PEERQ_PLANTED(raft_denied_trial_in_old_term))
        out.term = std::max(out.term, term());
      break;
    case raft_message_timeout_now: out.body = port::TimeoutNow{index, index_term}; break;
    default: return;  // `Followers::on_result` reports a follower that needs a snapshot
  }
  writes_.send_when_durable(std::move(out), update);
}

/// Tells libraft how far the log is stable (R1). A follower must not acknowledge what its next write removes.
void RaftReplicator::report_stored(RaftUpdate& update) {
  const LogIndex stored = PEERQ_PLANTED(raft_stale_tail_acknowledged) ? writes_.durable() : writes_.stable();
  if (installing_ || stored <= raft_.stored()) return;
  process(raft_.step("persisted", raft_engine_persisted, stored.value), update);
}

/// Tells libraft, on leaders and followers alike, that the configurations up to this index are committed.
void RaftReplicator::confirm_configurations(LogIndex up_to, RaftUpdate& update) {
  while (!raft_.has_stopped()) {
    const auto change = log_.take_unconfirmed(up_to);
    if (!change) return;
    const Bytes body = change->body.bytes();
    process(raft_.step("configured", raft_engine_configured, change->index.value, body.data(), body.size()),
            update);
  }
}

/// Tells the caller what it may apply (R8). The maximum is needed because installing a snapshot truncates
/// even committed entries, which the snapshot contains.
void RaftReplicator::publish_commit(RaftUpdate& update) {
  const bool skips_quorum = PEERQ_PLANTED(ack_before_quorum) && leading();
  const LogIndex local = PEERQ_PLANTED(raft_commit_ahead_of_disk) ? log_.committed() : writes_.stable();
  published_commit_ =
      std::max(published_commit_, skips_quorum ? writes_.stable() : std::min(log_.committed(), local));
  update.committed = published_commit_;
}

void RaftReplicator::poll_transfer(RaftUpdate& update) {
  if (const auto target = transfer_.poll())
    process(raft_.try_step(raft_engine_transfer, target->value), update);
}

Result<void> RaftReplicator::receive(SteadyTime now, port::PeerMessage&& message, RaftUpdate& update) {
  if (raft_.has_stopped()) return stopped();
  if (const char* field = find_invalid_field(message, options_.self); field != nullptr)
    return Error(errc::frame_invalid, std::string("a Raft message from peer ")
                                          .append(std::to_string(message.peer.value))
                                          .append(" has an invalid ")
                                          .append(field));
  raft_.advance(now);
  RaftEngineMessage head{};
  head.peer = message.peer.value;
  head.term = message.term.value;
  std::visit([&](auto& body) { handle(head, body, update); }, message.body);
  return {};
}

void RaftReplicator::handle(RaftEngineMessage& head, port::AppendEntries& append, RaftUpdate& update) {
  if (Term(head.term) < term() && !PEERQ_PLANTED(raft_old_leader_answered_by_engine)) {
    // libraft's own answer could be a false acknowledgement (R10).
    const LogIndex rejected(std::max<std::uint64_t>(append.previous.value, 1));
    return writes_.send_when_durable(
        {PeerId(head.peer), term(), port::AppendResult{LogIndex(rejected.value - 1), rejected}}, update);
  }
  if (Term(head.term) == term() && leading()) return;  // a term has only one leader
  leader_contact_ms_ = raft_.now_ms();
  skip_checkpointed(append, log_);
  head.type = raft_message_append;
  head.index = append.previous.value;
  head.index_term = append.previous_term.value;
  head.commit = append.committed.value;

  // The message is split before each configuration, because libraft would record it at the index of the first
  // entry that it is given (R12). A follower could then keep an uncommitted one, or return to a replaced one.
  const bool whole = PEERQ_PLANTED(raft_change_among_others);
  std::span<const port::LogRecord> rest(append.records);
  do {
    std::size_t count = std::min<std::size_t>(1, rest.size());
    while (count < rest.size() && (whole || rest[count].type != port::EntryType::change)) ++count;
    deliver_entries(head, rest.first(count), update);
    if (count == rest.size() || log_.term_at(rest[count - 1].index) != rest[count - 1].term) return;
    head.index = rest[count - 1].index.value;
    head.index_term = rest[count - 1].term.value;
    rest = rest.subspan(count);
  } while (!raft_.has_stopped());
}

/// Gives libraft an AppendEntries with these records, of which only the first may be a configuration.
void RaftReplicator::deliver_entries(RaftEngineMessage message, std::span<const port::LogRecord> part,
                                     RaftUpdate& update) {
  // A leader proposes a configuration only after the previous one is committed.
  const LogIndex previous(message.index);
  const bool matches = previous == LogIndex(0) || log_.term_at(previous) == Term(message.index_term);
  const bool has_change = !part.empty() && part.front().type == port::EntryType::change;
  if (has_change && matches && !PEERQ_PLANTED(raft_change_left_open))
    confirm_configurations(previous, update);

  std::vector<RaftEngineEntry> entries;
  entries.reserve(part.size());
  for (const auto& record : part) entries.push_back(to_engine_entry(record));
  // libraft would lower a higher commit index itself, even to less than it has reported before.
  if (!PEERQ_PLANTED(raft_commit_falls))
    message.commit = std::min(message.commit, previous.value + part.size());
  message.entries = entries.data();
  message.entry_count = entries.size();
  process(raft_.receive(message), update, part);
}

void RaftReplicator::handle(RaftEngineMessage& head, const port::AppendResult& result, RaftUpdate& update) {
  const PeerId peer(head.peer);
  const auto matched = raft_.find_match(peer);
  const bool is_current = Term(head.term) == term();
  const bool is_rejection = result.rejected > LogIndex(0);
  followers_.on_contact(peer);
  // A late rejection of an entry that the follower has acknowledged since would stop replication to it for
  // good (R13).
  const bool is_late = is_current && is_rejection && matched && result.rejected <= *matched;
  if (is_late && !PEERQ_PLANTED(raft_late_rejection_accepted)) return;
  // libraft never counts the replicas of an entry of an earlier term (R2).
  if (PEERQ_PLANTED(raft_old_term_committed) && matched && !is_rejection)
    log_.commit(std::min(result.last, writes_.stable()));
  if (is_current) followers_.on_result(peer, result, update);
  // libraft does not choose what is sent, so a rejection tells it only the follower's term and that the
  // follower is alive.
  head.type = raft_message_append_result;
  head.index = is_rejection ? 0 : result.last.value;
  process(raft_.receive(head), update);
}

/// A learner answers like a voter, because it may be the last to learn of its promotion (R21). It never
/// campaigns, so libraft would remember a dead leader for ever; an election timeout of silence overrides
/// that.
void RaftReplicator::handle(RaftEngineMessage& head, const port::RequestVote& vote, RaftUpdate& update) {
  head.type = raft_message_vote;
  head.index = vote.last.value;
  head.index_term = vote.last_term.value;
  head.is_pre_vote = vote.is_trial;
  head.as_voter = !has_voter(members(), options_.self) && !PEERQ_PLANTED(raft_listener_denies_vote);
  head.disrupts_leader = vote.disrupts_leader || (head.as_voter && raft_.timed_out(leader_contact_ms_));
  process(raft_.receive(head), update);
}

void RaftReplicator::handle(RaftEngineMessage& head, const port::VoteResult& result, RaftUpdate& update) {
  if (!raft_.is_candidate()) return;
  // A pre-vote is granted for the term that the election would begin.
  if (result.is_trial && result.granted && head.term != term().value + 1) return;
  head.type = raft_message_vote_result;
  head.granted = result.granted;
  head.is_pre_vote = result.is_trial;
  process(raft_.receive(head), update);
}

void RaftReplicator::handle(RaftEngineMessage& head, const port::TimeoutNow& timeout_now,
                            RaftUpdate& update) {
  head.type = raft_message_timeout_now;
  head.index = timeout_now.last.value;
  head.index_term = timeout_now.last_term.value;
  process(raft_.receive(head), update);
}

}  // namespace peerq::replication
