// What comes from other peers: checked before libraft sees it, since the packaged library does not check.
// The rules and what happens without them: docs/internals/replication.md, messages.

#include <algorithm>
#include <string>
#include <utility>

#include "peerq/base/plant.hpp"
#include "replication/configuration.hpp"
#include "replication/raft_replicator.hpp"

namespace peerq::replication {

namespace {

/// No counter of ours comes near; arithmetic on what is below cannot overflow.
constexpr std::uint64_t number_max = std::uint64_t{1} << 62;

bool is_sane(LogIndex index, Term term) noexcept {
  return index.value <= number_max && (index == LogIndex(0)) == (term == Term(0));
}

const char* flaw_of_body(const port::AppendResult& result) noexcept {
  if (result.last.value > number_max || result.rejected.value > number_max) return "index";
  if (result.rejected > LogIndex(0) && result.last >= result.rejected) return "retry index";
  return nullptr;
}

template <class Body>
const char* flaw_of_body(const Body& body) noexcept {
  return is_sane(body.last, body.last_term) ? nullptr : "last log index or term";
}

const char* flaw_of_body(const port::VoteResult& /*result*/) noexcept { return nullptr; }

RaftEngineMessage head_of(int type, const port::PeerMessage& message) noexcept {
  RaftEngineMessage out{};
  out.type = type;
  out.peer = message.peer.value;
  out.term = message.term.value;
  return out;
}

}  // namespace

Result<void> RaftReplicator::receive(SteadyTime now, port::PeerMessage&& message, RaftUpdate& update) {
  if (stopped_.code != errc::ok) return stopped_;
  if (const char* flaw = flaw_of(message); flaw != nullptr)
    return Error(errc::frame_invalid, std::string("a Raft message from peer ")
                                          .append(std::to_string(message.peer.value))
                                          .append(" has an invalid ")
                                          .append(flaw));
  at(now);
  std::visit([&](auto& body) { take(message, body, update); }, message.body);
  return {};
}

const char* RaftReplicator::flaw_of(const port::PeerMessage& message) const {
  if (message.peer == PeerId(0) || message.peer == options_.self) return "sender";
  if (message.term == Term(0) || message.term.value > number_max) return "term";
  return std::visit(
      [&](const auto& body) {
        if constexpr (std::is_same_v<std::decay_t<decltype(body)>, port::AppendEntries>) {
          return flaw_of_records(message, body);
        } else {
          return flaw_of_body(body);
        }
      },
      message.body);
}

const char* RaftReplicator::flaw_of_records(const port::PeerMessage& message,
                                            const port::AppendEntries& append) const {
  if (!is_sane(append.previous, append.previous_term)) return "previous log index or term";
  if (append.committed.value > number_max) return "commit index";
  Term newest = append.previous_term;
  LogIndex index = append.previous;
  for (const auto& record : append.records) {
    index = next(index);
    if (record.index != index) return "entry index";
    if (record.term == Term(0) || record.term < newest || record.term > message.term) return "entry term";
    newest = record.term;
    if (record.type < port::EntryType::command || record.type > port::EntryType::change) return "entry type";
    const bool is_change = record.type == port::EntryType::change;
    if (is_change && !decode_configuration(record.body.bytes())) return "configuration";
  }
  return newest > message.term ? "previous log term" : nullptr;
}

void RaftReplicator::feed(const RaftEngineMessage& message, std::span<const port::LogRecord> offered,
                          RaftUpdate& update) {
  RaftEngineUpdate step;
  if (!check(raft_engine_receive(engine_.get(), now_ms_, &message, &step), "receive")) return;
  carry_out(step, offered, update);
}

void RaftReplicator::take(const port::PeerMessage& message, port::AppendEntries& append, RaftUpdate& update) {
  if (message.term < term() && !PEERQ_PLANTED(raft_old_leader_answered_by_engine)) {
    // The engine's own answer can be a success that it never meant.
    const LogIndex rejected(std::max<std::uint64_t>(append.previous.value, 1));
    return hold({message.peer, term(), port::AppendResult{LogIndex(rejected.value - 1), rejected}}, update);
  }
  if (message.term == term() && leading()) return;  // there is one leader for each term
  leader_heard_ms_ = now_ms_;
  skip_checkpointed(append);

  // A configuration has to be the first of what the engine sees: it would take note of it at the first's
  // index.
  const std::span<const port::LogRecord> records(append.records);
  const bool whole = PEERQ_PLANTED(raft_change_among_others);
  LogIndex previous = append.previous;
  Term previous_term = append.previous_term;
  std::size_t begin = 0;
  do {
    std::size_t end = std::min(begin + 1, records.size());
    while (end < records.size() && (whole || records[end].type != port::EntryType::change)) ++end;
    take_part(message, append.committed, {previous, previous_term}, records.subspan(begin, end - begin),
              update);
    if (end == records.size() || terms_.at(records[end - 1].index) != records[end - 1].term) return;
    previous = records[end - 1].index;
    previous_term = records[end - 1].term;
    begin = end;
  } while (stopped_.code == errc::ok);
}

/// What the checkpoint covers is committed, so it is the same everywhere. The log may have lost it, and the
/// engine would take a late copy of it for something new.
void RaftReplicator::skip_checkpointed(port::AppendEntries& append) const {
  if (append.previous >= checkpoint_ || PEERQ_PLANTED(raft_trimmed_entries_accepted)) return;
  const std::size_t covered = checkpoint_.value - append.previous.value;
  append.records.erase(append.records.begin(), append.records.begin() + static_cast<std::ptrdiff_t>(std::min(
                                                                            covered, append.records.size())));
  append.previous = checkpoint_;
  append.previous_term = checkpoint_term_;
}

void RaftReplicator::take_part(const port::PeerMessage& message, LogIndex committed, Place before,
                               std::span<const port::LogRecord> part, RaftUpdate& update) {
  // Who leads proposes a configuration when the one before it is committed.
  const bool fits = before.index == LogIndex(0) || terms_.at(before.index) == before.term;
  const bool has_change = !part.empty() && part.front().type == port::EntryType::change;
  if (has_change && fits && !PEERQ_PLANTED(raft_change_left_open)) confirm_changes(before.index, update);

  std::vector<RaftEngineEntry> entries;
  entries.reserve(part.size());
  for (const auto& record : part) entries.push_back(entry_of(record));
  RaftEngineMessage out = head_of(raft_message_append, message);
  out.index = before.index.value;
  out.index_term = before.term.value;
  // Beyond that the engine lowers it itself, also to less than it had said before.
  out.commit = PEERQ_PLANTED(raft_commit_falls) ? committed.value
                                                : std::min(committed.value, before.index.value + part.size());
  out.entries = entries.data();
  out.entry_count = entries.size();
  feed(out, part, update);
}

void RaftReplicator::take(const port::PeerMessage& message, const port::AppendResult& result,
                          RaftUpdate& update) {
  std::uint64_t match = 0;
  const bool known = raft_engine_match(engine_.get(), message.peer.value, &match);
  answered_ms_[message.peer] = now_ms_;
  // A late rejection of an entry that the follower has acknowledged since.
  const bool is_late =
      message.term == term() && result.rejected > LogIndex(0) && known && result.rejected.value <= match;
  if (is_late && !PEERQ_PLANTED(raft_late_rejection_accepted)) return;
  // The engine never counts who has an entry of an earlier term.
  if (PEERQ_PLANTED(raft_old_term_committed) && known && result.rejected == LogIndex(0))
    committed_ = std::max(committed_, std::min(result.last, stable()));
  if (message.term == term()) track(message.peer, result, update);
  // The engine does not choose what is sent, so a rejection tells it only the follower's term and that it is
  // alive.
  RaftEngineMessage out = head_of(raft_message_append_result, message);
  out.index = result.rejected == LogIndex(0) ? result.last.value : 0;
  feed(out, {}, update);
}

void RaftReplicator::track(PeerId peer, const port::AppendResult& result, RaftUpdate& update) {
  const auto found = followers_.find(peer);
  if (found == followers_.end()) return;
  Follower& follower = found->second;
  if (result.rejected == LogIndex(0)) {
    follower.progress.on_acknowledged(std::min(result.last, last()));
    return;
  }
  if (follower.progress.on_rejected(result.rejected, result.last)) follower.needs_heartbeat = true;
  if (!log_continues(follower.progress.sent())) update.behind.push_back(peer);
}

/// Who votes is for the one that asks to know: this peer may be the last to hear that it does. The engine
/// keeps a dead leader in mind where it does not stand for election itself.
void RaftReplicator::take(const port::PeerMessage& message, const port::RequestVote& vote,
                          RaftUpdate& update) {
  const bool listens = !votes() && !PEERQ_PLANTED(raft_listener_denies_vote);
  const auto silence = static_cast<std::uint64_t>(options_.election_timeout.count());
  RaftEngineMessage out = head_of(raft_message_vote, message);
  out.index = vote.last.value;
  out.index_term = vote.last_term.value;
  out.is_trial = vote.is_trial;
  out.from_listener = listens;
  out.disrupts_leader = vote.disrupts_leader || (listens && now_ms_ - leader_heard_ms_ >= silence);
  feed(out, {}, update);
}

void RaftReplicator::take(const port::PeerMessage& message, const port::VoteResult& result,
                          RaftUpdate& update) {
  if (state() != raft_state_candidate) return;
  // A trial vote is given for the term that would begin.
  if (result.is_trial && result.granted && message.term.value != term().value + 1) return;
  RaftEngineMessage out = head_of(raft_message_vote_result, message);
  out.granted = result.granted;
  out.is_trial = result.is_trial;
  feed(out, {}, update);
}

void RaftReplicator::take(const port::PeerMessage& message, const port::TakeOver& take_over,
                          RaftUpdate& update) {
  RaftEngineMessage out = head_of(raft_message_take_over, message);
  out.index = take_over.last.value;
  out.index_term = take_over.last_term.value;
  feed(out, {}, update);
}

}  // namespace peerq::replication
