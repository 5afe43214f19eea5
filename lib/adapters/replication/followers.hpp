#pragma once
// The leader's side of log replication: sends entries and heartbeats to followers and learners according to
// their `FollowerProgress`. libraft's own AppendEntries are not sent, because it would repeat all
// unacknowledged entries whenever a follower has not answered within one heartbeat interval (R17).
//
// Learners get a term's entries only after it has committed one (R21), which costs them a round trip per
// election. Suppose A, B and C vote, and only A has learner D's promotion. B is elected, reaches only D, and
// dies. Now A needs D's vote and C needs A's, both are denied, and D never campaigns.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "adapters/replication/log_sizes.hpp"
#include "adapters/replication/pending_writes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::replication {

/// What a leader has sent to one follower, and how much more it may send (docs/contributing/replication.md,
/// flow control).
///
/// No entry is sent again because time has passed: on a slow link the first copy would still be on its way.
/// A heartbeat names the last entry that was sent and travels behind it, so the follower rejects the
/// heartbeat only if something was lost.
///
/// A follower is in one of three states. While it is *replicating*, it gets entries until the window is full.
/// After a rejection, the leader *probes* with empty messages for the last matching entry. If that is
/// trimmed, the follower gets only heartbeats until it has installed a snapshot.
class FollowerProgress {
 public:
  static constexpr std::uint64_t entries_in_flight_max = 1024;
  /// So many entries may be in flight whatever their size: one travels while the other is being written.
  static constexpr std::uint64_t entries_in_flight_min = 2;
  static constexpr unsigned paused_heartbeats_max = 10;

  /// Assumes that the follower's log matches up to `index`, until the follower says otherwise.
  explicit FollowerProgress(LogIndex index) noexcept : base_(index), sent_(index) {}

  /// The entry that the next message follows.
  LogIndex sent() const noexcept { return sent_; }

  /// How many entries the next message may carry. 0 while `window_bytes` or more are unacknowledged.
  std::uint64_t capacity(const LogSizes& sizes, std::uint64_t window_bytes) const noexcept {
    if (is_probing_ || paused_heartbeats_ > 0) return 0;
    const std::uint64_t entries = sent_.value - base_.value;
    if (entries > 0 && losses_ > 1) return 0;
    if (sizes.behind(base_) - sizes.behind(sent_) >= window_bytes)
      return entries < entries_in_flight_min ? 1 : 0;
    return entries_in_flight_max - std::min(entries, entries_in_flight_max);
  }

  void on_sent(LogIndex last) noexcept { sent_ = last; }

  void on_heartbeat() noexcept {
    if (paused_heartbeats_ > 0) --paused_heartbeats_;
  }

  /// The follower has stored everything up to `last`.
  void on_acknowledged(LogIndex last) noexcept {
    if (last < match_) return;
    if (last > match_) losses_ = paused_heartbeats_ = 0;
    match_ = last;
    if (last >= sent_) is_probing_ = false;
    base_ = std::max(base_, last);
    sent_ = std::max(sent_, last);
  }

  /// The follower lacks entry `rejected`, and its log may match up to `hint`. Returns whether that is news,
  /// in which case a probe is due. Everything that was in flight behind a lost message is rejected too.
  bool on_rejected(LogIndex rejected, LogIndex hint) noexcept {
    if (is_probing_ ? rejected != sent_ : rejected > sent_) return false;
    // A follower that keeps dropping entries, because its disk is behind, gets fewer of them, and less often.
    if (!is_probing_) paused_heartbeats_ = std::min(losses_++, paused_heartbeats_max);
    is_probing_ = true;
    base_ = sent_ = PEERQ_PLANTED(raft_late_rejection_accepted) ? hint : std::max(hint, match_);
    return true;
  }

 private:
  /// The last entry that the follower has acknowledged.
  LogIndex match_;
  /// The entries in (`base_`, `sent_`] are in flight.
  LogIndex base_;
  LogIndex sent_;
  /// After a rejection, only empty messages are sent until the follower confirms that it has `sent_`.
  bool is_probing_ = false;
  /// How often entries were lost since `match_` last rose.
  unsigned losses_ = 0;
  unsigned paused_heartbeats_ = 0;
};

class Followers {
 public:
  Followers(const RaftOptions& options, const Libraft& raft, const RaftLog& log,
            const PendingWrites& writes) noexcept
      : options_(options), raft_(raft), log_(log), writes_(writes) {}

  /// Starts to replicate to `peer` after entry `previous`, unless it is a follower already.
  void add(PeerId peer, LogIndex previous) {
    followers_.try_emplace(peer, Follower{FollowerProgress(previous)});
  }

  /// Makes a heartbeat due for every follower. `replicate` sends them.
  void schedule_heartbeats() noexcept {
    for (auto& [peer, follower] : followers_) {
      follower.needs_heartbeat = true;
      follower.progress.on_heartbeat();
    }
  }

  /// Sends every follower the entries that it has capacity for, and the heartbeats that are due.
  void replicate(RaftUpdate& update) {
    // libraft knows no followers unless it leads, and forgets one as soon as its removal is proposed.
    std::erase_if(followers_, [this](const auto& follower) { return !raft_.find_match(follower.first); });
    if (!writes_.is_hard_state_durable() || raft_.has_stopped()) return;
    for (auto& [peer, follower] : followers_) {
      if (follower.needs_heartbeat || !PEERQ_PLANTED(raft_write_waits_for_beat))
        send_entries(peer, follower, update);
      if (follower.needs_heartbeat) send_heartbeat(peer, follower, update);
      if (options_.announces_commits) announce_commit(peer, follower, update);
    }
  }

  /// Handles an acknowledgement or rejection of the current term, and reports a follower that needs a
  /// snapshot.
  void on_result(PeerId peer, const port::AppendResult& result, RaftUpdate& update) {
    const auto found = followers_.find(peer);
    if (found == followers_.end()) return;
    Follower& follower = found->second;
    if (result.rejected == LogIndex(0))
      return follower.progress.on_acknowledged(std::min(result.last, log_.last()));
    if (follower.progress.on_rejected(result.rejected, result.last)) follower.needs_heartbeat = true;
    if (!log_.continues_after(follower.progress.sent())) update.behind.push_back(peer);
  }

  /// Sends records that were read from the log. Meanwhile the follower may have answered and the log may have
  /// been trimmed, so only those that still fit are sent.
  void on_read(const port::RecordsWanted& wanted, std::vector<port::LogRecord>&& records,
               RaftUpdate& update) {
    const auto found = followers_.find(wanted.peer);
    if (raft_.has_stopped() || wanted.term != raft_.term() || found == followers_.end()) return;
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

  /// `peer` has answered an AppendEntries, of whatever term.
  void on_contact(PeerId peer) { answered_ms_[peer] = raft_.now_ms(); }
  void forget_contact(PeerId peer) { answered_ms_.erase(peer); }

  /// Whether `peer` has answered within the last election timeout.
  bool is_reachable(PeerId peer) const {
    const auto found = answered_ms_.find(peer);
    return found != answered_ms_.end() && !raft_.timed_out(found->second);
  }

 private:
  /// How many full messages may be in flight to one follower.
  static constexpr std::uint64_t window_messages = 8;

  struct Follower {
    FollowerProgress progress;
    /// The highest commit index that `announce_commit` has sent to it.
    LogIndex announced = {};
    /// Any AppendEntries serves as the heartbeat.
    bool needs_heartbeat = true;
    /// Its next entries are being read from the log.
    bool is_reading = false;
  };

  /// A learner gets no uncommitted entry before the term has committed one. Otherwise it could be left as the
  /// only peer with the newest term in its log: it never campaigns, and would deny its vote to everyone else.
  LogIndex last_for(PeerId peer) const {
    if (log_.term_at(log_.committed()) == raft_.term()) return log_.last();
    const auto servers = log_.members();
    const Server* const server = find_server(servers, peer);
    return server != nullptr && !is_voter(*server) ? log_.committed() : log_.last();
  }

  /// The last entry that the next message to this follower may carry; `sent()` if it may carry none.
  LogIndex send_limit(PeerId peer, const Follower& follower) const {
    const LogIndex sent = follower.progress.sent();
    if (sent >= log_.last() || !log_.continues_after(sent)) return sent;
    const auto capacity =
        follower.progress.capacity(log_.sizes(), window_messages * options_.message_bytes_max);
    return std::clamp(last_for(peer), sent, LogIndex(sent.value + capacity));
  }

  /// Entries that are no longer cached are read from the log first, and sent by `on_read`.
  void send_entries(PeerId peer, Follower& follower, RaftUpdate& update) {
    while (!follower.is_reading) {
      const LogIndex previous = follower.progress.sent();
      const LogIndex limit = send_limit(peer, follower);
      if (limit == previous) return;
      const LogIndex cached = log_.first_cached();
      if (next(previous) < cached) {
        update.wanted.push_back(
            {peer, raft_.term(), next(previous), std::min(limit, LogIndex(cached.value - 1))});
        follower.is_reading = true;
        return;
      }
      std::vector<port::LogRecord> records;
      std::size_t bytes = 0;
      for (LogIndex index = next(previous); index <= limit; index = next(index)) {
        const port::LogRecord& record = log_.cache()[index.value - cached.value];
        bytes += record.body.size();
        if (!records.empty() && bytes > options_.message_bytes_max) break;
        records.push_back(record);
      }
      send_append(peer, follower, previous, std::move(records), update);
    }
  }

  /// A follower that needs a snapshot rejects its heartbeats until it has installed one.
  void send_heartbeat(PeerId peer, Follower& follower, RaftUpdate& update) {
    const LogIndex sent = follower.progress.sent();
    const bool needs_snapshot = !log_.continues_after(sent);
    send_append(peer, follower, needs_snapshot ? log_.checkpoint() : sent, {}, update);
    if (PEERQ_PLANTED(log_tail_resent) && needs_snapshot && !log_.cache().empty()) {
      send(peer, LogIndex(log_.first_cached().value - 1), log_.committed(),
           {log_.cache().begin(), log_.cache().end()}, update);
    }
  }

  /// Sends the commit index each time it rises, as far as the follower is known to have the entries.
  void announce_commit(PeerId peer, Follower& follower, RaftUpdate& update) {
    const LogIndex known = std::min(raft_.match(peer), log_.committed());
    if (known <= follower.announced || log_.term_at(known) == Term(0)) return;
    follower.announced = known;
    send(peer, known, known, {}, update);
  }

  /// Sends the next AppendEntries of the follower's stream, and records that in its progress.
  void send_append(PeerId peer, Follower& follower, LogIndex previous, std::vector<port::LogRecord>&& records,
                   RaftUpdate& update) {
    if (!records.empty()) follower.progress.on_sent(records.back().index);
    follower.needs_heartbeat = false;
    send(peer, previous, log_.committed(), std::move(records), update);
  }

  void send(PeerId peer, LogIndex previous, LogIndex committed, std::vector<port::LogRecord>&& records,
            RaftUpdate& update) const {
    update.messages.push_back(
        {peer, raft_.term(),
         port::AppendEntries{previous, log_.term_at(previous), committed, std::move(records)}});
  }

  const RaftOptions& options_;
  const Libraft& raft_;
  const RaftLog& log_;
  const PendingWrites& writes_;
  /// Empty unless this peer is the leader.
  std::map<PeerId, Follower> followers_;
  /// When each peer last answered an AppendEntries. Kept across terms.
  std::map<PeerId, std::uint64_t> answered_ms_;
};

}  // namespace peerq::replication
