// A peer loses a shard that all peers replicate, in virtual time. The others continue without it, and it
// rebuilds the shard from them.
#include <algorithm>
#include <array>
#include <chrono>
#include <vector>

#include "sim/node_rig.hpp"

namespace peerq::test {

namespace {

/// Simulates a read that detects corruption in the shard.
void lose(SimRig& rig, std::size_t peer, ShardId shard) {
  rig.local_node(peer).root()->stop_shard(shard, Error(errc::corrupt, "by a test"));
  rig.run_for(10ms);
  CHECK(rig.times(peer, NodeEvent::shard_stopped) == 1);
}

/// Invalidates new snapshot requests, so that corrupt shards are not rebuilt.
void leave_damaged(SimRig& rig) {
  rig.set_links({.alter = [](std::size_t, port::PeerEnvelope& word) {
    auto* const wanted = std::get_if<port::SnapshotRequest>(&word.what);
    if (wanted != nullptr && wanted->stream == port::new_stream) wanted->stream = 1;
  }});
}

void await_rebuilt(SimRig& rig, std::size_t peer, std::size_t shards = 1) {
  REQUIRE(rig.run_until([&] { return rig.times(peer, NodeEvent::shard_rebuilt) == shards; }));
}

/// Closes the peer and corrupts its tables, or a log record other than the last, for the next start to find.
void close_and_damage(SimRig& rig, std::size_t peer, const std::vector<ShardId>& shards, bool in_log) {
  std::vector<LogIndex> ends;
  for (const ShardId shard : shards) ends.push_back(rig.progress(peer, shard).last);
  REQUIRE(rig.close(peer));
  testkit::SimDisk& disk = rig.disk(peer);
  for (std::size_t i = 0; i < shards.size(); ++i) {
    if (in_log) REQUIRE(disk.damage_record(shards[i], LogIndex(ends[i].value - 1)));
    if (!in_log) REQUIRE(disk.damage_tables(shards[i]));
  }
}

/// It has a queue with 20 messages.
struct StoredOrders : SimRig {
  explicit StoredOrders(std::size_t peers = 3) : SimRig({.peers = peers}) {
    send_bodies(create("orders"), numbered(20));
    run_for(1s);
  }
};

/// Lets the peer lead once it has caught up. It must have the stored orders and one more.
void check_leads_with_all_orders(SimRig& rig, std::size_t peer) {
  REQUIRE(rig.converges());
  rig.run_for(1s);
  CHECK(rig.row(peer).stage == PeerStage::member);
  rig.make_leader(peer);
  REQUIRE(rig.leader() == peer);
  CHECK(rig.counts("orders").ready == 21);
}

}  // namespace

TEST_CASE("a corrupt shard is rebuilt from the other peers, and its peer can lead again (S55)") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  const std::size_t steps = GENERATE(0U, 1U);  // the leader or a follower
  StoredOrders rig;
  const std::size_t damaged = rig.nth(steps);
  lose(rig, damaged, lost);
  await_rebuilt(rig, damaged);

  CHECK(rig.await_leader() != damaged);
  REQUIRE(rig.queue("orders").send("after"));
  check_leads_with_all_orders(rig, damaged);
  CHECK(rig.times(damaged, NodeEvent::shard_stopped) == 1);
}

TEST_CASE("a peer that finds corrupt shards at startup rebuilds them from the others (S55)") {
  const auto lost =
      GENERATE(std::vector{catalog_shard}, std::vector{data_shard}, std::vector{catalog_shard, data_shard});
  const bool in_log = GENERATE(false, true);
  StoredOrders rig;
  close_and_damage(rig, rig.follower, lost, in_log);
  REQUIRE(rig.start(rig.follower));
  CHECK(rig.times(rig.follower, NodeEvent::shard_stopped) == lost.size());
  REQUIRE(rig.queue("orders").send("meanwhile"));

  await_rebuilt(rig, rig.follower, lost.size());
  check_leads_with_all_orders(rig, rig.follower);
}

TEST_CASE("the only peer of a cluster fails to open a corrupt shard and does not truncate its log (S55)") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  const bool in_log = GENERATE(false, true);
  SimRig rig({.peers = 1});
  send_bodies(rig.create("orders"), numbered(3));
  close_and_damage(rig, 0, {lost}, in_log);
  const LogIndex last = rig.disk(0).log().state(lost).value().last;
  for (int i = 0; i < 2; ++i) CHECK(rig.start(0).error() == errc::corrupt);
  CHECK(rig.disk(0).log().state(lost).value().last == last);
}

TEST_CASE("a standalone node fails to open with corrupt tables") {
  NodeRig rig;
  rig.create("orders");
  rig.close();
  rig.boot();
  REQUIRE(rig.disk().damage_tables(data_shard));
  CHECK(testkit::open_node(rig).error() == errc::corrupt);
}

TEST_CASE("a peer with a corrupt shard does not vote until the shard is rebuilt") {
  StoredOrders rig;
  lose(rig, rig.follower, data_shard);
  rig.kill(rig.first);
  CHECK_FALSE(rig.leader(20s));  // the third peer is up to date, but needs a second vote
  REQUIRE(rig.start(rig.first));
  REQUIRE(rig.leader());
  await_rebuilt(rig, rig.follower);
  REQUIRE(rig.converges());
  rig.kill(rig.await_leader());
  CHECK(rig.leader());
}

TEST_CASE("a voter cannot be removed if the quorum needs it while another peer has a corrupt shard") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  StoredOrders rig;
  const std::size_t damaged = rig.follower;
  const std::size_t healthy = rig.third;
  leave_damaged(rig);
  lose(rig, damaged, lost);
  rig.run_for(1s);
  Node& node = rig.node(rig.first);
  check_error(node.remove_peer(healthy + 1).error(), errc::no_quorum, "2 voters, of which 1");

  SECTION("the healthy peer can be removed after the rebuild") {
    rig.set_links({});
    await_rebuilt(rig, damaged);
    rig.run_for(1s);
    CHECK(node.remove_peer(healthy + 1));
  }
  SECTION("the peer with the corrupt shard can be removed at any time") {
    CHECK(node.remove_peer(damaged + 1));
  }
  rig.run_for(3s);
  CHECK(rig.queue("orders").send("after"));
}

TEST_CASE("several peers with corrupt shards are rebuilt one at a time") {
  StoredOrders rig(5);
  const std::array damaged{rig.follower, rig.third};
  for (const std::size_t peer : damaged) lose(rig, peer, data_shard);
  const auto rebuilt = [&] {
    return rig.times(damaged[0], NodeEvent::shard_rebuilt) + rig.times(damaged[1], NodeEvent::shard_rebuilt);
  };
  REQUIRE(rig.run_until([&] { return rebuilt() == 1; }));
  rig.run_for(3s);
  CHECK(rebuilt() == 1);
  REQUIRE(rig.run_until([&] { return rebuilt() == 2; }));
  REQUIRE(rig.converges());
}

TEST_CASE("a peer that loses power during a rebuild restarts and converges") {
  const auto moment = GENERATE(600ms, 1'050ms, 1'100ms, 1'150ms, 1'250ms, 2'000ms);
  StoredOrders rig;
  lose(rig, rig.follower, data_shard);
  rig.run_for(moment);
  rig.cut_power(rig.follower);
  REQUIRE(rig.start(rig.follower));
  REQUIRE(rig.queue("orders").send("after"));
  REQUIRE(rig.converges());
}

TEST_CASE("a leader with a corrupt shard gives up all shards and does not disrupt the new leader") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  SimRig rig;
  rig.prepare("orders");
  leave_damaged(rig);
  lose(rig, rig.first, lost);
  rig.run_for(2s);

  const std::size_t second = rig.await_leader();
  CHECK(second != rig.first);
  Node& node = rig.node(second);
  REQUIRE(node.create_queue("more"));
  const Queue queue = node.open_queue("orders").value();
  std::chrono::nanoseconds longest{0};
  for (int i = 0; i < 100; ++i) {
    const SteadyTime asked = rig.now();
    REQUIRE(queue.send("one"));
    longest = std::max<std::chrono::nanoseconds>(longest, rig.now() - asked);
    rig.run_for(50ms);
  }
  CHECK(longest < 100ms);  // a leadership transfer would block sends for up to an election timeout
  CHECK(rig.row_at(second, rig.first).stage == PeerStage::damaged);
  CHECK(node.transfer_leadership(rig.first + 1).error() == errc::invalid_argument);
  CHECK(rig.serves(second));
}

TEST_CASE("a leadership transfer skips peers with a corrupt shard") {
  SimRig rig({.peers = 7});
  rig.create("orders");
  // Among equally up-to-date peers, the one with the highest id is chosen.
  const std::size_t without_catalog = rig.first == 6 ? 5 : 6;
  const std::size_t without_data = rig.first >= 5 ? 4 : 5;
  leave_damaged(rig);
  lose(rig, without_data, data_shard);
  lose(rig, without_catalog, catalog_shard);
  rig.run_for(1s);
  CHECK(rig.row_at(rig.first == 0 ? 1 : 0, without_data).stage == PeerStage::damaged);
  REQUIRE(rig.node(rig.first).drain_peer(rig.first + 1));
  rig.run_for(3s);
  const std::size_t second = rig.await_leader();
  CHECK(second != rig.first);
  CHECK(second != without_data);
  CHECK(second != without_catalog);
  CHECK(rig.node(second).create_queue("more"));
}

TEST_CASE(
    "a leader that finds a corrupt record that a follower needs steps down for a peer that can read it") {
  SimRig rig({.log_cache_bytes = 1});  // a lagging follower is served from disk
  const Queue queue = rig.prepare("orders");
  rig.kill(rig.follower);
  send_bodies(queue, numbered(10));
  rig.run_for(1s);
  const LogIndex last = rig.progress(rig.first, data_shard).last;
  REQUIRE(rig.disk(rig.first).damage_record(data_shard, LogIndex(last.value - 5)));

  REQUIRE(rig.start(rig.follower));
  rig.run_for(5s);
  CHECK(rig.times(rig.first, NodeEvent::shard_stopped) == 1);
  CHECK(rig.await_leader() != rig.first);
  const auto is_even = [&] {
    return rig.progress(rig.follower, data_shard).applied == rig.progress(rig.third, data_shard).applied;
  };
  CHECK(rig.run_until(is_even));
  await_rebuilt(rig, rig.first);
  REQUIRE(rig.converges());
}

TEST_CASE(
    "a peer with a corrupt shard is elected if only it has the newest entries, then transfers leadership") {
  SimRig rig;
  const std::size_t without_data = rig.follower;
  const std::size_t healthy = rig.third;
  const Queue queue = rig.prepare("orders");
  leave_damaged(rig);
  lose(rig, without_data, data_shard);
  rig.cut_link(rig.first, healthy);
  queue.send_async("newest", {}, [](const Result<Sent>&) {});
  rig.run_for(100ms);
  lose(rig, rig.first, catalog_shard);
  rig.run_for(3s);  // it no longer leads the data shard
  rig.heal();

  REQUIRE(rig.leader() == healthy);
  CHECK(receive_bodies(rig.queue("orders")) == Bodies{"newest"});
}

}  // namespace peerq::test
