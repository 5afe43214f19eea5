// Messages to other peers. The engine decides on votes and acknowledgements, which wait here until the term
// and vote are durable. Entries and heartbeats are sent according to `FollowerProgress` instead: the engine
// would send all unacknowledged entries again whenever a follower has not answered within one heartbeat
// interval.

#include <algorithm>
#include <utility>

#include "peerq/base/plant.hpp"
#include "replication/raft_replicator.hpp"

namespace peerq::replication {

namespace {

/// How many full messages may be in flight to one follower.
constexpr std::uint64_t window_messages = 8;

}  // namespace

void RaftReplicator::send(const RaftEngineMessage& message, RaftUpdate& update) {
  port::PeerMessage out{PeerId(message.peer), Term(message.term), {}};
  const LogIndex index(message.index);
  const Term index_term(message.index_term);
  switch (message.type) {
    case raft_message_append:
      // The first one of a term introduces the follower.
      followers_.try_emplace(out.peer, Follower{FollowerProgress(index)});
      return;
    case raft_message_append_result: out.body = port::AppendResult{index, LogIndex(message.rejected)}; break;
    case raft_message_vote:
      out.body = port::RequestVote{index, index_term, message.is_trial, message.disrupts_leader};
      break;
    case raft_message_vote_result:
      out.body = port::VoteResult{message.granted, message.is_trial};
      // Who asks in an older term has to learn ours, or it goes on asking in vain.
      if (message.is_trial && !message.granted && !PEERQ_PLANTED(raft_denied_trial_in_old_term))
        out.term = std::max(out.term, term());
      break;
    case raft_message_take_over: out.body = port::TakeOver{index, index_term}; break;
    default: return;  // `take` reports a follower that needs a snapshot
  }
  hold(std::move(out), update);
}

void RaftReplicator::hold(port::PeerMessage&& message, RaftUpdate& update) {
  held_.push_back({PEERQ_PLANTED(raft_vote_before_durable) ? 0 : gate_, std::move(message)});
  release(update);
}

void RaftReplicator::release(RaftUpdate& update) {
  for (; !held_.empty() && held_.front().gate <= writes_done_; held_.pop_front())
    update.messages.push_back(std::move(held_.front().message));
}

/// Sends every follower the entries that it has capacity for, and the heartbeats that are due.
void RaftReplicator::replicate(RaftUpdate& update) {
  // The engine knows no followers unless it leads, and forgets one as soon as its removal is proposed.
  std::erase_if(followers_, [this](const auto& follower) {
    std::uint64_t index = 0;
    return !raft_engine_match(engine_.get(), follower.first.value, &index);
  });
  if (gate_ > writes_done_ || has_stopped()) return;
  for (auto& [peer, follower] : followers_) {
    if (follower.needs_heartbeat || !PEERQ_PLANTED(raft_write_waits_for_beat))
      send_entries(peer, follower, update);
    if (follower.needs_heartbeat) {
      // A follower that needs a snapshot rejects this until it has installed one.
      const LogIndex sent = follower.progress.sent();
      send_append(peer, follower, log_continues(sent) ? sent : checkpoint_, {}, update);
      if (PEERQ_PLANTED(log_tail_resent) && !log_continues(sent) && !cache_.empty()) {
        const LogIndex previous(cache_.front().index.value - 1);
        const port::AppendEntries tail{
            previous, terms_.at(previous), committed_, {cache_.begin(), cache_.end()}};
        update.messages.push_back({peer, term(), tail});
      }
    }
    if (options_.announces_commits) announce_commit(peer, follower, update);
  }
}

/// Whether the log still holds everything after this entry, and knows the entry's term.
bool RaftReplicator::log_continues(LogIndex index) const noexcept {
  return index == LogIndex(0) ? terms_.first() == LogIndex(1) : terms_.at(index) != Term(0);
}

/// A learner gets no uncommitted entry before the term has committed one. Otherwise it could be left as the
/// only peer with the newest term in its log: it never campaigns, and would deny its vote to everyone else.
LogIndex RaftReplicator::last_for(PeerId peer) const {
  if (terms_.at(committed_) == term()) return last();
  const auto servers = members();
  const bool is_learner = std::any_of(servers.begin(), servers.end(), [&](const port::Server& server) {
    return server.id == peer && server.role != port::ServerRole::voter;
  });
  return is_learner ? committed_ : last();
}

/// The last entry that the next message to this follower may carry; `sent()` if it may carry none.
LogIndex RaftReplicator::send_limit(PeerId peer, const Follower& follower) const {
  const LogIndex sent = follower.progress.sent();
  if (sent >= last() || !log_continues(sent)) return sent;
  const auto capacity = follower.progress.capacity(sizes_, window_messages * options_.message_bytes_max);
  return std::clamp(last_for(peer), sent, LogIndex(sent.value + capacity));
}

/// Entries that are no longer cached are read from the log first, and sent by `provide`.
void RaftReplicator::send_entries(PeerId peer, Follower& follower, RaftUpdate& update) {
  while (!follower.is_reading) {
    const LogIndex previous = follower.progress.sent();
    const LogIndex limit = send_limit(peer, follower);
    if (limit == previous) return;
    const LogIndex cached = cache_.empty() ? next(last()) : cache_.front().index;
    if (next(previous) < cached) {
      update.wanted.push_back({peer, term(), next(previous), std::min(limit, LogIndex(cached.value - 1))});
      follower.is_reading = true;
      return;
    }
    std::vector<port::LogRecord> records;
    std::size_t bytes = 0;
    for (LogIndex index = next(previous); index <= limit; index = next(index)) {
      const port::LogRecord& record = cache_[index.value - cached.value];
      bytes += record.body.size();
      if (!records.empty() && bytes > options_.message_bytes_max) break;
      records.push_back(record);
    }
    send_append(peer, follower, previous, std::move(records), update);
  }
}

void RaftReplicator::send_append(PeerId peer, Follower& follower, LogIndex previous,
                                 std::vector<port::LogRecord>&& records, RaftUpdate& update) {
  if (!records.empty()) follower.progress.on_sent(records.back().index);
  follower.needs_heartbeat = false;
  update.messages.push_back(
      {peer, term(), port::AppendEntries{previous, terms_.at(previous), committed_, std::move(records)}});
}

/// Once for each entry that is committed and that the follower is known to have.
void RaftReplicator::announce_commit(PeerId peer, Follower& follower, RaftUpdate& update) {
  const LogIndex known = std::min(match(peer), committed_);
  if (known <= follower.announced || terms_.at(known) == Term(0)) return;
  follower.announced = known;
  update.messages.push_back({peer, term(), port::AppendEntries{known, terms_.at(known), known, {}}});
}

/// During the read the follower may have answered and the log may have been trimmed, so only the records that
/// still fit are sent.
void RaftReplicator::provide(SteadyTime now, const RecordsWanted& wanted,
                             std::vector<port::LogRecord>&& records, RaftUpdate& update) {
  at(now);
  const auto found = followers_.find(wanted.peer);
  if (has_stopped() || wanted.term != term() || found == followers_.end()) return;
  Follower& follower = found->second;
  follower.is_reading = false;
  if (records.empty() || records.front().index != wanted.first) return;  // the next heartbeat tries again
  const LogIndex previous = follower.progress.sent();
  const LogIndex limit = send_limit(wanted.peer, follower);
  std::erase_if(records,
                [&](const auto& record) { return record.index <= previous || record.index > limit; });
  if (!records.empty() && records.front().index == next(previous))
    send_append(wanted.peer, follower, previous, std::move(records), update);
  replicate(update);
}

}  // namespace peerq::replication
