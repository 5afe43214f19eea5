// A peer that needs trimmed log entries gets a snapshot from the leader while the shard stays available. The
// tests run in virtual time, through the public API.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "harness/sim/one_peer.hpp"
#include "node/cluster/snapshots/snapshot_sender.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

/// Options that cause a checkpoint about every fifty messages, after which nearly all of the log is trimmed.
testkit::SimClusterOptions forgetful(std::uint64_t seed, std::size_t peers) {
  testkit::SimClusterOptions out;
  out.seed = seed;
  out.peers = peers;
  out.log_cache_bytes = 1;
  out.node.memory_budget = 2 * 1024 * 1024;
  return out;
}

bool are_even(const SimCluster& cluster) {
  for (const ShardId shard : {catalog_shard, data_shard}) {
    const auto first = cluster.progress(0, shard);
    for (std::size_t i = 0; i < cluster.size(); ++i) {
      const auto at = cluster.progress(i, shard);
      if (at.applied != first.applied || at.last != first.applied) return false;
    }
  }
  return true;
}

void become_even(SimCluster& cluster) {
  REQUIRE(cluster.scheduler().run_until([&] { return are_even(cluster); }, cluster.scheduler().now() + 60s));
}

/// Checks that all peers have byte-identical state.
void must_agree(SimCluster& cluster) {
  become_even(cluster);
  for (std::size_t from = 0; from < cluster.size(); ++from) {
    for (std::size_t to = 0; to < cluster.size(); ++to) {
      if (from != to) cluster.cut(from, to);
    }
  }
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.close(i));
  for (const ShardId shard : {catalog_shard, data_shard}) {
    const std::string first = cluster.state(0, shard).value();
    for (std::size_t i = 1; i < cluster.size(); ++i) {
      const bool is_same = cluster.state(i, shard).value() == first;
      CHECK(is_same);
    }
  }
}

/// A cluster of three or more peers, one of which is taken down during the test.
struct PeerAway {
  explicit PeerAway(std::uint64_t seed = 1, std::size_t peers = 3) : cluster(forgetful(seed, peers)) {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    leader = cluster.leader().value();
    away = (leader + 1) % cluster.size();
    REQUIRE(cluster.node(leader).create_queue("filler"));
  }

  void send(int count) {
    const Queue queue = cluster.node(leader).open_queue("filler").value();
    for (int i = 0; i < count; ++i) REQUIRE(queue.send(std::string(10'000, 'f') + std::to_string(i)));
  }

  /// Kills one peer and sends about 4 MiB, so that every other peer trims the entries that it misses.
  void leave() {
    become_even(cluster);
    const LogIndex had = cluster.progress(away, data_shard).last;
    cluster.kill(away);
    cluster.scheduler().run_for(2s);  // the log is no longer retained for it
    send(400);
    for (std::size_t i = 0; i < cluster.size(); ++i) {
      if (i != away) REQUIRE(cluster.progress(i, data_shard).first > next(had));
    }
  }

  bool comes_true(const std::function<bool()>& condition, std::chrono::milliseconds within) {
    return cluster.scheduler().run_until(condition, cluster.scheduler().now() + within);
  }

  /// Restarts the peer and runs until it has received part of the snapshot.
  void begin_transfer() {
    REQUIRE(cluster.start(away));
    REQUIRE(comes_true([this] { return cluster.states().chunks >= 5; }, 10s));
    CHECK(states_received() == 0);
  }

  /// Takes the peer down and restarts it. Its catalog is up to date, but every data snapshot is corrupted in
  /// transit until the links are restored.
  void come_back_in_vain() {
    leave();
    cluster.set_links({.damages = 1});
    REQUIRE(cluster.start(away));
    cluster.scheduler().run_for(1s);
  }

  std::uint64_t states_received() const { return cluster.observer(away).times(NodeEvent::state_received); }

  /// Kills and restarts each leader until the peer that was down is elected.
  void let_it_lead() {
    for (int tries = 0; tries < 30; ++tries) {
      leader = cluster.leader().value();
      if (leader == away) return;
      cluster.kill(leader);
      REQUIRE(cluster.leader());
      REQUIRE(cluster.start(leader));
      become_even(cluster);
    }
    FAIL("it never leads");
  }

  SimCluster cluster;
  std::size_t leader = 0;
  std::size_t away = 0;
};

}  // namespace

TEST_CASE("a peer that was down while the log was trimmed installs a snapshot and converges") {
  PeerAway stage(GENERATE(1U, 2U, 3U));
  stage.leave();
  stage.begin_transfer();
  stage.send(50);  // during the transfer
  become_even(stage.cluster);
  CHECK(stage.states_received() >= 1);
  CHECK(stage.cluster.observer(stage.away).times(NodeEvent::shard_stopped) == 0);
  must_agree(stage.cluster);
}

TEST_CASE("the snapshot bytes in flight are bounded regardless of the snapshot's size (S52)") {
  PeerAway stage;
  stage.leave();
  stage.send(600);
  REQUIRE(stage.cluster.start(stage.away));
  become_even(stage.cluster);
  CHECK(stage.states_received() >= 1);
  CHECK(stage.cluster.states().chunks > 2 * limits::state_chunks_ahead);
  CHECK(stage.cluster.states().bytes_max <= (limits::state_chunks_ahead + 1) * limits::state_chunk_size);
}

TEST_CASE("a peer gets a snapshot from the next leader when the first one dies during the transfer") {
  PeerAway stage(GENERATE(1U, 2U, 3U));
  stage.leave();
  stage.begin_transfer();
  stage.cluster.kill(stage.leader);
  // The quorum needs both remaining peers, and one of them lacks the start of the log.
  REQUIRE(stage.cluster.leader(60s));
  // The peer's log resumes after the snapshot shortly before the snapshot is installed.
  CHECK(stage.comes_true([&] { return stage.states_received() >= 1; }, 10s));
  REQUIRE(stage.cluster.start(stage.leader));
  must_agree(stage.cluster);
}

TEST_CASE("a peer that restarts during a snapshot transfer starts the transfer again") {
  const bool power = GENERATE(false, true);
  PeerAway stage;
  stage.leave();
  stage.begin_transfer();
  if (power) {
    stage.cluster.cut_power(stage.away);
  } else {
    stage.cluster.kill(stage.away);
  }
  stage.cluster.scheduler().run_for(100ms);
  REQUIRE(stage.cluster.start(stage.away));
  become_even(stage.cluster);
  CHECK(stage.states_received() >= 1);
  must_agree(stage.cluster);
}

TEST_CASE("a snapshot transfer to a full disk completes once there is free space") {
  PeerAway stage;
  stage.leave();
  stage.begin_transfer();
  stage.cluster.disk(stage.away).set_full(true);
  stage.cluster.scheduler().run_for(3s);
  CHECK(stage.states_received() == 0);
  stage.cluster.disk(stage.away).set_full(false);
  must_agree(stage.cluster);
}

TEST_CASE("a snapshot transfer resumes after broken connections") {
  PeerAway stage;
  stage.leave();
  stage.cluster.set_links({.delay = {100us, 5ms}, .breaks = 40});
  REQUIRE(stage.cluster.start(stage.away));
  become_even(stage.cluster);
  CHECK(stage.states_received() >= 1);
  stage.cluster.set_links({});
  must_agree(stage.cluster);
}

TEST_CASE("a snapshot transfer resumes from its last position after a ten-second partition") {
  PeerAway stage;
  stage.leave();
  stage.begin_transfer();
  test::cut_off(stage.cluster, stage.away);
  stage.cluster.scheduler().run_for(10s);
  constexpr std::uint64_t none = 1'000;
  std::uint64_t first = none;
  stage.cluster.set_links({.alter = [&first](std::size_t, port::PeerEnvelope& word) {
    if (const auto* chunk = std::get_if<port::SnapshotChunk>(&word.what))
      first = std::min(first, chunk->chunk);
  }});
  stage.cluster.heal();
  become_even(stage.cluster);
  stage.cluster.set_links({});
  CHECK(stage.states_received() >= 1);
  CHECK(first > 0);
  CHECK(first < none);
}

TEST_CASE("the limit on log retained during snapshot transfers grows to the size of the largest snapshot") {
  node::OutgoingSnapshots snapshots;
  CHECK(node::log_bytes_kept_for(snapshots) == limits::kept_log_bytes);
  snapshots[PeerId(2)].offer.bytes = 5 * limits::kept_log_bytes;
  snapshots[PeerId(3)].offer.bytes = 1;
  CHECK(node::log_bytes_kept_for(snapshots) == 5 * limits::kept_log_bytes);
}

TEST_CASE("a snapshot that is corrupted in transit is discarded and sent again") {
  PeerAway stage;
  stage.leave();
  stage.cluster.set_links({.damages = 2});
  REQUIRE(stage.cluster.start(stage.away));
  stage.cluster.scheduler().run_for(3s);
  CHECK(stage.states_received() == 0);
  CHECK_FALSE(stage.cluster.observer(stage.away).lines(LogLevel::warning).empty());
  stage.cluster.set_links({});
  must_agree(stage.cluster);
  CHECK(stage.states_received() >= 1);
}

TEST_CASE("a lost snapshot offer is repeated within an election timeout (I16)") {
  PeerAway stage;
  stage.leave();
  bool is_lost = false;
  stage.cluster.set_links({.alter = [&is_lost](std::size_t, port::PeerEnvelope& word) {
    if (std::holds_alternative<port::SnapshotOffer>(word.what) && !std::exchange(is_lost, true))
      word.what = port::StatusReport{.may_lead = true};
  }});
  REQUIRE(stage.cluster.start(stage.away));
  CHECK(stage.comes_true([&] { return is_lost; }, 10s));
  CHECK(stage.comes_true([&] { return stage.cluster.states().chunks > 0; }, 300ms));
  stage.cluster.set_links({});
}

TEST_CASE("a failed snapshot transfer is retried after about one second (I16)") {
  PeerAway stage(GENERATE(1U, 2U, 3U));
  stage.leave();
  stage.cluster.set_links({.delay = {20ms, 60ms}, .damages = 1});
  REQUIRE(stage.cluster.start(stage.away));
  const auto has_failed = [&] {
    return !stage.cluster.observer(stage.away).lines(LogLevel::warning).empty();
  };
  REQUIRE(stage.comes_true(has_failed, 10s));
  stage.cluster.set_links({});
  bool has_asked = false;
  stage.cluster.overhear([&has_asked](std::size_t, const port::PeerEnvelope& word) {
    has_asked = has_asked || std::holds_alternative<port::SnapshotRequest>(word.what);
  });
  CHECK_FALSE(stage.comes_true([&] { return has_asked; }, 900ms));
  CHECK(stage.comes_true([&] { return has_asked; }, 400ms));
  stage.cluster.overhear({});
}

TEST_CASE("a snapshot preserves bodies, leases and message groups (S2, S42)") {
  PeerAway stage;
  {
    Node& node = stage.cluster.node(stage.leader);
    const Queue orders = node.create_queue("orders", {.visibility_timeout = 300s}).value();
    for (int i = 0; i < 10; ++i) REQUIRE(orders.send("order " + std::to_string(i)));
    REQUIRE(orders.receive({.max_messages = 3}).value().size() == 3);
    const Queue line =
        node.create_queue("line", {.type = QueueType::fifo, .visibility_timeout = 300s}).value();
    for (const char* body : {"a1", "a2", "b1"}) REQUIRE(line.send(body, {.group_id = std::string(body, 1)}));
    REQUIRE(line.receive({.max_messages = 1}).value().front().body() == "a1");
  }
  become_even(stage.cluster);
  stage.leave();
  REQUIRE(stage.cluster.start(stage.away));
  become_even(stage.cluster);
  REQUIRE(stage.states_received() >= 1);
  stage.let_it_lead();

  Node& node = stage.cluster.node(stage.away);
  const Queue orders = node.open_queue("orders").value();
  const auto rest = orders.receive({.max_messages = 100}).value();
  REQUIRE(rest.size() == 7);
  CHECK(rest.front().body() == "order 3");
  CHECK(rest.back().body() == "order 9");
  const Queue line = node.open_queue("line").value();
  const auto other = line.receive({.max_messages = 10}).value();
  REQUIRE(other.size() == 1);
  CHECK(other.front().body() == "b1");
  stage.cluster.scheduler().run_for(310s);
  const auto again = line.receive({.max_messages = 1}).value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().receive_count() == 2);
}

TEST_CASE("a peer that missed trimmed catalog entries installs a catalog snapshot") {
  PeerAway stage;
  become_even(stage.cluster);
  const LogIndex had = stage.cluster.progress(stage.away, catalog_shard).last;
  stage.cluster.kill(stage.away);
  for (int i = 0; i < 5; ++i)
    REQUIRE(stage.cluster.node(stage.leader).create_queue("late-" + std::to_string(i)));
  stage.cluster.scheduler().run_for(1s);
  const std::size_t other = 3 - stage.leader - stage.away;
  REQUIRE(stage.cluster.close(other));
  REQUIRE(stage.cluster.close(stage.leader));
  for (const std::size_t peer : {other, stage.leader}) {
    REQUIRE(stage.cluster.start(peer));
    REQUIRE(stage.cluster.progress(peer, catalog_shard).first > next(had));
  }
  REQUIRE(stage.cluster.start(stage.away));
  become_even(stage.cluster);
  CHECK(stage.states_received() >= 1);
  stage.let_it_lead();
  CHECK(stage.cluster.node(stage.away).open_queue("late-4"));
}

TEST_CASE("queues are served after a peer that lacks the data snapshot is elected catalog leader") {
  PeerAway stage(1, 5);
  stage.come_back_in_vain();
  // Only the restarted peer reaches a majority. It becomes the catalog leader, and the data shard has no
  // leader.
  const auto led = [&] { return stage.cluster.observer(stage.away).times(NodeEvent::leading); };
  const std::uint64_t before = led();
  stage.cluster.kill(stage.leader);
  for (std::size_t from = 0; from < 5; ++from) {
    for (std::size_t to = 0; to < 5; ++to) {
      if (from != to && from != stage.away && to != stage.away) stage.cluster.cut(from, to);
    }
  }
  auto& scheduler = stage.cluster.scheduler();
  REQUIRE(scheduler.run_until([&] { return led() > before; }, scheduler.now() + 30s));
  stage.cluster.heal();

  const auto second = stage.cluster.leader(5s);
  REQUIRE(second);
  CHECK(*second != stage.away);
  CHECK(stage.cluster.node(*second).create_queue("more"));
  CHECK(stage.states_received() == 0);
}

TEST_CASE("a closing leader transfers both shards to one peer that has the data") {
  PeerAway stage(1, 5);
  // Among equally up-to-date peers, the last one is chosen as the transfer target.
  if (stage.leader != 3) REQUIRE(stage.cluster.node(stage.leader).transfer_leadership(4));
  stage.leader = stage.cluster.leader().value();
  REQUIRE(stage.leader == 3);
  stage.away = 4;
  stage.come_back_in_vain();
  const std::uint64_t before = stage.cluster.observer(stage.away).times(NodeEvent::leading);
  REQUIRE(stage.cluster.close(stage.leader));
  const auto second = stage.cluster.leader(5s);
  REQUIRE(second);
  CHECK(stage.cluster.node(*second).create_queue("more"));
  CHECK(stage.cluster.observer(stage.away).times(NodeEvent::leading) == before);
}
