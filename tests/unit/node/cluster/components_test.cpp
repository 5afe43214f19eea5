// The components that manage a cluster, each over statuses that the test sets and without other peers.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "harness/sim/bare_shards.hpp"
#include "node/cluster/cluster_members.hpp"
#include "node/cluster/heartbeat_timer.hpp"
#include "node/cluster/leader_placement.hpp"
#include "node/cluster/membership_reconciler.hpp"
#include "node/cluster/peer_health.hpp"
#include "node/cluster/peer_outbox.hpp"
#include "node/cluster/peer_problems.hpp"
#include "node/cluster/snapshots/quarantine.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;
using engine::MemberVerb;
using test::server_of;
using Candidates = LeaderPlacement::Candidates;
using Lines = std::vector<std::string>;
using PeerNumbers = std::vector<std::uint64_t>;
using ServerList = std::vector<port::Server>;

engine::MemberInfo member_of(std::uint64_t id, bool drained = false) {
  return {server_of(id).address, {.peer = PeerId(id), .drained = drained, .replaces = {}}};
}

/// Peer 1 leads both shards. Peers 2 and 3 have just reported, may lead, and have all ten entries.
struct HealthyLeader : test::BareShards {
  HealthyLeader() {
    for (Shard* shard : {&catalog, &data}) {
      shard->group().last_index = shard->replica.raft.digest_check.index = LogIndex(10);
      shard->group().matches = {{PeerId(2), LogIndex(10)}, {PeerId(3), LogIndex(10)}};
    }
    hear({2, 3});
  }

  /// The peers report that they may lead.
  void hear(const PeerNumbers& peers) {
    for (const std::uint64_t peer : peers) {
      shared.contacts.note_heard(PeerId(peer), now());
      for (Shard* shard : {&catalog, &data})
        shard->replica.raft.peers.reports[PeerId(peer)] = {{.may_lead = true}, now()};
    }
    settle();
  }
  /// A second passes, in which only these peers report.
  void hear_only(const PeerNumbers& peers) {
    advance(1s);
    hear(peers);
  }
  static port::StatusReport& report(Shard& shard, std::uint64_t peer) {
    return shard.replica.raft.peers.reports.at(PeerId(peer)).status;
  }
  void desire(std::vector<engine::MemberInfo> desired) {
    const auto next = std::make_shared<CatalogView>(catalog.view.catalog());
    next->members = std::move(desired);
    ++next->members_version;
    catalog.view.edit().catalog = next;
    settle();
  }
  void set_servers(const ServerList& servers) {
    catalog.group().servers = data.group().servers = servers;
    settle();
  }
  /// The targets of the transfers of the catalog and of the data shard since the last call.
  std::pair<PeerNumbers, PeerNumbers> take_transfers() {
    settle();
    return {std::exchange(catalog.group().transfers, {}), std::exchange(data.group().transfers, {})};
  }
  /// The error with which the change is refused; ok if it is about to be proposed.
  Error admit(MemberVerb verb, std::uint64_t peer, std::string_view address = {}) {
    catalog.runner.intake.pending.clear();
    return admit_another(verb, peer, address);
  }
  /// The same while the earlier changes are still in flight.
  Error admit_another(MemberVerb verb, std::uint64_t peer, std::string_view address = {}) {
    settle();
    const auto request = make_command(engine::ChangeMembers{verb, PeerId(peer), address});
    reconciler.admit(request);
    CHECK(request->stage == (request->error == errc::ok ? Stage::pending : Stage::finished));
    return request->error;
  }
  RequestPointer request_transfer(std::uint64_t peer) {
    settle();
    const auto request = make_command(engine::ChangeMembers{MemberVerb::lead, PeerId(peer)});
    reconciler.admit(request);
    return request;
  }
  void reconcile() {
    reconciler.poll();
    settle();
  }

  ClusterMembers members{catalog.context, catalog.view, shared.contacts};
  LeaderPlacement leadership{catalog.runner, members};
  MembershipReconciler reconciler{catalog.runner, members, leadership};
};

std::pair<PeerNumbers, PeerNumbers> transfers_of(PeerNumbers catalog, PeerNumbers data) {
  return {std::move(catalog), std::move(data)};
}

Error no_majority(const std::string& situation, int voters, int able) {
  return {errc::no_quorum,
          situation + " there would be " + std::to_string(voters) + " voters, of which " +
              std::to_string(able) +
              " can be reached and have all shards, which is not a majority; first restart or remove the "
              "unreachable peers, wait for corrupt ones to be rebuilt, or add a peer"};
}

TEST_CASE("heartbeats fall on multiples of their interval, and missed ones are not made up for") {
  CHECK(HeartbeatTimer(60s).interval() == 500ms);
  HeartbeatTimer timer(300ms);
  CHECK(timer.interval() == 50ms);
  const SteadyTime zero;
  CHECK(timer.take_due(zero + 1'020ms));
  CHECK(timer.next_at() == zero + 1'050ms);
  CHECK_FALSE(timer.take_due(zero + (1'050ms - 1ns)));
  CHECK(timer.take_due(zero + 1'050ms));
  CHECK_FALSE(timer.take_due(zero + 1'050ms));
  CHECK(timer.take_due(zero + 2'010ms));
  CHECK(timer.next_at() == zero + 2'050ms);
}

TEST_CASE("the messages of all shards in one round reach each peer in one frame, in order") {
  test::BareShards shards;
  PeerOutbox outbox(shards.shared.strands, *shards.network);
  const auto send = [&outbox](test::BareShards::Shard& shard, std::uint64_t peer, std::uint64_t number) {
    PeerMessages messages;
    messages[PeerId(peer)].push_back({shard.replica.id, port::SnapshotRequest{.chunk = number}});
    messages[PeerId(9)];  // an empty frame is not sent
    outbox.send(shard.strand, std::move(messages));
  };
  send(shards.catalog, 2, 1);
  send(shards.catalog, 2, 2);
  send(shards.data, 2, 3);
  send(shards.data, 3, 4);
  shards.settle();
  send(shards.data, 2, 5);
  shards.settle();

  std::vector<std::pair<std::uint64_t, PeerNumbers>> frames;
  for (const auto& [peer, messages] : shards.network->frames) {
    frames.emplace_back(peer.value, PeerNumbers());
    for (const auto& message : messages)
      frames.back().second.push_back(std::get<port::SnapshotRequest>(message.what).chunk);
  }
  CHECK(frames == decltype(frames){{2, {1, 2, 3}}, {3, {4}}, {2, {5}}});
}

TEST_CASE("the desired servers omit a peer that has yet to connect, and keep the one that it replaces") {
  engine::MemberInfo learner = member_of(2);
  learner.row.votes = false;
  const engine::MemberInfo added{"sim://new", {}};
  const engine::MemberInfo in_place{"sim://3", {.peer = {}, .replaces = PeerId(3)}};
  const engine::MemberInfo elsewhere{"sim://other", {.peer = {}, .replaces = PeerId(1)}};
  CHECK(desired_servers({member_of(1), learner, added, in_place, elsewhere}) ==
        ServerList{server_of(1), server_of(2, port::ServerRole::standby), server_of(3)});
}

TEST_CASE("a peer is a member once every running shard gives it its desired role") {
  HealthyLeader test;
  const auto stage_of = [&test](std::uint64_t peer) {
    test.settle();
    return test.members.stage_of(server_of(peer));
  };
  CHECK(stage_of(3) == port::PeerStage::member);
  test.desire({member_of(1), member_of(2, true), member_of(4)});
  CHECK(test.members.is_drained(PeerId(2)));
  CHECK_FALSE(test.members.is_drained(PeerId(1)));
  CHECK(stage_of(3) == port::PeerStage::leaving);
  test.catalog.group().servers.push_back(server_of(4));
  CHECK(stage_of(4) == port::PeerStage::joining);
  test.data.group().servers.push_back(server_of(4, port::ServerRole::standby));
  CHECK(stage_of(4) == port::PeerStage::catching_up);
  CHECK(test.members.votes_on(catalog_shard, PeerId(4)));
  CHECK_FALSE(test.members.votes_on_all(PeerId(4)));
  SECTION("it is promoted") { test.data.group().servers.back() = server_of(4); }
  SECTION("the data shard stops here") { test.data.runner.stop(errc::corrupt); }
  CHECK(stage_of(4) == port::PeerStage::member);
  CHECK(test.members.votes_on_all(PeerId(4)));
}

TEST_CASE("a peer has lost a shard while its recent report says that it may not lead") {
  HealthyLeader test;
  HealthyLeader::report(test.data, 2).may_lead = false;
  test.settle();
  CHECK(test.members.has_lost_shard(PeerId(2)));
  CHECK_FALSE(test.members.has_lost_shard(PeerId(3)));
  CHECK_FALSE(test.members.has_lost_shard(PeerId(1)));
  test.data.runner.stop(errc::corrupt);
  test.hear_only({});
  CHECK_FALSE(test.members.has_lost_shard(PeerId(2)));
  CHECK(test.members.has_lost_shard(PeerId(1)));
  CHECK(test.members.is_heard(PeerId(1)));
  CHECK_FALSE(test.members.is_heard(PeerId(2)));
}

TEST_CASE("a shard is leaderless after five election timeouts without a leader") {
  HealthyLeader test;
  test.data.replica.raft.led_at = test.catalog.replica.raft.led_at = test.now();
  test.data.group().leader_id = PeerId(0);
  test.settle();
  test.advance(1'499ms);
  CHECK_FALSE(test.members.is_leaderless(data_shard));
  test.advance(1ms);
  CHECK(test.members.is_leaderless(data_shard));
  CHECK_FALSE(test.members.is_leaderless(catalog_shard));
}

TEST_CASE("the next leader is up to date, then desired, then has space, then has the most entries") {
  HealthyLeader test;
  test.shared.storage.note_full();
  const auto targets = [&test] {
    test.settle();
    PeerNumbers found;
    for (const auto candidates : {Candidates::better_off, Candidates::desired, Candidates::any})
      found.push_back(test.leadership.find_target(candidates).value);
    return found;
  };
  CHECK(targets() == PeerNumbers{3, 3, 3});
  test.data.group().matches[PeerId(2)] = LogIndex(11);
  CHECK(targets() == PeerNumbers{2, 2, 2});
  HealthyLeader::report(test.data, 2).is_full = true;
  CHECK(targets() == PeerNumbers{3, 3, 3});
  test.desire({member_of(1), member_of(2), member_of(3, true)});
  CHECK(targets() == PeerNumbers{0, 2, 2});
  test.data.group().matches[PeerId(2)] = LogIndex(9);
  CHECK(targets() == PeerNumbers{0, 2, 3});
  test.data.group().servers[2].role = port::ServerRole::standby;
  CHECK(targets() == PeerNumbers{0, 2, 2});
  test.hear_only({});
  CHECK(targets() == PeerNumbers{0, 0, 0});
}

TEST_CASE("leadership of both shards is transferred, or of none if the target is behind on one") {
  HealthyLeader test;
  test.catalog.group().matches[PeerId(3)] = LogIndex(9);
  test.settle();
  for (const std::uint64_t peer : {0U, 1U, 3U}) test.leadership.transfer_to(PeerId(peer));
  CHECK(test.take_transfers() == transfers_of({}, {}));
  test.leadership.transfer_to(PeerId(2));
  CHECK(test.take_transfers() == transfers_of({2}, {2}));
}

TEST_CASE("a leader with a stopped shard gives away the other one") {
  HealthyLeader test;
  test.data.runner.stop(errc::corrupt);
  test.settle();
  test.leadership.leave_if_stopped();
  CHECK(test.take_transfers() == transfers_of({3}, {}));
}

TEST_CASE("the leader of the data gives it to the leader of the catalog, at most once a second") {
  HealthyLeader test;
  test.catalog.group().leader_id = PeerId(2);
  test.settle();
  test.leadership.align();
  CHECK(test.take_transfers() == transfers_of({}, {2}));
  test.advance(999ms);
  test.hear({2});
  test.leadership.align();
  CHECK(test.take_transfers() == transfers_of({}, {}));
  test.advance(1ms);
  test.leadership.align();
  CHECK(test.take_transfers() == transfers_of({}, {2}));
}

TEST_CASE("the leader of the catalog keeps it, unless it lacks data or is apart from the data shard") {
  HealthyLeader test;
  test.data.group().leader_id = PeerId(2);
  test.settle();
  test.leadership.align();
  CHECK(test.take_transfers() == transfers_of({}, {}));
  std::uint64_t target = 2;
  SECTION("it lacks data") { test.data.group().last_index = LogIndex(9); }
  SECTION("it does not vote on the data") { test.data.group().servers[0].role = port::ServerRole::standby; }
  SECTION("it hears of no leader for the data") {
    test.data.group().leader_id = PeerId(0);
    test.data.replica.raft.led_at = test.now();
    test.advance(1'500ms);
    target = 3;
  }
  test.hear({2, 3});
  test.leadership.align();
  CHECK(test.take_transfers() == transfers_of({target}, {}));
}

TEST_CASE("a full leader steps down only for a peer with space, and a drained one also for a full peer") {
  HealthyLeader test;
  const auto leave = [&test](const PeerNumbers& full) {
    test.hear_only({2, 3});
    for (const std::uint64_t peer : full) HealthyLeader::report(test.data, peer).is_full = true;
    test.settle();
    test.leadership.leave_if_unfit();
    test.leadership.leave_if_unfit();  // too soon
    return test.take_transfers();
  };
  CHECK(leave({}) == transfers_of({}, {}));
  test.shared.storage.note_full();
  CHECK(leave({3}) == transfers_of({2}, {2}));
  CHECK(leave({2, 3}) == transfers_of({}, {}));
  test.shared.storage.refresh();
  test.desire({member_of(1, true), member_of(2), member_of(3)});
  CHECK(leave({2, 3}) == transfers_of({3}, {3}));
}

TEST_CASE("a requested transfer is refused if the target cannot lead") {
  HealthyLeader test;
  test.desire({member_of(1), member_of(2, true), member_of(3)});
  HealthyLeader::report(test.data, 3).may_lead = false;
  CHECK(test.request_transfer(9)->error ==
        Error(errc::invalid_argument, "peer 9 cannot lead: it is not a voter of every shard"));
  CHECK(test.request_transfer(2)->error ==
        Error(errc::invalid_argument, "peer 2 cannot lead while it is drained"));
  CHECK(test.request_transfer(3)->error ==
        Error(errc::invalid_argument, "peer 3 has lost a shard and cannot lead until the shard is rebuilt"));
  CHECK_FALSE(test.leadership.retry_transfer());
  CHECK(test.take_transfers() == transfers_of({}, {}));
}

TEST_CASE("a requested transfer is retried until the target leads both shards, or the request ends") {
  HealthyLeader test;
  const RequestPointer request = test.request_transfer(2);
  CHECK(test.take_transfers() == transfers_of({2}, {2}));
  test.catalog.group().leader_id = PeerId(2);
  test.settle();
  test.leadership.poll_transfers();
  CHECK(request->stage != Stage::finished);
  CHECK(test.leadership.retry_transfer());
  CHECK(test.take_transfers() == transfers_of({}, {2}));

  Error expected;
  SECTION("it succeeds") { test.data.group().leader_id = PeerId(2); }
  SECTION("it is cancelled") {
    request->cancelled = true;
    expected = errc::cancelled;
  }
  SECTION("it is late") {
    request->deadline = test.now();
    expected = {errc::timeout, "peer 2 did not become the leader in time; check its lag"};
  }
  SECTION("the node closes") {
    test.leadership.end_transfers();
    expected = errc::closed;
  }
  test.settle();
  test.leadership.poll_transfers();
  CHECK(request->stage == Stage::finished);
  CHECK(request->error == expected);
  CHECK_FALSE(test.leadership.retry_transfer());
}

TEST_CASE("a transfer to a silent peer waits for five seconds") {
  HealthyLeader test;
  test.hear_only({3});
  const RequestPointer request = test.request_transfer(2);
  test.leadership.poll_transfers();
  CHECK(test.catalog.context.next_deadline == test.now() + 5s);
  test.advance(5s);
  test.leadership.poll_transfers();
  CHECK(request->error == Error(errc::timeout, "peer 2 is unreachable"));
  CHECK(test.take_transfers() == transfers_of({}, {}));
}

TEST_CASE("a membership change is refused if the able voters afterwards are no majority") {
  HealthyLeader test;
  CHECK(test.admit(MemberVerb::remove, 3) == errc::ok);
  CHECK(test.admit(MemberVerb::drain, 3) == errc::ok);
  CHECK(test.admit(MemberVerb::replace, 3, "sim://3") == errc::ok);
  SECTION("peer 2 is silent") { test.hear_only({3}); }
  SECTION("peer 2 has lost a shard") { HealthyLeader::report(test.catalog, 2).may_lead = false; }
  SECTION("peer 2 is being replaced at its own address") {
    test.desire({member_of(1), {"sim://2", {.peer = {}, .replaces = PeerId(2)}}, member_of(3)});
  }
  CHECK(test.admit(MemberVerb::remove, 3) == no_majority("without peer 3", 2, 1));
  CHECK(test.admit(MemberVerb::drain, 3) ==
        no_majority("while peer 3 and the other drained peers are stopped", 3, 1));
  CHECK(test.admit(MemberVerb::replace, 3, "sim://3") ==
        no_majority("while peer 3 is replaced at its own address", 3, 1));
  CHECK(test.admit(MemberVerb::replace, 3, "sim://4") == errc::ok);
  CHECK(test.admit(MemberVerb::remove, 2) == errc::ok);
}

TEST_CASE("a membership change is checked together with those that are still in flight") {
  HealthyLeader test;
  SECTION("two drains") {
    CHECK(test.admit(MemberVerb::drain, 2) == errc::ok);
    CHECK(test.admit_another(MemberVerb::drain, 3) ==
          no_majority("while peer 3 and the other drained peers are stopped", 3, 1));
  }
  SECTION("the removal of every voter") {
    CHECK(test.admit(MemberVerb::remove, 2) == errc::ok);
    CHECK(test.admit_another(MemberVerb::remove, 3) == errc::ok);
    CHECK(test.admit_another(MemberVerb::remove, 1) ==
          Error(errc::invalid_argument, "the last voter of a cluster cannot be removed"));
  }
}

TEST_CASE("a caller cannot set a zone or pass a vote") {
  HealthyLeader test;
  CHECK(test.admit(MemberVerb::set_zone, 2) == errc::invalid_argument);
  CHECK(test.admit(MemberVerb::pass_vote, 2, "sim://3") == errc::invalid_argument);
}

TEST_CASE("a drained peer counts as stopped only when another one is drained") {
  HealthyLeader test;
  test.desire({member_of(1), member_of(2, true), member_of(3)});
  CHECK(test.admit(MemberVerb::drain, 3) ==
        no_majority("while peer 3 and the other drained peers are stopped", 3, 1));
  CHECK(test.admit(MemberVerb::remove, 3) == errc::ok);
}

TEST_CASE("a learner is not drained or replaced at its address while a spread shard needs its vote") {
  HealthyLeader test;
  test.set_servers(
      {server_of(1), server_of(2, port::ServerRole::standby), server_of(3, port::ServerRole::standby)});
  engine::ShardMap map;
  map.shards.push_back({.id = ShardId(4)});
  for (std::uint64_t peer = 1; peer <= 3; ++peer)
    map.shards[0].replicas.push_back({.id = ReplicaId(peer), .peer = PeerId(peer)});
  const auto next = std::make_shared<CatalogView>(test.catalog.view.catalog());
  next->shards = std::make_shared<const engine::ShardMap>(map);
  test.catalog.view.edit().catalog = next;
  CHECK(test.admit(MemberVerb::drain, 3) == errc::ok);
  CHECK(test.admit(MemberVerb::replace, 3, "sim://3") == errc::ok);

  SECTION("the other learner is down") {
    test.hear_only({3});
    const Error refused = test.admit(MemberVerb::drain, 3);
    CHECK(refused == errc::no_quorum);
    CHECK(refused.detail.starts_with("while peer 3 is stopped, shard 4 would have 1 of its 3 replicas"));
    CHECK(test.admit(MemberVerb::replace, 3, "sim://3") == refused);
    CHECK(test.admit(MemberVerb::replace, 3, "sim://4") == errc::ok);
  }
  SECTION("the other learner is drained") {
    test.desire({member_of(1), member_of(2, true), member_of(3)});
    CHECK(test.admit(MemberVerb::drain, 3) == errc::no_quorum);
    CHECK(test.admit(MemberVerb::replace, 3, "sim://3") == errc::ok);
  }
  SECTION("both are down already") {
    test.hear_only({});
    CHECK(test.admit(MemberVerb::drain, 3) == errc::ok);
    CHECK(test.admit(MemberVerb::replace, 3, "sim://3") == errc::ok);
  }
}

TEST_CASE("a sole voter is not removed, and is not joined by a silent one") {
  HealthyLeader test;
  test.set_servers({server_of(1), server_of(2, port::ServerRole::standby)});
  CHECK(test.admit(MemberVerb::remove, 1) ==
        Error(errc::invalid_argument, "the last voter of a cluster cannot be removed"));
  CHECK(test.admit(MemberVerb::promote, 2) == errc::ok);
  test.hear_only({});
  CHECK(test.admit(MemberVerb::promote, 2) == no_majority("with peer 2", 2, 1));
  CHECK(test.admit(MemberVerb::remove, 2) == errc::ok);
}

TEST_CASE("a peer that has had a log cannot join again, and no peer is added at an unusable address (S51)") {
  HealthyLeader test;
  test.catalog.group().servers.push_back(server_of(4, port::ServerRole::standby));
  test.catalog.group().matches.clear();
  CHECK(test.admit(MemberVerb::claim, 2, "sim://2") == errc::peer_rejected);
  CHECK(test.admit(MemberVerb::claim, 4, "sim://4") == errc::ok);
  test.catalog.group().matches[PeerId(4)] = LogIndex(1);
  CHECK(test.admit(MemberVerb::claim, 4, "sim://4") == errc::peer_rejected);
  CHECK(test.admit(MemberVerb::add, 0, "sim://5") == errc::ok);
  CHECK(test.admit(MemberVerb::add, 0, "other://5") == Error(errc::invalid_argument, "unknown scheme"));
  CHECK(test.admit(MemberVerb::replace, 2, "other://5") == Error(errc::invalid_argument, "unknown scheme"));
}

TEST_CASE("a leaving peer is removed from the data shard first, and the reconciler is then idle") {
  HealthyLeader test;
  const ServerList two{server_of(1), server_of(2)};
  const auto& of_catalog = test.catalog.group().pursued;
  const auto& of_data = test.data.group().pursued;
  test.reconcile();
  CHECK(of_data.empty());
  test.desire({member_of(1), member_of(2)});
  test.reconcile();
  CHECK(of_catalog.empty());
  CHECK(of_data == std::vector<ServerList>{two});
  test.data.group().servers = two;
  test.settle();
  test.reconcile();
  test.reconcile();
  CHECK(of_catalog == std::vector<ServerList>{two});
  CHECK(of_data == std::vector<ServerList>{two, two});
}

TEST_CASE("a leaving peer stays while it can hand over its replicas, or while a shard needs its vote") {
  HealthyLeader test;
  const auto stays_with = [&test](std::vector<engine::ReplicaPlace> replicas) {
    engine::ShardMap map;
    map.shards.push_back({.id = ShardId(4), .replicas = std::move(replicas)});
    const auto next = std::make_shared<CatalogView>(test.catalog.view.catalog());
    next->shards = std::make_shared<const engine::ShardMap>(map);
    test.catalog.view.edit().catalog = next;
    test.desire({member_of(1), member_of(2)});
    test.reconcile();
    return test.data.group().pursued.back().size() == 3;
  };
  const auto on = [](std::uint64_t peer, engine::ReplicaStage stage = {}, bool is_lost = false) {
    return engine::ReplicaPlace{ReplicaId(peer), PeerId(peer), stage, is_lost};
  };
  CHECK(stays_with({on(1), on(2), on(3)}));
  CHECK_FALSE(stays_with({on(1), on(2)}));
  test.hear_only({2});
  CHECK_FALSE(stays_with({on(1), on(2), on(3)}));
  CHECK(stays_with({on(1), on(2, {}, true), on(3)}));
  CHECK(stays_with({on(1), on(2, engine::ReplicaStage::joining), on(3)}));
  CHECK(test.data.group().pursued.back().back().role == port::ServerRole::standby);
  CHECK_FALSE(stays_with({on(1), on(2, {}, true)}));
  test.advance(10min);
  test.hear_only({2});
  CHECK_FALSE(stays_with({on(1), on(2, {}, true), on(3)}));
}

TEST_CASE("a leader that is to leave transfers both shards instead of changing their members") {
  HealthyLeader test;
  test.desire({member_of(2), member_of(3)});
  test.reconcile();
  CHECK(test.take_transfers() == transfers_of({3}, {3}));
  CHECK(test.catalog.group().pursued.empty());
  CHECK(test.data.group().pursued.empty());
}

TEST_CASE("a membership change that has waited five seconds for a silent voter is logged once") {
  HealthyLeader test;
  test.data.group().member_step = port::MemberStep::settling;
  test.desire({member_of(1), member_of(2), member_of(3)});
  test.reconcile();
  test.advance(4'999ms);
  test.hear({2});
  test.reconcile();
  CHECK(test.logged(LogLevel::error).empty());
  test.advance(1ms);
  test.reconcile();
  test.reconcile();
  CHECK(test.logged(LogLevel::error) ==
        Lines{"the membership change cannot proceed: waiting for peer 3 at sim://3, which is unreachable; "
              "restart, remove or replace it"});
}

TEST_CASE("of a peer's own problems on any shard, the one that must be solved first is reported") {
  using port::PeerProblem;
  for (const bool is_on_catalog : {false, true}) {
    CAPTURE(is_on_catalog);
    test::BareShards shards;
    const ClusterMembers members(shards.data.context, shards.data.view, shards.shared.contacts);
    const PeerHealth health(shards.data.runner, members);
    const auto problem = [&] {
      shards.settle();
      return health.own_problem();
    };
    Replica& replica = is_on_catalog ? shards.catalog.replica : shards.data.replica;
    CHECK(problem() == PeerProblem::none);
    replica.raft.repair.is_receiving = true;
    CHECK(problem() == PeerProblem::receiving_snapshot);
    replica.stopped = errc::corrupt;
    CHECK(problem() == PeerProblem::shard_stopped);
    replica.raft.repair.lost_through = LogIndex(5);
    CHECK(problem() == PeerProblem::old_copy);
    shards.enqueue_write(10, LogWriter::at_once);
    REQUIRE(shards.shared.writer.start(shards.now()));
    shards.advance(1'500ms);
    CHECK(problem() == PeerProblem::disk_stalled);
    replica.raft.repair.lacks_space_until = shards.now() + 1s;
    CHECK(problem() == PeerProblem::disk_full);
    shards.advance(1s);
    CHECK(problem() == PeerProblem::disk_stalled);
    shards.shared.storage.note_full();
    CHECK(problem() == PeerProblem::disk_full);
    replica.stopped = errc::version_mismatch;
    CHECK(problem() == PeerProblem::version_too_old);
  }
}

TEST_CASE("a peer logs its full disk once, and looks for free space once a second") {
  test::BareShards shards;
  const ClusterMembers members(shards.data.context, shards.data.view, shards.shared.contacts);
  PeerHealth health(shards.data.runner, members);
  shards.store->space.accepts_sends = false;
  shards.shared.storage.refresh();
  health.poll();
  shards.store->space.accepts_sends = true;
  shards.advance(999ms);
  health.poll();
  CHECK(health.own_problem() == port::PeerProblem::disk_full);
  shards.advance(1ms);
  health.poll();
  CHECK(shards.logged(LogLevel::warning) ==
        Lines{"this peer " + std::string(explain(port::PeerProblem::disk_full))});
  CHECK(shards.logged(LogLevel::info) == Lines{"this peer has recovered"});
}

TEST_CASE("one copy of the files lets all corrupt shards ask for their snapshots") {
  test::BareShards shards;
  Quarantine quarantine(shards.catalog.runner);
  CHECK(quarantine.next_deadline() == SteadyTime::never());
  shards.catalog.runner.stop(errc::corrupt);
  shards.data.runner.stop(errc::corrupt);
  shards.settle();
  // The catalog polls in every step, so also before the shards have answered.
  shards.catalog.poll = [&quarantine] { quarantine.poll(); };
  quarantine.poll();
  CHECK(shards.data.replica.repair_phase() == RepairPhase::quarantine);
  shards.settle();
  CHECK(shards.store->quarantines == 1);
  CHECK(shards.catalog.replica.repair_phase() == RepairPhase::requesting);
  CHECK(shards.data.replica.repair_phase() == RepairPhase::requesting);
  CHECK(quarantine.next_deadline() == SteadyTime::never());
  CHECK(shards.logged(LogLevel::warning) ==
        Lines{"the corrupt files were copied for inspection to quarantine/1"});
}

TEST_CASE("a copy of the corrupt files that fails is repeated after a minute, and the rebuild waits") {
  test::BareShards shards;
  Quarantine quarantine(shards.catalog.runner);
  shards.data.replica.stopped = errc::corrupt;
  shards.store->quarantine_result = Error(errc::storage_full, "no space");
  const auto poll = [&] {
    shards.settle();
    quarantine.poll();
    shards.settle();
    return shards.store->quarantines;
  };
  CHECK(poll() == 1);
  CHECK(quarantine.next_deadline() == shards.now() + 60s);
  CHECK(
      shards.logged(LogLevel::error) ==
      Lines{
          "cannot copy the corrupt files before the rebuild; retrying in a minute: storage_full: no space"});
  shards.store->quarantine_result = std::string();
  shards.advance(59s);
  CHECK(poll() == 1);
  CHECK(shards.data.replica.repair_phase() == RepairPhase::quarantine);
  shards.advance(1s);
  CHECK(poll() == 2);
  CHECK(shards.data.replica.repair_phase() == RepairPhase::requesting);
  CHECK_FALSE(shards.catalog.replica.raft.repair.is_quarantined);
  CHECK(shards.logged(LogLevel::warning).empty());
}

TEST_CASE("no files are copied for an old copy, for a newer version, or while the node closes") {
  test::BareShards shards;
  const Quarantine quarantine(shards.catalog.runner);
  shards.data.replica.stopped = errc::corrupt;
  shards.settle();
  CHECK(quarantine.next_deadline() == SteadyTime());
  SECTION("an old copy") {
    shards.data.replica.raft.repair.lost_through = LogIndex(5);
    shards.settle();
  }
  SECTION("a newer version") {
    shards.data.replica.stopped = errc::version_mismatch;
    shards.settle();
  }
  SECTION("the node closes") { shards.shared.life.closing = true; }
  CHECK(quarantine.next_deadline() == SteadyTime::never());
}

}  // namespace
}  // namespace peerq::node
