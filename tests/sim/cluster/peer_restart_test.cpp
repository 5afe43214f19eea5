// A restarted peer never answers from tables that are older than what it had applied, in virtual time.
#include <functional>
#include <memory>

#include "api/node_state.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

using port::Freshness;

namespace {

/// Three peers. The follower `peer` has a checkpoint with the user eve and one message.
struct RestartedPeer : SimRig {
  explicit RestartedPeer(const testkit::SimClusterOptions& options = {}) : SimRig(options) {
    REQUIRE(prepare("orders").send("secret"));
    REQUIRE(leading().add_user("eve"));
    REQUIRE(leading().grant("eve", "*", Right::look));
    run_for(1s);
    restart(peer);
    run_for(1s);
  }
  std::shared_ptr<const port::Permissions> users() { return service(peer)->permissions(); }
  /// Kills the peer the moment that it has applied a change, before a checkpoint can hold it.
  void crash_when(const std::function<bool()>& applied, const std::function<void()>& change = [] {}) {
    // From an event: blocking calls do not return while a simulated write is in progress.
    std::function<void()> poll = [&] {
      if (applied()) {
        kill(peer);
      } else {
        after(10us, poll);
      }
    };
    poll();
    change();
    REQUIRE(run_until([&] { return !runs(peer); }));
    restart_alone();
  }
  void restart_alone() {
    isolate(peer);
    REQUIRE(start(peer));
    run_for(2s);
  }
  Result<ListPage> peek() {
    const auto orders = node(peer).open_queue("orders", {.stale_ok = true});
    return orders ? orders->peek({.stale_ok = true}) : Result<ListPage>(orders.error());
  }

  std::size_t peer = follower;
};

}  // namespace

TEST_CASE("a crash does not undo a change of users that the peer had applied") {
  RestartedPeer rig;
  const PrincipalId eve = rig.users()->find("eve")->principal();
  const auto is_locked_out = [&] { return !rig.users()->allowed(eve, Right::look, "orders"); };
  const bool removes = GENERATE(true, false);
  rig.crash_when(is_locked_out, [&] {
    REQUIRE((removes ? rig.leading().remove_user("eve") : rig.leading().revoke("eve", "*", Right::look)));
  });
  CHECK_FALSE(rig.users()->are_known());

  // A clean close must not mark the old checkpoint as containing everything that was applied.
  REQUIRE(rig.close(rig.peer));
  rig.restart_alone();
  CHECK_FALSE(rig.users()->are_known());
  CHECK(rig.node(rig.peer).cluster_status());

  rig.heal();
  rig.run_for(2s);
  CHECK(rig.users()->freshness() == Freshness::current);
  CHECK(is_locked_out());
}

TEST_CASE("the home of a queue does not serve a removed user after a crash (S82)") {
  RestartedPeer rig;
  rig.prepare("local", {.durability = Durability::interval, .home = rig.peer + 1});
  const PrincipalId eve = rig.users()->find("eve")->principal();
  const QueueId queue = rig.store(rig.peer)->catalog().find("local")->id;
  const auto ask = [&] {
    const auto request = node::make_query(node::ReadStats{});
    request->queue = queue;
    request->shard = interval_shard;
    request->origin.principal = eve;
    detail::Access::state(rig.node(rig.peer))->call(request, 1s);
    return request->error.code;
  };
  REQUIRE(ask() == errc::ok);
  REQUIRE(rig.leading().remove_user("eve"));
  rig.crash_when([&] { return rig.users()->find("eve") == nullptr; });
  CHECK(ask() == errc::no_quorum);
  rig.heal();
  rig.run_for(2s);
  CHECK(ask() == errc::permission_denied);
}

TEST_CASE("a peer that crashes some time after a change of users knows them without a leader") {
  RestartedPeer rig;
  REQUIRE(rig.leading().remove_user("eve"));
  REQUIRE(rig.leading().add_user("ann"));
  rig.run_for(1s);
  rig.cut_power(rig.peer);
  rig.restart_alone();
  const auto users = rig.users();
  CHECK(users->freshness() == Freshness::stale);
  CHECK(users->find("eve") == nullptr);
  CHECK(users->find("ann") != nullptr);
}

TEST_CASE("a stale read after a crash does not show a deleted message or queue") {
  RestartedPeer rig;
  const bool purges = GENERATE(true, false);
  if (purges) REQUIRE(rig.queue("orders").purge());
  if (!purges) REQUIRE(rig.leading().delete_queue("orders"));
  rig.run_for(1s);
  rig.crash_when([] { return true; });
  CHECK(rig.peek().error() == errc::no_quorum);
  rig.heal();
  rig.run_for(2s);
  if (purges) CHECK(rig.peek().value().messages.empty());
  if (!purges) CHECK(rig.peek().error() == errc::queue_not_found);
}

TEST_CASE(
    "uncommitted entries block stale reads after a crash until the peer rejoins, but not after a close") {
  RestartedPeer rig;
  rig.peer = rig.await_leader();
  const LogIndex last = rig.progress(rig.peer, catalog_shard).last;
  rig.isolate(rig.peer);
  REQUIRE_FALSE(rig.node(rig.peer).remove_user("eve"));
  REQUIRE(rig.progress(rig.peer, catalog_shard).last > last);
  const bool crashes = GENERATE(false, true);
  if (crashes) rig.kill(rig.peer);
  if (!crashes) REQUIRE(rig.close(rig.peer));
  rig.restart_alone();
  CHECK(rig.users()->are_known() == !crashes);
  CHECK(rig.peek().has_value() == !crashes);
  rig.heal();
  rig.run_for(2s);
  CHECK(rig.users()->freshness() == Freshness::current);
  CHECK(rig.peek().value().messages.size() == 1);
}

TEST_CASE(
    "a joining peer knows no users until it is admitted, and a partitioned learner marks its users stale") {
  RestartedPeer rig({.peers = 4, .founders = 3});
  REQUIRE(rig.leading().add_peer(rig.address(3), {.votes = false}));
  REQUIRE(rig.start(3));
  rig.run_for(1s);
  CHECK_FALSE(rig.service(3)->permissions()->are_known());
  REQUIRE(rig.admit(3));
  rig.run_for(3s);
  CHECK(rig.service(3)->permissions()->freshness() == Freshness::current);
  rig.isolate(3);
  rig.run_for(3s);
  CHECK(rig.service(3)->permissions()->freshness() == Freshness::stale);
  CHECK_FALSE(rig.status_at(3).has_leader);
}

TEST_CASE("a peer that starts with a corrupt catalog log does not fall back to its checkpoint's users") {
  RestartedPeer rig;
  REQUIRE(rig.leading().remove_user("eve"));
  const LogIndex removal = rig.progress(rig.await_leader(), catalog_shard).last;
  rig.disk(rig.peer).fail_next_checkpoint(errc::storage_full);
  REQUIRE(rig.leading().add_user("ann"));
  rig.run_for(10ms);
  rig.kill(rig.peer);
  REQUIRE(rig.disk(rig.peer).damage_record(catalog_shard, removal));
  rig.restart_alone();
  const auto users = rig.users();
  CHECK((!users->are_known() || users->find("eve") == nullptr));
  rig.heal();
  rig.run_for(5s);
  CHECK(rig.users()->freshness() == Freshness::current);
  CHECK(rig.users()->find("eve") == nullptr);
}

TEST_CASE("a restarted peer applies a long log from its disk, without the entries that a leader replaces") {
  RestartedPeer rig;
  rig.peer = rig.await_leader();
  const std::string body(200'000, 'x');
  {
    const Queue orders = rig.queue("orders");
    for (int i = 0; i < 10; ++i) REQUIRE(orders.send(body));
    rig.isolate(rig.peer);
    REQUIRE_FALSE(orders.send("never committed"));
  }
  rig.kill(rig.peer);
  rig.restart_alone();
  REQUIRE(rig.queue("orders").send("last"));
  rig.heal();
  rig.run_for(3s);
  const Queue orders = rig.node(rig.peer).open_queue("orders", {.stale_ok = true}).value();
  CHECK(orders.peek({.with_body = false, .stale_ok = true}).value().messages.size() == 12);
  CHECK(rig.times(rig.peer, NodeEvent::state_received) == 0);
  CHECK(rig.store(rig.peer)->queues(data_shard).digest() ==
        rig.store(rig.await_leader())->queues(data_shard).digest());
}

TEST_CASE("a peer is rebuilt if a record becomes corrupt between its start and the record's turn") {
  RestartedPeer rig;
  REQUIRE(rig.queue("orders").send("second"));
  rig.run_for(1s);
  const LogIndex last = rig.progress(rig.peer, data_shard).last;
  rig.kill(rig.peer);
  rig.restart_alone();
  REQUIRE(rig.disk(rig.peer).damage_record(data_shard, last));
  rig.heal();
  rig.run_for(10s);
  CHECK(rig.times(rig.peer, NodeEvent::shard_rebuilt) == 1);
  CHECK(rig.peek().value().messages.size() == 2);
}

TEST_CASE("a replicated shard is saved after 65,536 entries, however small they are") {
  SimRig rig({.peers = 1});
  const Queue queue = rig.prepare("jobs");
  const auto checkpoints = [&] { return rig.times(0, NodeEvent::checkpoint_done); };
  const auto write_up_to = [&](std::uint64_t last) {
    while (rig.progress(0, data_shard).last.value < last) queue.purge().value();
    rig.run_for(100ms);
  };
  const auto before = checkpoints();
  write_up_to(65'535);
  CHECK(checkpoints() == before);
  write_up_to(65'536);
  CHECK(checkpoints() == before + 1);
}

}  // namespace peerq::test
