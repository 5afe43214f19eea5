// What goes to other peers: one line for each, in order. It stops for a write that has to be durable first,
// and for records that have to be read from the log.

#include <algorithm>
#include <utility>

#include "peerq/base/plant.hpp"
#include "replication/raft_replicator.hpp"

namespace peerq::replication {

void RaftReplicator::send(const RaftEngineMessage& message, RaftUpdate& update) {
  Held held;
  held.message.peer = PeerId(message.peer);
  held.message.term = Term(message.term);
  const LogIndex index(message.index);
  const Term index_term(message.index_term);
  switch (message.type) {
    case raft_message_append:
      held.message.body = port::AppendEntries{index, index_term, LogIndex(message.commit), {}};
      held.missing = message.entry_count;
      // To a peer that lacks the first entry alone of what the log has forgotten the engine says nothing
      // more.
      if (index == LogIndex(0) && held.missing == 0) update.behind.push_back(held.message.peer);
      break;
    case raft_message_append_result:
      held.message.body = port::AppendResult{index, LogIndex(message.rejected)};
      break;
    case raft_message_vote:
      held.message.body = port::RequestVote{index, index_term, message.is_trial, message.disrupts_leader};
      break;
    case raft_message_vote_result:
      held.message.body = port::VoteResult{message.granted, message.is_trial};
      // Who asks in an older term has to learn ours, or it goes on asking in vain.
      if (message.is_trial && !message.granted && !PEERQ_PLANTED(raft_denied_trial_in_old_term))
        held.message.term = std::max(held.message.term, term());
      break;
    case raft_message_take_over: held.message.body = port::TakeOver{index, index_term}; break;
    default:
      // The engine's message for a peer that needs the state carries nothing that the peer could use.
      update.behind.push_back(held.message.peer);
      return;
  }
  hold(std::move(held), update);
}

void RaftReplicator::hold(Held&& held, RaftUpdate& update) {
  held.gate = PEERQ_PLANTED(raft_vote_before_durable) ? 0 : gate_;
  Outgoing& outgoing = outgoing_[held.message.peer];
  if (!join(outgoing, held, update)) return;
  outgoing.held.push_back(std::move(held));
  release(outgoing, update);
}

/// Whether a message has to wait in line too. The engine says the same again and again to a peer that does
/// not answer, and begins anew elsewhere when it learns what the peer has: then its newest word counts.
bool RaftReplicator::join(Outgoing& outgoing, Held& held, RaftUpdate& update) {
  const auto* append = std::get_if<port::AppendEntries>(&held.message.body);
  if (append == nullptr) return true;
  auto& line = outgoing.held;
  const auto* newest = line.empty() ? nullptr : std::get_if<port::AppendEntries>(&line.back().message.body);
  const std::size_t missing = newest == nullptr ? 0 : line.back().missing;
  const bool goes_on = newest != nullptr && append->previous.value == newest->previous.value + missing;
  if (missing > 0 && goes_on && held.missing > 0) return true;
  if (missing > 0 && (held.missing == 0 || append->previous == outgoing.begun_at)) {
    show_life(held.message, update);
    return false;
  }
  while (!line.empty() && std::holds_alternative<port::AppendEntries>(line.back().message.body))
    line.pop_back();
  if (held.missing > 0 && append->previous == outgoing.begun_at) return skip_sent(outgoing, held);
  outgoing.begun_at = append->previous;
  outgoing.sent = append->previous;
  return true;
}

/// Until an answer can have come, which takes as long as a beat at most, only what has not gone out yet is
/// new. False when nothing is.
bool RaftReplicator::skip_sent(const Outgoing& outgoing, Held& held) const {
  const auto answer_ms =
      std::min<std::uint64_t>(static_cast<std::uint64_t>(options_.election_timeout.count()) / 6, 500);
  auto& append = std::get<port::AppendEntries>(held.message.body);
  if (outgoing.sent <= append.previous || now_ms_ - outgoing.sent_ms >= answer_ms) return true;
  const std::uint64_t skipped = outgoing.sent.value - append.previous.value;
  if (skipped >= held.missing || terms_.at(outgoing.sent) == Term(0)) return false;
  append.previous = outgoing.sent;
  append.previous_term = terms_.at(outgoing.sent);
  held.missing -= skipped;
  return true;
}

/// To a peer that has to wait for its records: something that it can always agree to.
void RaftReplicator::show_life(const port::PeerMessage& message, RaftUpdate& update) {
  std::uint64_t match = 0;
  if (gate_ > writes_done_ || !raft_engine_match(engine_.get(), message.peer.value, &match)) return;
  const LogIndex known(match);
  if (known > LogIndex(0) && terms_.at(known) == Term(0)) return;
  update.messages.push_back(
      {message.peer, message.term, port::AppendEntries{known, terms_.at(known), LogIndex(0), {}}});
}

/// To each peer once, when it is known to have the entry.
void RaftReplicator::announce_commit(RaftUpdate& update) {
  if (!leading() || gate_ > writes_done_) return;
  for (auto& [peer, outgoing] : outgoing_) {
    const LogIndex known = std::min(match(peer), committed_);
    if (known <= outgoing.announced || terms_.at(known) == Term(0)) continue;
    outgoing.announced = known;
    update.messages.push_back({peer, term(), port::AppendEntries{known, terms_.at(known), known, {}}});
  }
}

void RaftReplicator::release(RaftUpdate& update) {
  for (auto& [peer, outgoing] : outgoing_) release(outgoing, update);
}

void RaftReplicator::release(Outgoing& outgoing, RaftUpdate& update) {
  while (!outgoing.held.empty() && !outgoing.is_reading) {
    Held& first = outgoing.held.front();
    if (is_outdated(first)) {
      outgoing.held.pop_front();
      continue;
    }
    if (first.gate > writes_done_) return;
    if (first.missing > 0) {
      if (waits_for_voters(first) || !fill(outgoing, update)) return;
      continue;
    }
    update.messages.push_back(std::move(first.message));
    outgoing.held.pop_front();
  }
}

/// The log of who leads no more may have other entries in these places soon.
bool RaftReplicator::is_outdated(const Held& held) const {
  return std::holds_alternative<port::AppendEntries>(held.message.body) &&
         (!leading() || held.message.term != term());
}

/// Who only listens gets nothing open before the term has committed something. Else it alone may be left with
/// the newest term in its log: it never stands, and denies its vote to one whose log says that it has one.
bool RaftReplicator::waits_for_voters(const Held& held) const {
  const LogIndex previous = std::get<port::AppendEntries>(held.message.body).previous;
  if (terms_.at(committed_) == term() || previous.value + held.missing <= committed_.value) return false;
  const auto servers = members();
  return std::any_of(servers.begin(), servers.end(), [&](const port::Server& server) {
    return server.id == held.message.peer && server.role != port::ServerRole::voter;
  });
}

/// Sends the records that the first message lacks, as far as one message can; false when they have to be
/// read.
bool RaftReplicator::fill(Outgoing& outgoing, RaftUpdate& update) {
  const Held& first = outgoing.held.front();
  const LogIndex from = next(std::get<port::AppendEntries>(first.message.body).previous);
  if (cache_.empty() || from < cache_.front().index) {
    const LogIndex last(from.value + first.missing - 1);
    const LogIndex cached = cache_.empty() ? next(terms_.last()) : cache_.front().index;
    update.wanted.push_back(
        {first.message.peer, first.message.term, from, std::min(last, LogIndex(cached.value - 1))});
    outgoing.is_reading = true;
    return false;
  }
  std::vector<port::LogRecord> records;
  std::size_t bytes = 0;
  for (auto record = cache_.begin() + static_cast<std::ptrdiff_t>(from.value - cache_.front().index.value);
       record != cache_.end() && records.size() < first.missing; ++record) {
    bytes += record->body.size();
    if (!records.empty() && bytes > options_.message_bytes_max) break;
    records.push_back(*record);
  }
  return hand_out(outgoing, records, update);
}

/// The first message leaves with these records; what it still lacks becomes the next one.
bool RaftReplicator::hand_out(Outgoing& outgoing, std::span<const port::LogRecord> records,
                              RaftUpdate& update) {
  Held& first = outgoing.held.front();
  auto& append = std::get<port::AppendEntries>(first.message.body);
  PEERQ_ASSERT(!records.empty() && records.size() <= first.missing &&
               records.front().index == next(append.previous));
  port::PeerMessage part = first.message;
  std::get<port::AppendEntries>(part.body).records.assign(records.begin(), records.end());
  update.messages.push_back(std::move(part));
  first.missing -= records.size();
  append.previous = records.back().index;
  append.previous_term = records.back().term;
  outgoing.sent = records.back().index;
  outgoing.sent_ms = now_ms_;
  if (first.missing == 0) outgoing.held.pop_front();
  return true;
}

void RaftReplicator::provide(SteadyTime now, const RecordsWanted& wanted,
                             std::vector<port::LogRecord>&& records, RaftUpdate& update) {
  at(now);
  Outgoing& outgoing = outgoing_[wanted.peer];
  outgoing.is_reading = false;
  if (stopped_.code != errc::ok) return;
  const Held* first = outgoing.held.empty() ? nullptr : &outgoing.held.front();
  const bool is_wanted = first != nullptr && first->missing > 0 && first->message.term == wanted.term &&
                         next(std::get<port::AppendEntries>(first->message.body).previous) == wanted.first;
  if (is_wanted && !is_outdated(*first)) {
    if (records.empty() || records.front().index != wanted.first) {
      outgoing.held.pop_front();  // trimmed meanwhile; a message that is lost is sent again
    } else {
      hand_out(outgoing, records, update);
    }
  }
  release(outgoing, update);
}

}  // namespace peerq::replication
