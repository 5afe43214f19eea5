// Which peers must apply a change of users before it is acknowledged.

#include "node/catalog/access_barrier.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>

#include "harness/sim/bare_shards.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

/// Peer 1 is the leader and has applied entry 1. Peer 2 has a replica of a spread shard, and peer 3 has none.
struct GuardedCatalog : test::BareShards {
  GuardedCatalog() {
    REQUIRE(catalog.replica.machine->pass(LogIndex(1), Term(1), false, {}).has_value());
    engine::ShardMap map;
    map.shards.push_back({.id = ShardId(4), .replicas = {{ReplicaId(1), PeerId(2)}}});
    const auto view = std::make_shared<CatalogView>();
    view->shards = std::make_shared<const engine::ShardMap>(map);
    catalog.view.edit().catalog = view;
    report(2, 0);
    report(3, 0);
    removal = change(engine::RemoveUser{"ann"});
  }

  void report(std::uint64_t peer, std::uint64_t applied) {
    port::StatusReport status{.may_lead = true};
    status.view.emplace().progress.applied = LogIndex(applied);
    catalog.replica.raft.peers.reports[PeerId(peer)] = {status, now()};
    shared.contacts.note_heard(PeerId(peer), now());
  }
  RequestPointer change(const engine::CommandBody& command) {
    RequestPointer request = make_command(command);
    request->deadline = now() + 10s;
    barrier.applied(request);
    return request;
  }
  bool is_answered(const RequestPointer& request) {
    barrier.poll();
    return request->stage == Stage::finished;
  }

  AccessBarrier barrier{catalog.runner, shared.contacts};
  RequestPointer removal;
};

TEST_CASE("a change of users is answered once every reachable peer has applied it") {
  GuardedCatalog test;
  test.report(2, 1);
  CHECK_FALSE(test.is_answered(test.removal));
  SECTION("the last peer applies it") { test.report(3, 1); }
  SECTION("it stops responding") { test.advance(900ms); }
  SECTION("its catalog has stopped") { test.catalog.replica.raft.peers.reports[PeerId(3)].status = {}; }
  SECTION("it stays behind, but has no replica") {
    test.advance(900ms);
    test.report(3, 0);
  }
  CHECK(test.is_answered(test.removal));
  CHECK(test.removal->error == errc::ok);
}

TEST_CASE(
    "the removal of a user is not acknowledged while a responsive peer with a replica has not applied it") {
  GuardedCatalog test;
  const RequestPointer grant = test.change(engine::GrantRights{"bob", "*", Right::send});
  test.advance(9s);
  test.report(2, 0);
  CHECK(test.is_answered(grant));
  CHECK(grant->error == errc::ok);
  CHECK_FALSE(test.is_answered(test.removal));
  SECTION("its deadline passes") {
    test.advance(1s);
    test.report(2, 0);
  }
  SECTION("the leader changes") { test.catalog.group().leader_id = PeerId(3); }
  CHECK(test.is_answered(test.removal));
  CHECK(test.removal->error == errc::outcome_unknown);
}

}  // namespace
}  // namespace peerq::node
