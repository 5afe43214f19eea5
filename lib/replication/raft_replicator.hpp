#pragma once
// Consensus of one shard among several peers: libraft's engine, and the rules without which it is not safe
// (docs/internals/replication.md). Event in, update out: no I/O, no threads, no clock inside.
//
// Invariants: no message leaves before the term and vote that it speaks of are durable; the engine hears of
// an entry as stored only when it is durable and no write under way will cut it; what is `committed` is
// durable here, and never falls.
//
// Where what is: raft_replicator.cpp events and writes; raft_receive.cpp messages that come in;
// raft_send.cpp those that go out; raft_members.cpp who belongs to the group; raft_state.cpp how the log gets
// shorter, and how a peer that is far behind gets on.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/consensus.hpp"
#include "peerq/port/log.hpp"
#include "replication/follower_progress.hpp"
#include "replication/log_sizes.hpp"
#include "replication/log_terms.hpp"
#include "replication/raft_engine.h"
#include "replication/raft_factory.hpp"

namespace peerq::replication {

using port::MemberStep;
using port::RecordsWanted;
using RaftUpdate = port::ReplicatorUpdate;

/// **Thread** one at a time.
class RaftReplicator final : public port::Consensus {
 public:
  /// Goes on from what the log holds. Blocks on reading it. **Errors** those of the log; corrupt when it is
  /// none that Raft can have written.
  static Result<std::unique_ptr<RaftReplicator>> open(port::Log& log, const RaftOptions& options,
                                                      SteadyTime now, RaftUpdate& update);
  /// When `open` met a record that cannot be read: this one knows what the peer has promised, must take no
  /// part, and is there for `begin_anew`. Null: the damage is another, or no other peer could help.
  static std::unique_ptr<RaftReplicator> open_damaged(port::Log& log, const RaftOptions& options,
                                                      SteadyTime now);

  bool takes_entries() const noexcept override { return leading() && !gives_way() && !has_stopped(); }
  bool leading() const noexcept override { return state() == raft_state_leader; }
  Term term() const noexcept override { return Term(raft_engine_term(engine_.get())); }
  PeerId leader() const noexcept override { return PeerId(raft_engine_leader_id(engine_.get())); }
  LogIndex last() const noexcept override { return terms_.last(); }
  const Error& stopped() const noexcept override { return stopped_; }

  Result<LogIndex> propose(SteadyTime now, port::EntryType type, SharedBytes body,
                           RaftUpdate& update) override;
  void persisted(SteadyTime now, RaftUpdate& update) override;
  Result<void> receive(SteadyTime now, port::PeerMessage&& message, RaftUpdate& update) override;
  void provide(SteadyTime now, const RecordsWanted& wanted, std::vector<port::LogRecord>&& records,
               RaftUpdate& update) override;

  SteadyTime wake_at() const noexcept override;
  void wake(SteadyTime now, RaftUpdate& update) override;
  void beat(SteadyTime now, RaftUpdate& update) override;

  /// Keeps what is in memory for peers that are a little behind.
  void trim(SteadyTime now, const port::SnapshotMeta& checkpoint, RaftUpdate& update) override;
  /// Forgets the entries up to `index`, whoever may still need them.
  void trim(SteadyTime now, LogIndex index, RaftUpdate& update);
  port::SnapshotMeta describe(LogIndex index) const override;
  void install(SteadyTime now, PeerId leader, Term term, const port::SnapshotMeta& state,
               RaftUpdate& update) override;
  void begin_anew(const port::SnapshotMeta& state, RaftUpdate& update) override;

  std::vector<port::Server> members() const override;
  port::Membership settled_members() const override;
  LogIndex match(PeerId peer) const noexcept override;
  std::uint64_t bytes_behind(LogIndex index) const noexcept override { return sizes_.behind(index); }
  Result<MemberStep> pursue(SteadyTime now, const std::vector<port::Server>& wanted,
                            RaftUpdate& update) override;
  Result<void> transfer(SteadyTime now, PeerId peer, RaftUpdate& update) override;

 private:
  struct EngineCloser {
    void operator()(RaftEngine* engine) const noexcept { raft_engine_close(engine); }
  };
  struct Place {
    LogIndex index;
    Term term;
  };
  /// A write that is not durable yet.
  struct Write {
    std::optional<LogIndex> cut_from;
    std::optional<LogIndex> last;
    bool installs = false;
  };
  /// A peer that is to vote gets what the log holds now.
  struct Round {
    PeerId peer;
    LogIndex target;
    std::uint64_t begun_ms = 0;
  };
  /// Who is to lead (0: whoever can first), unless it takes too long.
  struct Heir {
    PeerId peer;
    std::uint64_t until_ms = 0;
  };
  /// A message that waits until the write numbered `gate` is durable.
  struct Held {
    std::uint64_t gate = 0;
    port::PeerMessage message;
  };
  /// What the leader keeps for each follower and learner during its term.
  struct Follower {
    FollowerProgress progress;
    /// The newest entry that it was told of by `announce_commit`.
    LogIndex announced = {};
    /// Any AppendEntries serves as the heartbeat.
    bool needs_heartbeat = true;
    /// Its next entries are being read from the log.
    bool is_reading = false;
  };

  RaftReplicator(const RaftOptions& options, const port::ShardLogState& found);
  Result<void> start(port::Log& log, const port::ShardLogState& found, RaftUpdate& update);
  bool votes() const;
  bool votes_alone() const;
  int state() const noexcept { return raft_engine_state(engine_.get()); }
  std::uint64_t at(SteadyTime now) noexcept;

  // raft_replicator.cpp
  static std::size_t bytes_of(const port::LogRecord& record) noexcept;
  static RaftEngineEntry entry_of(const port::LogRecord& record) noexcept;
  bool has_stopped() const noexcept { return stopped_.code != errc::ok; }
  bool check(int status, const char* event);
  void carry_out(const RaftEngineUpdate& step, std::span<const port::LogRecord> offered, RaftUpdate& update);
  void store(const RaftEngineUpdate& step, std::span<const port::LogRecord> offered, RaftUpdate& update);
  void keep(const port::LogRecord& record);
  void cut(LogIndex from);
  void report_stored(RaftUpdate& update);
  void confirm_changes(LogIndex up_to, RaftUpdate& update);
  void tell_committed(RaftUpdate& update);
  LogIndex stable() const noexcept;

  // raft_members.cpp
  bool is_settled() const;
  bool leaves(PeerId peer) const;
  bool is_heard(PeerId peer) const;
  bool hears_majority_of(const std::vector<port::Server>& servers) const;
  Result<MemberStep> add(const port::Server& server, RaftUpdate& update);
  MemberStep remove(PeerId peer, RaftUpdate& update);
  MemberStep change(const std::vector<port::Server>& servers, MemberStep step, RaftUpdate& update);
  MemberStep promote(const port::Server& server, RaftUpdate& update);
  bool gives_way() const noexcept;
  void give_way(RaftUpdate& update);

  // raft_state.cpp
  RaftEngineSnapshot snapshot_of(const port::SnapshotMeta& state) const noexcept;
  void installed(RaftUpdate& update);

  // raft_receive.cpp
  const char* flaw_of(const port::PeerMessage& message) const;
  const char* flaw_of_records(const port::PeerMessage& message, const port::AppendEntries& append) const;
  void take(const port::PeerMessage& message, port::AppendEntries& append, RaftUpdate& update);
  void take(const port::PeerMessage& message, const port::AppendResult& result, RaftUpdate& update);
  void take(const port::PeerMessage& message, const port::RequestVote& vote, RaftUpdate& update);
  void take(const port::PeerMessage& message, const port::VoteResult& result, RaftUpdate& update);
  void take(const port::PeerMessage& message, const port::TakeOver& take_over, RaftUpdate& update);
  void track(PeerId peer, const port::AppendResult& result, RaftUpdate& update);
  void skip_checkpointed(port::AppendEntries& append) const;
  void take_part(const port::PeerMessage& message, LogIndex committed, Place before,
                 std::span<const port::LogRecord> part, RaftUpdate& update);
  void feed(const RaftEngineMessage& message, std::span<const port::LogRecord> offered, RaftUpdate& update);

  // raft_send.cpp
  void send(const RaftEngineMessage& message, RaftUpdate& update);
  void hold(port::PeerMessage&& message, RaftUpdate& update);
  void release(RaftUpdate& update);
  void replicate(RaftUpdate& update);
  bool log_continues(LogIndex index) const noexcept;
  LogIndex last_for(PeerId peer) const;
  LogIndex send_limit(PeerId peer, const Follower& follower) const;
  void send_entries(PeerId peer, Follower& follower, RaftUpdate& update);
  void send_append(PeerId peer, Follower& follower, LogIndex previous, std::vector<port::LogRecord>&& records,
                   RaftUpdate& update);
  void announce_commit(PeerId peer, Follower& follower, RaftUpdate& update);

  RaftOptions options_;
  std::unique_ptr<RaftEngine, EngineCloser> engine_;
  std::uint64_t now_ms_ = 0;
  Error stopped_;

  LogTerms terms_;
  LogSizes sizes_;
  /// State up to here is durable, so everything before is settled.
  LogIndex checkpoint_;
  Term checkpoint_term_;
  /// Of the tables that hold the state.
  std::uint64_t generation_ = 0;
  /// The newest records, the last of them `last()`.
  std::deque<port::LogRecord> cache_;
  std::size_t cache_bytes_ = 0;
  /// Configurations that the engine does not know to be committed.
  std::deque<port::LogRecord> changes_;
  /// Every configuration in the log, and the last one before it.
  std::deque<port::LogRecord> configurations_;
  std::optional<Round> round_;
  std::optional<Heir> heir_;
  /// Members that are not wanted any more, as of the last `pursue`.
  std::vector<PeerId> leaving_;
  /// A state that is being taken over.
  std::optional<port::SnapshotMeta> installing_;
  LogIndex committed_;
  /// As far as the caller may apply.
  LogIndex told_;

  std::deque<Write> writes_;
  std::uint64_t writes_begun_ = 0;
  std::uint64_t writes_done_ = 0;
  /// The newest write with another term or vote: what is said since then waits for it.
  std::uint64_t gate_ = 0;
  /// The last entry in the log on disk, as it is now.
  LogIndex durable_;

  std::deque<Held> held_;
  /// Empty unless this peer is the leader.
  std::map<PeerId, Follower> followers_;
  /// When each peer last answered an AppendEntries.
  std::map<PeerId, std::uint64_t> answered_ms_;
  /// When this peer last heard from who leads.
  std::uint64_t leader_heard_ms_ = 0;
};

}  // namespace peerq::replication
