// Rules that libraft needs from whoever drives it: what happened without them, told to one peer by hand. The
// numbers are those of docs/contributing/replication.md. Those that take several peers:
// raft_group_rules_test.cpp.
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <set>

#include "adapters/replication/configuration.hpp"
#include "adapters/replication/raft_replicator.hpp"
#include "harness/raft/journal_log.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using port::AppendEntries;
using port::AppendResult;
using port::EntryType;
using port::LogRecord;
using port::PeerMessage;
using port::RequestVote;
using port::ServerRole;
using port::VoteResult;

namespace {

constexpr ShardId raft_shard{1};
constexpr PeerId self{1};
constexpr PeerId second_peer{2};
constexpr PeerId third_peer{3};

SharedBytes configuration(ServerRole own_role) {
  return replication::encode_configuration(
      {{self, "a", own_role}, {second_peer, "b", ServerRole::voter}, {third_peer, "c", ServerRole::voter}});
}

LogRecord command(std::uint64_t index, std::uint64_t term) {
  return {LogIndex(index), Term(term), EntryType::command, SharedBytes::copy(as_bytes("x"))};
}

LogRecord change(std::uint64_t index, std::uint64_t term, ServerRole own_role) {
  return {LogIndex(index), Term(term), EntryType::change, configuration(own_role)};
}

/// A state behind which all three vote.
port::SnapshotMeta state_as_of(std::uint64_t index, std::uint64_t term = 1) {
  return {LogIndex(index), Term(term), LogIndex(1),
          std::string(as_text(configuration(ServerRole::voter).bytes()))};
}

/// One of three peers; the test is the other two, the disk and the clock.
class Peer {
 public:
  /// `records` follow the first configuration and are of term 1; `term` is the newest it has heard of.
  explicit Peer(std::uint64_t records = 0, std::uint64_t term = 1) {
    port::LogWrite write;
    write.shard = raft_shard;
    write.records.push_back(change(1, 1, ServerRole::voter));
    for (std::uint64_t i = 0; i < records; ++i) write.records.push_back(command(2 + i, 1));
    write.hard = port::HardState{Term(term), PeerId(0)};
    REQUIRE(log_.commit({write}));
    open();
  }

  void open() {
    auto opened = replication::RaftReplicator::open(log_, {.shard = raft_shard, .self = self}, now_, update_);
    replicator_ = std::move(opened).value();
  }

  replication::RaftReplicator& replicator() { return *replicator_; }
  /// It restarts with a log that has forgotten all up to here.
  void restart_behind(std::uint64_t index) {
    port::LogWrite write;
    write.shard = raft_shard;
    write.snapshot = state_as_of(index);
    REQUIRE(log_.commit({write}));
    open();
  }

  Result<void> receive(PeerId from, std::uint64_t term, decltype(PeerMessage::body) body) {
    auto taken = replicator_->receive(now_, {from, Term(term), std::move(body)}, update_);
    collect();
    return taken;
  }
  /// The oldest write that is not durable becomes so.
  void sync() {
    REQUIRE(!writes_.empty());
    REQUIRE(log_.commit({writes_.front()}));
    writes_.erase(writes_.begin());
    replicator_->persisted(now_, update_);
    collect();
  }
  void sync_all() {
    while (!writes_.empty()) sync();
  }
  /// Its copy of the shard is corrupt: whether it rebuilds from this snapshot.
  bool rebuild_from(const port::SnapshotMeta& state) {
    replicator_->rebuild_from(state, update_);
    const bool begins = update_.install;
    for (const auto& write : update_.writes) REQUIRE(log_.commit({write}));
    update_ = {};
    if (begins) open();
    return begins;
  }
  /// A record cannot be read any more: this peer knows what it has promised, and no more.
  void damage(std::uint64_t index) {
    journal_.damage(raft_shard, LogIndex(index));
    const replication::RaftOptions options{.shard = raft_shard, .self = self};
    REQUIRE(replication::RaftReplicator::open(log_, options, now_, update_).error() == errc::corrupt);
    update_ = {};
    replicator_ = replication::RaftReplicator::open_damaged(log_, options, now_);
    REQUIRE(replicator_ != nullptr);
  }
  void pass(std::chrono::milliseconds time) {
    for (; time > 0ms; time -= 10ms) {
      now_ = now_ + 10ms;
      replicator_->wake(now_, update_);
      if (now_.ns / 1'000'000 % 50 == 0) replicator_->send_heartbeats(now_, update_);
      collect();
    }
  }
  LogIndex propose() {
    auto index = replicator_->propose(now_, EntryType::command, SharedBytes::copy(as_bytes("y")), update_);
    collect();
    return index.value();
  }
  Result<replication::MemberStep> reconcile_members(const std::vector<port::Server>& wanted) {
    auto step = replicator_->reconcile_members(now_, wanted, update_);
    collect();
    return step;
  }
  /// The followers found to need a snapshot.
  const std::set<PeerId>& behind() const { return behind_; }
  /// As far as it was told to apply.
  LogIndex committed() const { return committed_; }
  /// Becomes leader with the second peer's vote.
  void lead() {
    while (sent<RequestVote>().empty()) pass(10ms);
    const auto trial = sent<RequestVote>().front();
    REQUIRE(receive(second_peer, trial.term.value, VoteResult{.granted = true, .is_trial = true}));
    sync_all();
    REQUIRE(receive(second_peer, replicator_->term().value, VoteResult{.granted = true}));
    REQUIRE(replicator_->leading());
    sync_all();
  }

  /// What has left since the last `forget`, of one kind.
  template <class Body>
  std::vector<PeerMessage> sent() const {
    std::vector<PeerMessage> out;
    std::copy_if(sent_.begin(), sent_.end(), std::back_inserter(out),
                 [](const PeerMessage& message) { return std::holds_alternative<Body>(message.body); });
    return out;
  }
  void forget() { sent_.clear(); }

 private:
  void collect() {
    for (auto& write : update_.writes) writes_.push_back(std::move(write));
    for (auto& message : update_.messages) sent_.push_back(std::move(message));
    if (update_.committed > LogIndex(0)) committed_ = update_.committed;
    behind_.insert(update_.behind.begin(), update_.behind.end());
    update_ = {};
  }

  testkit::SimJournal journal_;
  support::JournalLog log_{journal_};
  SteadyTime now_{1'000'000'000};
  std::unique_ptr<replication::RaftReplicator> replicator_;
  replication::RaftUpdate update_;
  std::vector<port::LogWrite> writes_;
  std::vector<PeerMessage> sent_;
  LogIndex committed_;
  std::set<PeerId> behind_;
};

AppendEntries append(std::uint64_t previous, std::uint64_t previous_term, std::vector<LogRecord> records,
                     std::uint64_t committed = 0) {
  return {LogIndex(previous), Term(previous_term), LogIndex(committed), std::move(records)};
}

bool stands_for_election(Peer& peer) {
  peer.forget();
  peer.pass(2s);
  return !peer.sent<RequestVote>().empty();
}

}  // namespace

TEST_CASE("a peer with nothing gets the state, also when the log has forgotten its first entry alone") {
  Peer peer(3);
  peer.restart_behind(1);
  peer.lead();
  const auto first = peer.sent<AppendEntries>().back();
  const LogIndex previous = std::get<AppendEntries>(first.body).previous;
  REQUIRE(peer.receive(third_peer, first.term.value, AppendResult{LogIndex(0), previous}));
  peer.pass(100ms);
  CHECK(peer.behind() == std::set<PeerId>{third_peer});
}

TEST_CASE("R1: an entry that a pending write will truncate is not acknowledged") {
  Peer peer;
  REQUIRE(peer.receive(second_peer, 1, append(1, 1, {command(2, 1), command(3, 1)})));  // being written
  REQUIRE(peer.receive(third_peer, 2,
                       RequestVote{.last = LogIndex(3), .last_term = Term(1), .disrupts_leader = true}));
  REQUIRE(peer.receive(third_peer, 2, append(1, 1, {command(2, 2)})));  // waits behind both
  peer.sync();
  peer.sync();  // what is on the disk as entry 2 is not what the new leader sent
  for (const auto& answer : peer.sent<AppendResult>())
    CHECK(std::get<AppendResult>(answer.body).last < LogIndex(2));
  peer.sync_all();
  REQUIRE_FALSE(peer.sent<AppendResult>().empty());
  CHECK(std::get<AppendResult>(peer.sent<AppendResult>().back().body).last == LogIndex(2));
}

TEST_CASE("R2: entries of an earlier term are not committed for being on most disks") {
  Peer peer(3);
  peer.lead();
  const std::uint64_t term = peer.replicator().term().value;
  const LogIndex own = peer.replicator().last();  // the first of this term
  REQUIRE(own == LogIndex(5));
  REQUIRE(peer.receive(second_peer, term, AppendResult{LogIndex(4), LogIndex(0)}));
  CHECK(peer.committed() == LogIndex(1));
  REQUIRE(peer.receive(second_peer, term, AppendResult{own, LogIndex(0)}));
  CHECK(peer.committed() == own);
}

TEST_CASE("R5: a vote leaves when it is durable, not before") {
  Peer peer;
  REQUIRE(peer.receive(second_peer, 2, RequestVote{LogIndex(1), Term(1)}));
  CHECK(peer.sent<VoteResult>().empty());
  peer.sync_all();
  REQUIRE(peer.sent<VoteResult>().size() == 1);
  CHECK(std::get<VoteResult>(peer.sent<VoteResult>().front().body).granted);
}

TEST_CASE("R8: the commit index never decreases, even when a leader resends from an earlier index") {
  Peer peer(3);
  REQUIRE(peer.receive(second_peer, 1, append(4, 1, {}, 4)));
  REQUIRE(peer.committed() == LogIndex(4));
  REQUIRE(peer.receive(second_peer, 1, append(2, 1, {}, 5)));
  CHECK(peer.committed() == LogIndex(4));
}

TEST_CASE("R8: a committed entry is applied once it is durable locally") {
  Peer peer;
  REQUIRE(peer.receive(second_peer, 1, append(1, 1, {command(2, 1)}, 2)));
  CHECK(peer.committed() == LogIndex(1));
  peer.sync_all();
  CHECK(peer.committed() == LogIndex(2));
}

TEST_CASE("R10: a leader of an old term gets a clear no") {
  Peer peer(3, 5);
  REQUIRE(peer.receive(second_peer, 4, append(0, 0, {change(1, 1, ServerRole::voter)})));
  REQUIRE(peer.receive(second_peer, 4, append(9, 4, {})));
  const auto answers = peer.sent<AppendResult>();
  REQUIRE(answers.size() == 2);
  for (const auto& answer : answers) {
    CHECK(answer.term == Term(5));
    CHECK(std::get<AppendResult>(answer.body).rejected > LogIndex(0));
  }
}

TEST_CASE("R11: a late copy of entries that the log has trimmed changes nothing") {
  Peer peer(9);
  peer.restart_behind(10);
  REQUIRE(peer.receive(second_peer, 1, append(10, 1, {command(11, 1)}, 10)));
  peer.sync_all();
  peer.forget();
  REQUIRE(peer.receive(second_peer, 1, append(0, 0, {change(1, 1, ServerRole::voter), command(2, 1)}, 10)));
  REQUIRE(peer.receive(second_peer, 1, append(4, 1, {command(5, 1), command(6, 1)}, 10)));
  CHECK(peer.replicator().stopped().code == errc::ok);
  CHECK(peer.replicator().last() == LogIndex(11));
  for (const auto& answer : peer.sent<AppendResult>())
    CHECK(std::get<AppendResult>(answer.body).rejected == LogIndex(0));
}

TEST_CASE("a corrupted peer rebuilds from a snapshot beyond its log, and does not vote twice") {
  Peer peer(3);
  REQUIRE(peer.receive(second_peer, 2, RequestVote{LogIndex(4), Term(1)}));
  peer.sync_all();
  REQUIRE(peer.sent<VoteResult>().size() == 1);
  CHECK_FALSE(peer.rebuild_from(state_as_of(4)));  // it may have acknowledged entry 4
  REQUIRE(peer.rebuild_from(state_as_of(5)));
  peer.forget();
  CHECK(peer.replicator().last() == LogIndex(5));
  CHECK(peer.replicator().term() == Term(2));
  REQUIRE(peer.receive(third_peer, 2, RequestVote{LogIndex(9), Term(1)}));
  peer.sync_all();
  REQUIRE(peer.sent<VoteResult>().size() == 1);
  CHECK_FALSE(std::get<VoteResult>(peer.sent<VoteResult>().front().body).granted);
  REQUIRE(peer.rebuild_from(state_as_of(6, 7)));
  CHECK(peer.replicator().term() == Term(7));
}

TEST_CASE("a peer whose log has a damaged record knows what it has promised") {
  Peer peer(3, 2);
  peer.damage(3);
  const auto& damaged = peer.replicator();
  CHECK(damaged.last() == LogIndex(4));
  CHECK(damaged.term() == Term(2));
  CHECK(damaged.members().size() == 3);
  CHECK(damaged.settled_members().index == LogIndex(1));
  CHECK_FALSE(peer.rebuild_from(state_as_of(4)));
  REQUIRE(peer.rebuild_from(state_as_of(5)));
  CHECK(peer.replicator().last() == LogIndex(5));
  CHECK(peer.replicator().term() == Term(2));
}

TEST_CASE("R12: a configuration in the middle of a message is undone with its entry") {
  Peer peer;
  // It makes this peer one that does not vote.
  REQUIRE(peer.receive(second_peer, 1, append(1, 1, {command(2, 1), change(3, 1, ServerRole::standby)})));
  peer.sync_all();
  REQUIRE_FALSE(stands_for_election(peer));
  REQUIRE(peer.receive(third_peer, 2, append(2, 1, {command(3, 2)})));
  peer.sync_all();
  CHECK(stands_for_election(peer));
}

TEST_CASE("R12: a second configuration is undone to the first, not to the one before it") {
  Peer peer;
  REQUIRE(peer.receive(second_peer, 1, append(1, 1, {change(2, 1, ServerRole::standby)})));
  REQUIRE(peer.receive(second_peer, 1, append(2, 1, {change(3, 1, ServerRole::voter)})));
  peer.sync_all();
  REQUIRE(peer.receive(third_peer, 2, append(2, 1, {command(3, 2)})));
  peer.sync_all();
  CHECK_FALSE(stands_for_election(peer));
}

TEST_CASE("R13: a late rejection does not stop replication to a peer") {
  Peer peer(4);
  peer.lead();
  const LogIndex last = peer.propose();
  peer.sync_all();
  REQUIRE(peer.receive(second_peer, peer.replicator().term().value, AppendResult{last, LogIndex(0)}));
  // The second says nothing for a while, so that the leader begins to probe.
  for (int i = 0; i < 20; ++i) {
    peer.pass(50ms);
    REQUIRE(peer.receive(third_peer, peer.replicator().term().value, AppendResult{last, LogIndex(0)}));
  }
  REQUIRE(peer.replicator().leading());
  REQUIRE(peer.receive(second_peer, peer.replicator().term().value,
                       AppendResult{LogIndex(last.value - 1), last}));
  peer.forget();
  const LogIndex newest = peer.propose();
  peer.sync_all();
  peer.pass(200ms);
  const auto appends = peer.sent<AppendEntries>();
  const bool sent = std::any_of(appends.begin(), appends.end(), [&](const PeerMessage& message) {
    const auto& records = std::get<AppendEntries>(message.body).records;
    return message.peer == second_peer && !records.empty() && records.back().index == newest;
  });
  CHECK(sent);
}

TEST_CASE("R14: a rejected pre-vote tells the candidate the voter's term") {
  Peer peer(3, 7);
  REQUIRE(
      peer.receive(second_peer, 4, RequestVote{.last = LogIndex(1), .last_term = Term(1), .is_trial = true}));
  REQUIRE(peer.sent<VoteResult>().size() == 1);
  CHECK_FALSE(std::get<VoteResult>(peer.sent<VoteResult>().front().body).granted);
  CHECK(peer.sent<VoteResult>().front().term >= Term(7));
}

TEST_CASE("R9: messages that no correct Raft peer would send are rejected") {
  Peer peer(3, 3);
  const auto refused = [&](PeerId from, std::uint64_t term, decltype(PeerMessage::body) body) {
    return peer.receive(from, term, std::move(body)).error().code == errc::frame_invalid;
  };
  CHECK(refused(PeerId(0), 3, AppendResult{}));
  CHECK(refused(self, 3, AppendResult{}));
  CHECK(refused(second_peer, 0, AppendResult{}));
  CHECK(refused(second_peer, ~std::uint64_t{0}, AppendResult{}));
  CHECK(refused(second_peer, 3, AppendResult{LogIndex(5), LogIndex(5)}));
  CHECK(refused(second_peer, 3, RequestVote{LogIndex(0), Term(1)}));
  CHECK(refused(second_peer, 3, append(0, 1, {})));
  CHECK(refused(second_peer, 3, append(4, 0, {})));
  CHECK(refused(second_peer, 3, append(4, 4, {})));
  CHECK(refused(second_peer, 3, append(4, 1, {command(6, 1)})));
  CHECK(refused(second_peer, 3, append(4, 1, {command(5, 0)})));
  CHECK(refused(second_peer, 3, append(4, 1, {command(5, 4)})));
  CHECK(refused(second_peer, 3, append(4, 1, {command(5, 3), command(6, 2)})));
  LogRecord broken = command(5, 3);
  broken.type = EntryType::change;
  CHECK(refused(second_peer, 3, append(4, 1, {broken})));
  broken.type = static_cast<EntryType>(9);
  CHECK(refused(second_peer, 3, append(4, 1, {broken})));
  CHECK(peer.replicator().stopped().code == errc::ok);
  CHECK(peer.replicator().last() == LogIndex(4));
}

TEST_CASE("R13: a no from a higher term ends the leadership, late or not") {
  Peer peer(4);
  peer.lead();
  const LogIndex last = peer.propose();
  peer.sync_all();
  const std::uint64_t term = peer.replicator().term().value;
  REQUIRE(peer.receive(second_peer, term, AppendResult{last, LogIndex(0)}));
  REQUIRE(peer.receive(second_peer, term + 1, AppendResult{LogIndex(last.value - 1), last}));
  CHECK_FALSE(peer.replicator().leading());
  CHECK(peer.replicator().term() == Term(term + 1));
}

TEST_CASE("R22: a peer that lost its disk comes back under a new id where it was") {
  Peer peer(4);
  peer.lead();
  const port::Server own{self, "a"};
  const port::Server other{second_peer, "b"};
  CHECK(peer.reconcile_members({own, other, {third_peer, "c"}, {PeerId(4), "b"}}).error() ==
        errc::invalid_argument);
  CHECK(peer.reconcile_members({own, other, {PeerId(4), "c"}}).value() == replication::MemberStep::settling);
}

TEST_CASE("R20: the members change when the term has committed something, not before") {
  Peer peer(4);
  peer.lead();
  const std::vector<port::Server> wanted{{self, "a"}, {second_peer, "b"}};
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::settling);
  const AppendResult has_all{peer.replicator().last(), LogIndex(0)};
  REQUIRE(peer.receive(second_peer, peer.replicator().term().value, has_all));
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::removing);
}

TEST_CASE("R19, R20: a learner joins while a voter is down, and is promoted after that voter is demoted") {
  constexpr PeerId successor{4};
  Peer peer(4);
  peer.lead();
  const auto acknowledge = [&peer](PeerId from) {
    peer.sync_all();
    REQUIRE(peer.receive(from, peer.replicator().term().value,
                         AppendResult{peer.replicator().last(), LogIndex(0)}));
  };
  const auto voters = [&peer] {
    return std::ranges::count(peer.replicator().members(), ServerRole::voter, &port::Server::role);
  };
  std::vector<port::Server> wanted{{self, "a"}, {second_peer, "b"}, {third_peer, "c"}, {successor, "d"}};
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::settling);
  acknowledge(second_peer);
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::adding);
  acknowledge(second_peer);
  wanted[2].role = ServerRole::standby;
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::catching_up);
  CHECK(voters() == 3);
  acknowledge(successor);
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::removing);
  CHECK(voters() == 2);
  acknowledge(second_peer);
  acknowledge(successor);
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::promoting);
  // The successor crashes now.
  const LogIndex last = peer.propose();
  acknowledge(second_peer);
  CHECK(peer.committed() == last);
}

TEST_CASE("a learner gets the first entry of a term after the voters have committed it") {
  constexpr PeerId listener{4};
  Peer peer;
  LogRecord added = change(2, 1, ServerRole::voter);
  added.body = replication::encode_configuration(
      {{self, "a"}, {second_peer, "b"}, {third_peer, "c"}, {listener, "d", ServerRole::standby}});
  REQUIRE(peer.receive(second_peer, 1, append(1, 1, {added, command(3, 1)}, 2)));
  peer.sync_all();
  peer.lead();
  peer.pass(100ms);
  const auto got_entries = [&](PeerId one) {
    return std::ranges::any_of(peer.sent<AppendEntries>(), [&](const PeerMessage& message) {
      return message.peer == one && !std::get<AppendEntries>(message.body).records.empty();
    });
  };
  REQUIRE(got_entries(second_peer));
  CHECK_FALSE(got_entries(listener));
  REQUIRE(peer.receive(second_peer, peer.replicator().term().value, AppendResult{LogIndex(4), LogIndex(0)}));
  CHECK(got_entries(listener));
}

TEST_CASE("a heartbeat response does not trigger another heartbeat") {
  Peer peer(3);
  peer.lead();
  const AppendResult has_all{peer.replicator().last(), LogIndex(0)};
  for (int i = 0; i < 10; ++i) {
    peer.pass(10ms);
    peer.forget();
    REQUIRE(peer.receive(second_peer, peer.replicator().term().value, has_all));
    CHECK(peer.sent<AppendEntries>().empty());
  }
}

TEST_CASE("a removal waits while the majority that it would leave is not heard") {
  Peer peer(3);
  peer.lead();
  const std::uint64_t term = peer.replicator().term().value;
  const AppendResult has_all{peer.replicator().last(), LogIndex(0)};
  REQUIRE(peer.receive(second_peer, term, has_all));
  for (int i = 0; i < 10; ++i) {
    peer.pass(50ms);
    REQUIRE(peer.receive(third_peer, term, has_all));
  }
  const std::vector<port::Server> wanted{{self, "a"}, {second_peer, "b"}};
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::settling);
  REQUIRE(peer.receive(second_peer, term, has_all));
  CHECK(peer.reconcile_members(wanted).value() == replication::MemberStep::removing);
}
