// The components around a shard's Raft group: heartbeats, votes, status reports and the cluster manager.

#include "node/cluster/raft_driver.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "harness/sim/bare_shards.hpp"
#include "node/cluster/cluster_manager.hpp"
#include "node/cluster/leader_contact.hpp"
#include "node/cluster/status_exchange.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;
using MessageNames = std::vector<std::string>;

TEST_CASE("a part of a frame from the leader stands for one empty heartbeat in each interval") {
  LeaderContact contact;
  const SteadyTime zero;
  contact.on_append(PeerId(2), Term(3), zero);
  CHECK_FALSE(contact.on_partial_frame(PeerId(2), Term(3), zero + 49ms, 50ms).has_value());
  CHECK_FALSE(contact.on_partial_frame(PeerId(3), Term(3), zero + 50ms, 50ms).has_value());
  CHECK_FALSE(contact.on_partial_frame(PeerId(2), Term(4), zero + 50ms, 50ms).has_value());
  const auto heartbeat = contact.on_partial_frame(PeerId(2), Term(3), zero + 50ms, 50ms).value();
  CHECK(heartbeat.peer == PeerId(2));
  CHECK(heartbeat.term == Term(3));
  const auto& append = std::get<port::AppendEntries>(heartbeat.body);
  CHECK(append.previous == LogIndex());
  CHECK(append.committed == LogIndex());
  CHECK(append.records.empty());
  CHECK_FALSE(contact.on_partial_frame(PeerId(2), Term(3), zero + 99ms, 50ms).has_value());
  CHECK(contact.on_partial_frame(PeerId(2), Term(3), zero + 100ms, 50ms).has_value());
}

TEST_CASE("after nine reports without an AppendEntries, a peer's frames stand for no heartbeat") {
  LeaderContact contact;
  const SteadyTime zero;
  contact.on_append(PeerId(2), Term(3), zero);
  for (int i = 0; i < 8; ++i) contact.on_report(PeerId(2));
  contact.on_report(PeerId(3));
  CHECK(contact.on_partial_frame(PeerId(2), Term(3), zero + 1s, 50ms).has_value());
  contact.on_report(PeerId(2));
  CHECK_FALSE(contact.on_partial_frame(PeerId(2), Term(3), zero + 2s, 50ms).has_value());
  contact.on_append(PeerId(2), Term(3), zero + 2s);
  CHECK(contact.on_partial_frame(PeerId(2), Term(3), zero + 3s, 50ms).has_value());
}

/// The catalog's driver on peer 1, which leads. Its log has ten entries, of which one is applied.
struct HostedCatalog : test::BareShards {
  HostedCatalog() {
    catalog.group().last_index = LogIndex(10);
    REQUIRE(catalog.replica.machine->pass(LogIndex(1), Term(1), false, {}).has_value());
  }

  /// Ends the step. Returns the messages that reach the network, each after the peer that it is for.
  MessageNames flush() {
    driver.flush();
    settle();
    MessageNames out;
    for (const auto& [peer, messages] : std::exchange(network->frames, {})) {
      for (const auto& message : messages) out.push_back(std::to_string(peer.value) + ": " + name(message));
    }
    return out;
  }
  static std::string name(const port::PeerEnvelope& message) {
    if (std::holds_alternative<port::StatusReport>(message.what)) return "report";
    const auto& body = std::get<port::PeerMessage>(message.what).body;
    return std::holds_alternative<port::RequestVote>(body) ? "vote request" : "vote";
  }
  void send_raft(decltype(port::PeerMessage::body) body) {
    catalog.context.send(PeerId(2), {catalog_shard, port::PeerMessage{PeerId(2), Term(2), std::move(body)}});
  }
  /// The only message that the step has for the peer so far.
  port::StatusReport take_report(std::uint64_t peer) {
    const auto messages = std::exchange(catalog.context.outgoing[PeerId(peer)], {});
    REQUIRE(messages.size() == 1);
    return std::get<port::StatusReport>(messages[0].what);
  }

  PeerOutbox outbox{shared.strands, *network};
  RaftDriver driver{catalog.runner, shared.contacts, shared.snapshot_limits, &outbox, nullptr};
};

TEST_CASE("a granted vote is followed by a status report, unlike a pre-vote or a refusal") {
  HostedCatalog test;
  test.send_raft(port::VoteResult{.granted = true, .is_trial = true});
  test.send_raft(port::VoteResult{.granted = true});
  test.send_raft(port::VoteResult{.granted = false});
  CHECK(test.flush() == MessageNames{"2: vote", "2: vote", "2: report", "2: vote"});
}

TEST_CASE("a peer that has lost a shard campaigns only after five election timeouts without a leader") {
  HostedCatalog test;
  const auto campaign_after = [&test](std::chrono::nanoseconds pause) {
    test.advance(pause);
    test.settle();
    test.send_raft(port::RequestVote{});
    return test.flush();
  };
  test.catalog.group().leader_id = PeerId(0);
  test.catalog.replica.raft.led_at = test.now();
  CHECK(campaign_after(0ms) == MessageNames{"2: vote request"});
  test.data.replica.stopped = errc::corrupt;
  CHECK(campaign_after(1'499ms).empty());
  CHECK(campaign_after(1ms) == MessageNames{"2: vote request"});
}

TEST_CASE("after a pause of half an election timeout, a leader's reads wait at a barrier") {
  HostedCatalog test;
  const SteadyTime previous = test.now();
  test.advance(150ms - 1ns);
  test.driver.note_step(previous);
  CHECK(test.catalog.replica.raft.read_barrier == LogIndex());
  test.advance(1ns);
  test.driver.note_step(previous);
  CHECK(test.catalog.replica.raft.read_barrier == LogIndex(11));
}

TEST_CASE("the question for its status wakes an idle shard only if that has no leader") {
  test::BareShards shards;
  shards.data.context.spread = std::make_shared<SpreadReplica>();
  PeerOutbox outbox(shards.shared.strands, *shards.network);
  RaftDriver driver(shards.data.runner, shards.shared.contacts, shards.shared.snapshot_limits, &outbox,
                    nullptr);
  const auto wakes = [&](auto query, std::uint64_t leader) {
    shards.data.group().leader_id = PeerId(leader);
    driver.idle.set_idle(true);
    driver.note_request(*make_query(query));
    return !shards.data.replica.raft.is_idle;
  };
  CHECK_FALSE(wakes(ReadShard{}, 1));
  CHECK_FALSE(wakes(ReadShard{}, 2));
  CHECK(wakes(ReadShard{}, 0));
  CHECK(wakes(ReadStats{}, 1));
}

TEST_CASE("a leader's status report tells each follower what it has acknowledged") {
  HostedCatalog test;
  test.catalog.group().matches = {{PeerId(2), LogIndex(7)}, {PeerId(3), LogIndex(9)}};
  test.driver.status.send_reports();
  const port::StatusReport report = test.take_report(2);
  CHECK(report.term == Term(1));
  CHECK(report.last == LogIndex(10));
  CHECK(report.acknowledged == LogIndex(7));
  CHECK(report.compared_at == LogIndex(1));
  CHECK(report.digest == test.catalog.replica.machine->digest());
  CHECK_FALSE(report.is_agreed);
  CHECK(test.take_report(3).acknowledged == LogIndex(9));
  CHECK(test.flush().empty());
}

TEST_CASE("in a group of eight, a learner that has the whole log gets every third heartbeat") {
  const auto heartbeats_in_group_of = [](std::uint64_t members) {
    HostedCatalog test;
    test::FakeGroup& group = test.catalog.group();
    for (std::uint64_t id = 4; id <= members; ++id)
      group.servers.push_back(test::server_of(id, port::ServerRole::standby));
    group.matches = {{PeerId(2), LogIndex(10)}, {PeerId(4), LogIndex(10)}, {PeerId(5), LogIndex(9)}};
    std::vector<std::size_t> counts(3);
    for (int i = 0; i < 6; ++i) {
      test.advance(test.driver.heartbeat.interval());
      test.driver.poll();
      const auto outgoing = std::exchange(test.catalog.context.outgoing, {});
      counts[0] += outgoing.count(PeerId(2));
      counts[1] += outgoing.count(PeerId(4));
      counts[2] += outgoing.count(PeerId(5));
    }
    return counts;
  };
  // A voter, a learner that has the whole log, and one that is behind.
  CHECK(heartbeats_in_group_of(8) == std::vector<std::size_t>{6, 2, 6});
  CHECK(heartbeats_in_group_of(7) == std::vector<std::size_t>{6, 6, 6});
}

TEST_CASE("a leader stops when a majority has another digest, and not when one follower has (I12)") {
  HostedCatalog test;
  StateDigest other = test.catalog.replica.machine->digest();
  ++other.low;
  test.driver.status.on_report(PeerId(2), {.compared_at = LogIndex(1), .digest = other});
  test.driver.status.send_reports();
  CHECK(test.flush() == MessageNames{"2: report", "3: report"});
  test.driver.status.on_report(PeerId(3), {.compared_at = LogIndex(1), .digest = other});
  test.driver.status.send_reports();
  CHECK(test.flush().empty());
  CHECK(test.catalog.replica.stopped.text() ==
        "corrupt: the state of this peer differs from that of the majority at entry 1; keep the directory "
        "and replace this peer");
}

TEST_CASE("a follower that lacks an entry which it has acknowledged stops, to be rebuilt") {
  HostedCatalog test;
  const auto hear = [&test](std::uint64_t from, std::uint64_t acknowledged) {
    test.driver.status.on_report(
        PeerId(from), {.term = Term(1), .last = LogIndex(20), .acknowledged = LogIndex(acknowledged)});
    return test.flush();
  };
  test.catalog.group().leader_id = PeerId(2);
  CHECK(hear(3, 11).empty());  // not the leader
  CHECK(hear(2, 10) == MessageNames{"2: report"});
  CHECK_FALSE(test.catalog.replica.is_stopped());
  CHECK(hear(2, 11).empty());
  CHECK(test.catalog.replica.repair_phase() == RepairPhase::requesting);
  CHECK(test.catalog.replica.promised_through() == LogIndex(20));
}

TEST_CASE("a single node refuses to change its members") {
  test::BareShards shards(test::BareShards::Mode::single);
  ClusterManager manager(shards.catalog.runner, shards.shared.contacts);
  const auto request = make_command(engine::ChangeMembers{engine::MemberVerb::remove, PeerId(2)});
  manager.admit(request);
  CHECK(request->stage == Stage::finished);
  CHECK(request->error == errc::not_supported);
}

TEST_CASE("a new peer answers from its tables only once the committed members include it") {
  test::BareShards shards;
  ClusterManager manager(shards.catalog.runner, shards.shared.contacts);
  RestartHorizon& horizon = shards.catalog.replica.raft.horizon;
  horizon.await_membership();
  shards.catalog.group().servers = {test::server_of(2)};
  manager.connect();
  CHECK_FALSE(horizon.covers_access(LogIndex(100)));
  shards.catalog.group().servers.push_back(test::server_of(1));
  manager.connect();
  CHECK(horizon.covers_access(LogIndex(100)));
}

TEST_CASE("a leader that has lost one shard gives the other away at its next heartbeat") {
  test::BareShards shards;
  ClusterManager manager(shards.catalog.runner, shards.shared.contacts);
  const auto poll = [&] {
    shards.settle();
    manager.poll();
    shards.settle();
    return shards.catalog.group().transfers;
  };
  shards.catalog.replica.raft.peers.reports[PeerId(2)] = {{.may_lead = true}, shards.now()};
  CHECK(poll().empty());
  shards.data.replica.stopped = errc::version_mismatch;
  CHECK(poll().empty());
  shards.advance(manager.next_deadline() - shards.now());
  CHECK(poll() == std::vector<std::uint64_t>{2});
  shards.catalog.group().leader_id = PeerId(2);
  CHECK(manager.next_deadline() == SteadyTime::never());
}

}  // namespace
}  // namespace peerq::node
