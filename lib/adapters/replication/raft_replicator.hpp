#pragma once
// Consensus for one shard: libraft, and the rules without which it is not safe
// (docs/contributing/replication.md). Events go in and updates come out; there is no I/O, thread or clock.
//
// Invariants:
// - No message leaves before the term and vote that it depends on are durable (R5).
// - An entry is reported to libraft as stored only when it is durable and no pending write truncates it (R1).
// - The commit index given to the caller is durable on this peer, and never falls (R8).

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "adapters/replication/followers.hpp"
#include "adapters/replication/membership_planner.hpp"

namespace peerq::replication {

/// Delays a leadership transfer until its target has the whole log (R23). libraft would send TimeoutNow at
/// once, and a target that lacks entries would decline. The leader accepts no entries meanwhile.
class LeadershipTransfer {
 public:
  LeadershipTransfer(PeerId self, const Libraft& raft, const RaftLog& log,
                     const Followers& followers) noexcept
      : self_(self), raft_(raft), log_(log), followers_(followers) {}

  /// Whether the leader is waiting for a target to catch up, or for it to campaign.
  bool in_progress() const noexcept {
    return raft_.is_leader() && ((target_ && !raft_.timed_out(begun_ms_)) || raft_.is_transferring());
  }

  /// **Errors** invalid_argument: `target` is not another voter, or it is 0 and there is none.
  Result<void> check(PeerId target) const {
    const auto members = log_.members();
    const auto eligible = [&](const Server& member) { return is_eligible(member, target); };
    if (std::any_of(members.begin(), members.end(), eligible)) return {};
    const std::string why = target == PeerId(0)
                                ? "there is no other voter"
                                : "peer " + std::to_string(target.value) + " is not another voter";
    return Error(errc::invalid_argument, "cannot transfer leadership: " + why);
  }

  /// Waits for `target` for at most an election timeout.
  void begin(PeerId target) noexcept {
    target_ = target;
    begun_ms_ = raft_.now_ms();
  }

  /// Ends the wait and returns the peer to transfer to, once that is reachable and has the whole log.
  std::optional<PeerId> poll() {
    if (!target_ || raft_.has_stopped()) return std::nullopt;
    if (!raft_.is_leader() || raft_.timed_out(begun_ms_)) {
      target_.reset();
      return std::nullopt;
    }
    for (const Server& member : log_.members()) {
      if (!is_eligible(member, *target_) || raft_.match(member.id) != log_.last() ||
          !followers_.is_reachable(member.id))
        continue;
      target_.reset();
      return member.id;
    }
    return std::nullopt;
  }

 private:
  bool is_eligible(const Server& member, PeerId target) const noexcept {
    return is_voter(member) && member.id != self_ && (target == PeerId(0) || member.id == target);
  }

  PeerId self_;
  const Libraft& raft_;
  const RaftLog& log_;
  const Followers& followers_;
  /// The peer that the leader waits for, and since when. 0 means whichever voter is ready first.
  std::optional<PeerId> target_;
  std::uint64_t begun_ms_ = 0;
};

using port::MemberStep;
using port::RecordsWanted;

/// Passes each event to libraft and hands the result to its parts. A part refers only to those declared
/// before it, and only this class gives libraft events.
///
/// **Thread** one at a time.
class RaftReplicator final : public port::Consensus {
 public:
  /// Continues from what the log holds, and blocks on reading it. **Errors** those of the log; corrupt if
  /// Raft cannot have written it.
  static Result<std::unique_ptr<RaftReplicator>> open(port::Log& log, const RaftOptions& options,
                                                      SteadyTime now, RaftUpdate& update);
  /// For a log in which `open` met an unreadable record (R35). The replica knows the peer's term, vote and
  /// last entry, must not take part in its group, and exists for `rebuild_from`. Null if the corruption is of
  /// another kind, or if this peer is the only voter.
  static std::unique_ptr<RaftReplicator> open_damaged(port::Log& log, const RaftOptions& options,
                                                      SteadyTime now);
  RaftReplicator(const RaftReplicator&) = delete;
  RaftReplicator& operator=(const RaftReplicator&) = delete;

  bool takes_entries() const noexcept override {
    return leading() && !transfer_.in_progress() && !raft_.has_stopped();
  }
  void slow_down(SteadyTime now, unsigned factor) override { raft_.slow_down(now, factor); }
  bool leading() const noexcept override { return raft_.is_leader(); }
  Term term() const noexcept override { return raft_.term(); }
  PeerId leader() const noexcept override { return raft_.leader(); }
  LogIndex last() const noexcept override { return log_.last(); }
  const Error& stopped() const noexcept override { return raft_.stopped(); }

  Result<LogIndex> propose(SteadyTime now, port::EntryType type, SharedBytes body,
                           RaftUpdate& update) override;
  void persisted(SteadyTime now, RaftUpdate& update) override;
  Result<void> receive(SteadyTime now, port::PeerMessage&& message, RaftUpdate& update) override;
  void provide(SteadyTime now, const RecordsWanted& wanted, std::vector<port::LogRecord>&& records,
               RaftUpdate& update) override;

  SteadyTime wake_at() const noexcept override;
  void wake(SteadyTime now, RaftUpdate& update) override;
  void send_heartbeats(SteadyTime now, RaftUpdate& update) override;

  void drop_cache(LogIndex index) override;
  /// Keeps the cached entries, for followers that are slightly behind.
  void trim(SteadyTime now, const port::SnapshotMeta& checkpoint, RaftUpdate& update) override;
  /// Forgets the entries up to `index`, even if a follower still needs them.
  void trim(SteadyTime now, LogIndex index, RaftUpdate& update);
  port::SnapshotMeta describe(LogIndex index) const override { return log_.describe(index); }
  void install(SteadyTime now, PeerId leader, Term term, const port::SnapshotMeta& snapshot,
               RaftUpdate& update) override;
  void rebuild_from(const port::SnapshotMeta& snapshot, RaftUpdate& update) override;

  std::vector<Server> members() const override { return log_.members(); }
  port::Membership settled_members() const override;
  LogIndex match(PeerId peer) const noexcept override { return raft_.match(peer); }
  std::uint64_t bytes_behind(LogIndex index) const noexcept override { return log_.sizes().behind(index); }
  Result<MemberStep> reconcile_members(SteadyTime now, const std::vector<Server>& wanted,
                                       RaftUpdate& update) override;
  Result<void> transfer(SteadyTime now, PeerId peer, RaftUpdate& update) override;

 private:
  RaftReplicator(const RaftOptions& options, const port::ShardLogState& found)
      : options_(options), raft_(options), log_(found) {}
  Result<void> start(port::Log& log, const port::ShardLogState& found, SteadyTime now, RaftUpdate& update);

  void process(const Libraft::Step& step, RaftUpdate& update, std::span<const port::LogRecord> offered = {});
  void send(const RaftEngineMessage& message, RaftUpdate& update);
  void report_stored(RaftUpdate& update);
  void confirm_configurations(LogIndex up_to, RaftUpdate& update);
  void publish_commit(RaftUpdate& update);
  void poll_transfer(RaftUpdate& update);

  // Incoming messages. `head` has the sender and the term, and is completed for libraft.
  void handle(RaftEngineMessage& head, port::AppendEntries& append, RaftUpdate& update);
  void handle(RaftEngineMessage& head, const port::AppendResult& result, RaftUpdate& update);
  void handle(RaftEngineMessage& head, const port::RequestVote& vote, RaftUpdate& update);
  void handle(RaftEngineMessage& head, const port::VoteResult& result, RaftUpdate& update);
  void handle(RaftEngineMessage& head, const port::TimeoutNow& timeout_now, RaftUpdate& update);
  void deliver_entries(RaftEngineMessage message, std::span<const port::LogRecord> part, RaftUpdate& update);

  RaftOptions options_;
  Libraft raft_;
  RaftLog log_;
  PendingWrites writes_{options_, raft_, log_};
  Followers followers_{options_, raft_, log_, writes_};
  MembershipPlanner planner_{options_.self, raft_, log_, followers_};
  LeadershipTransfer transfer_{options_.self, raft_, log_, followers_};
  /// The snapshot that is being installed, until the write that names it is durable.
  std::optional<port::SnapshotMeta> installing_;
  /// The commit index last given to the caller, which may apply the entries up to it.
  LogIndex published_commit_;
  /// No entry up to this one is kept for followers; see `drop_cache`.
  LogIndex dropped_;
  /// When this peer last received an AppendEntries from a current leader.
  std::uint64_t leader_contact_ms_ = 0;
};

}  // namespace peerq::replication
