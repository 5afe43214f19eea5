// A restarted peer never answers from tables that are older than what it had applied, in virtual time.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <functional>
#include <memory>

#include "api/node_state.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using port::Freshness;
using testkit::SimCluster;

namespace {

/// Three peers. The follower `peer` has a checkpoint with the user eve and one message.
struct RestartedPeer {
  explicit RestartedPeer(const testkit::SimClusterOptions& options = {}) : cluster(options) {
    for (std::size_t i = 0; i < 3; ++i) REQUIRE(cluster.start(i));
    REQUIRE(cluster.leader());
    run(1s);
    peer = (cluster.leader().value() + 1) % 3;
    REQUIRE(leader().create_queue("orders").value().send("secret"));
    REQUIRE(leader().add_user("eve"));
    REQUIRE(leader().grant("eve", "*", Right::look));
    run(1s);
    REQUIRE(cluster.close(peer));
    REQUIRE(cluster.start(peer));
    run(1s);
  }
  Node& leader() { return cluster.node(cluster.leader().value()); }
  void run(std::chrono::milliseconds time) { cluster.scheduler().run_for(time); }
  std::shared_ptr<const port::Permissions> users(std::size_t at) {
    return detail::Access::state(cluster.node(at))->service()->permissions();
  }
  void isolate(std::size_t at) {
    for (std::size_t i = 0; i < cluster.size(); ++i) {
      cluster.cut(i, at);
      cluster.cut(at, i);
    }
  }
  /// Kills the peer the moment that it has applied a change, before a checkpoint can hold it.
  void crash_when(
      const std::function<bool()>& applied, const std::function<void()>& change = [] {}) {
    // From an event: blocking calls do not return while a simulated write is in progress.
    std::function<void()> poll = [&] {
      if (applied()) {
        cluster.kill(peer);
      } else {
        cluster.scheduler().after(10us, poll);
      }
    };
    poll();
    change();
    REQUIRE(
        cluster.scheduler().run_until([&] { return !cluster.runs(peer); }, cluster.scheduler().now() + 5s));
    restart_alone();
  }
  void restart_alone() {
    isolate(peer);
    REQUIRE(cluster.start(peer));
    run(2s);
  }
  Result<ListPage> peek() {
    const auto queue = cluster.node(peer).open_queue("orders", {.stale_ok = true});
    return queue ? queue->peek({.stale_ok = true}) : Result<ListPage>(queue.error());
  }

  SimCluster cluster;
  std::size_t peer = 0;
};

}  // namespace

TEST_CASE("a crash does not undo a change of users that the peer had applied") {
  RestartedPeer stage;
  const PrincipalId eve = stage.users(stage.peer)->find("eve")->principal();
  const auto is_locked_out = [&] { return !stage.users(stage.peer)->allowed(eve, Right::look, "orders"); };
  const bool removes = GENERATE(true, false);
  stage.crash_when(is_locked_out, [&] {
    REQUIRE((removes ? stage.leader().remove_user("eve") : stage.leader().revoke("eve", "*", Right::look)));
  });
  CHECK_FALSE(stage.users(stage.peer)->are_known());

  // A clean close must not mark the old checkpoint as containing everything that was applied.
  REQUIRE(stage.cluster.close(stage.peer));
  stage.restart_alone();
  CHECK_FALSE(stage.users(stage.peer)->are_known());
  CHECK(stage.cluster.node(stage.peer).cluster_status());

  stage.cluster.heal();
  stage.run(2s);
  CHECK(stage.users(stage.peer)->freshness() == Freshness::current);
  CHECK(is_locked_out());
}

TEST_CASE("the home of a queue does not serve a removed user after a crash (S82)") {
  RestartedPeer stage;
  REQUIRE(stage.leader().create_queue("local", {.durability = Durability::interval, .home = stage.peer + 1}));
  stage.run(1s);
  const PrincipalId eve = stage.users(stage.peer)->find("eve")->principal();
  const QueueId queue = stage.cluster.store(stage.peer)->catalog().find("local")->id;
  const auto ask = [&] {
    const auto request = node::make_query(node::ReadStats{});
    request->queue = queue;
    request->shard = interval_shard;
    request->origin.principal = eve;
    detail::Access::state(stage.cluster.node(stage.peer))->call(request, 1s);
    return request->error.code;
  };
  REQUIRE(ask() == errc::ok);
  REQUIRE(stage.leader().remove_user("eve"));
  stage.crash_when([&] { return stage.users(stage.peer)->find("eve") == nullptr; });
  CHECK(ask() == errc::no_quorum);
  stage.cluster.heal();
  stage.run(2s);
  CHECK(ask() == errc::permission_denied);
}

TEST_CASE("a peer that crashes some time after a change of users knows them without a leader") {
  RestartedPeer stage;
  REQUIRE(stage.leader().remove_user("eve"));
  REQUIRE(stage.leader().add_user("ann"));
  stage.run(1s);
  stage.cluster.cut_power(stage.peer);
  stage.restart_alone();
  const auto users = stage.users(stage.peer);
  CHECK(users->freshness() == Freshness::stale);
  CHECK(users->find("eve") == nullptr);
  CHECK(users->find("ann") != nullptr);
}

TEST_CASE("a stale read after a crash does not show a deleted message or queue") {
  RestartedPeer stage;
  const bool purges = GENERATE(true, false);
  if (purges) REQUIRE(stage.leader().open_queue("orders").value().purge());
  if (!purges) REQUIRE(stage.leader().delete_queue("orders"));
  stage.run(1s);
  stage.crash_when([] { return true; });
  CHECK(stage.peek().error() == errc::no_quorum);
  stage.cluster.heal();
  stage.run(2s);
  if (purges) CHECK(stage.peek().value().messages.empty());
  if (!purges) CHECK(stage.peek().error() == errc::queue_not_found);
}

TEST_CASE(
    "uncommitted entries block stale reads after a crash until the peer rejoins, but not after a close") {
  RestartedPeer stage;
  stage.peer = stage.cluster.leader().value();
  const LogIndex last = stage.cluster.progress(stage.peer, catalog_shard).last;
  stage.isolate(stage.peer);
  REQUIRE_FALSE(stage.cluster.node(stage.peer).remove_user("eve"));
  REQUIRE(stage.cluster.progress(stage.peer, catalog_shard).last > last);
  const bool crashes = GENERATE(false, true);
  if (crashes) stage.cluster.kill(stage.peer);
  if (!crashes) REQUIRE(stage.cluster.close(stage.peer));
  stage.restart_alone();
  CHECK(stage.users(stage.peer)->are_known() == !crashes);
  CHECK(stage.peek().has_value() == !crashes);
  stage.cluster.heal();
  stage.run(2s);
  CHECK(stage.users(stage.peer)->freshness() == Freshness::current);
  CHECK(stage.peek().value().messages.size() == 1);
}

TEST_CASE(
    "a joining peer knows no users until it is admitted, and a partitioned learner marks its users stale") {
  RestartedPeer stage({.peers = 4, .founders = 3});
  REQUIRE(stage.leader().add_peer(SimCluster::address(3), {.votes = false}));
  REQUIRE(stage.cluster.start(3));
  stage.run(1s);
  CHECK_FALSE(stage.users(3)->are_known());
  REQUIRE(stage.cluster.admit(3));
  stage.run(3s);
  CHECK(stage.users(3)->freshness() == Freshness::current);
  stage.isolate(3);
  stage.run(3s);
  CHECK(stage.users(3)->freshness() == Freshness::stale);
  CHECK_FALSE(stage.cluster.node(3).cluster_status().value().has_leader);
}

TEST_CASE("a peer that starts with a corrupt catalog log does not fall back to its checkpoint's users") {
  RestartedPeer stage;
  REQUIRE(stage.leader().remove_user("eve"));
  const LogIndex removal = stage.cluster.progress(stage.cluster.leader().value(), catalog_shard).last;
  stage.cluster.disk(stage.peer).fail_next_checkpoint(errc::storage_full);
  REQUIRE(stage.leader().add_user("ann"));
  stage.run(10ms);
  stage.cluster.kill(stage.peer);
  REQUIRE(stage.cluster.disk(stage.peer).damage_record(catalog_shard, removal));
  stage.restart_alone();
  const auto users = stage.users(stage.peer);
  CHECK((!users->are_known() || users->find("eve") == nullptr));
  stage.cluster.heal();
  stage.run(5s);
  CHECK(stage.users(stage.peer)->freshness() == Freshness::current);
  CHECK(stage.users(stage.peer)->find("eve") == nullptr);
}

TEST_CASE("a restarted peer applies a long log from its disk, without the entries that a leader replaces") {
  RestartedPeer stage;
  stage.peer = stage.cluster.leader().value();
  const std::string body(200'000, 'x');
  {
    const Queue orders = stage.leader().open_queue("orders").value();
    for (int i = 0; i < 10; ++i) REQUIRE(orders.send(body));
    stage.isolate(stage.peer);
    REQUIRE_FALSE(orders.send("never committed"));
  }
  stage.cluster.kill(stage.peer);
  stage.restart_alone();
  REQUIRE(stage.leader().open_queue("orders").value().send("last"));
  stage.cluster.heal();
  stage.run(3s);
  const Queue orders = stage.cluster.node(stage.peer).open_queue("orders", {.stale_ok = true}).value();
  CHECK(orders.peek({.with_body = false, .stale_ok = true}).value().messages.size() == 12);
  CHECK(stage.cluster.observer(stage.peer).times(NodeEvent::state_received) == 0);
  CHECK(stage.cluster.store(stage.peer)->queues(data_shard).digest() ==
        stage.cluster.store(stage.cluster.leader().value())->queues(data_shard).digest());
}

TEST_CASE("a peer is rebuilt if a record becomes corrupt between its start and the record's turn") {
  RestartedPeer stage;
  REQUIRE(stage.leader().open_queue("orders").value().send("second"));
  stage.run(1s);
  const LogIndex last = stage.cluster.progress(stage.peer, data_shard).last;
  stage.cluster.kill(stage.peer);
  stage.restart_alone();
  REQUIRE(stage.cluster.disk(stage.peer).damage_record(data_shard, last));
  stage.cluster.heal();
  stage.run(10s);
  CHECK(stage.cluster.observer(stage.peer).times(NodeEvent::shard_rebuilt) == 1);
  CHECK(stage.peek().value().messages.size() == 2);
}

TEST_CASE("a replicated shard is saved after 65,536 entries, however small they are") {
  SimCluster cluster({.peers = 1});
  REQUIRE(cluster.start(0));
  REQUIRE(cluster.leader());
  const Queue queue = cluster.node(0).create_queue("jobs").value();
  cluster.scheduler().run_for(1s);
  const auto checkpoints = [&] { return cluster.observer(0).times(NodeEvent::checkpoint_done); };
  const auto write_up_to = [&](std::uint64_t last) {
    while (cluster.progress(0, data_shard).last.value < last) queue.purge().value();
    cluster.scheduler().run_for(100ms);
  };
  const auto before = checkpoints();
  write_up_to(65'535);
  CHECK(checkpoints() == before);
  write_up_to(65'536);
  CHECK(checkpoints() == before + 1);
}
