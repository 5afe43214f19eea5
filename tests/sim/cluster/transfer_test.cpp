// A peer that needs trimmed log entries gets a snapshot from the leader while the shard stays available. The
// tests run in virtual time, through the public API.
#include <algorithm>
#include <string>
#include <utility>

#include "node/cluster/snapshots/snapshot_sender.hpp"
#include "peerq/base/limits.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// Checks that all peers have byte-identical state.
void must_agree(SimRig& rig) {
  REQUIRE(rig.converges());
  for (std::size_t i = 0; i < rig.size(); ++i) rig.isolate(i);
  rig.close_all();
  for (const ShardId shard : {catalog_shard, data_shard}) {
    const std::string first = rig.state(0, shard).value();
    for (std::size_t i = 1; i < rig.size(); ++i) {
      const bool is_same = rig.state(i, shard).value() == first;
      CHECK(is_same);
    }
  }
}

/// A cluster of three or more peers, one of which is taken down during the test. It writes a checkpoint about
/// every fifty messages, after which nearly all of the log is trimmed.
struct PeerAway : SimRig {
  explicit PeerAway(std::uint64_t seed = 1, std::size_t peers = 3)
      : SimRig({.seed = seed,
                .peers = peers,
                .node = {.memory_budget = 2 * 1024 * 1024},
                .log_cache_bytes = 1}) {
    create("filler");
  }

  void send(std::size_t count) { send_bodies(queue("filler"), numbered(count, std::string(10'000, 'f'))); }

  /// Kills one peer and sends about 4 MiB, so that every other peer trims the entries that it misses.
  void leave() {
    REQUIRE(converges());
    const LogIndex had = progress(away, data_shard).last;
    kill(away);
    run_for(2s);  // the log is no longer retained for it
    send(400);
    for (std::size_t i = 0; i < size(); ++i) {
      if (i != away) REQUIRE(progress(i, data_shard).first > next(had));
    }
  }

  /// Restarts the peer and runs until it has received part of the snapshot.
  void begin_transfer() {
    REQUIRE(start(away));
    REQUIRE(run_until([this] { return states().chunks >= 5; }));
    CHECK(states_received() == 0);
  }

  /// Takes the peer down and restarts it. Its catalog is up to date, but every data snapshot is corrupted in
  /// transit until the links are restored.
  void come_back_in_vain() {
    leave();
    set_links({.damages = 1});
    REQUIRE(start(away));
    run_for(1s);
  }

  std::uint64_t states_received() const { return times(away, NodeEvent::state_received); }

  void catch_up_by_snapshot() {
    REQUIRE(converges());
    REQUIRE(states_received() >= 1);
  }

  /// Kills and restarts each leader until the peer that was down is elected.
  void let_it_lead() {
    for (int tries = 0; tries < 30; ++tries) {
      const std::size_t elected = await_leader();
      if (elected == away) return;
      kill(elected);
      REQUIRE(leader());
      REQUIRE(start(elected));
      REQUIRE(converges());
    }
    FAIL("it never leads");
  }

  std::size_t away = follower;
};

}  // namespace

TEST_CASE("a peer that was down while the log was trimmed installs a snapshot and converges") {
  PeerAway rig(GENERATE(1U, 2U, 3U));
  rig.leave();
  rig.begin_transfer();
  rig.send(50);  // during the transfer
  rig.catch_up_by_snapshot();
  CHECK(rig.times(rig.away, NodeEvent::shard_stopped) == 0);
  must_agree(rig);
}

TEST_CASE("the snapshot bytes in flight are bounded regardless of the snapshot's size (S52)") {
  PeerAway rig;
  rig.leave();
  rig.send(600);
  REQUIRE(rig.start(rig.away));
  rig.catch_up_by_snapshot();
  CHECK(rig.states().chunks > 2 * limits::state_chunks_ahead);
  CHECK(rig.states().bytes_max <= (limits::state_chunks_ahead + 1) * limits::state_chunk_size);
}

TEST_CASE("a peer gets a snapshot from the next leader when the first one dies during the transfer") {
  PeerAway rig(GENERATE(1U, 2U, 3U));
  rig.leave();
  rig.begin_transfer();
  rig.kill(rig.first);
  // The quorum needs both remaining peers, and one of them lacks the start of the log.
  REQUIRE(rig.leader(SimRig::patience));
  // The peer's log resumes after the snapshot shortly before the snapshot is installed.
  CHECK(rig.run_until([&] { return rig.states_received() >= 1; }));
  REQUIRE(rig.start(rig.first));
  must_agree(rig);
}

TEST_CASE("a peer that restarts during a snapshot transfer starts the transfer again") {
  PeerAway rig;
  rig.leave();
  rig.begin_transfer();
  rig.crash(rig.away, GENERATE(false, true));
  rig.run_for(100ms);
  REQUIRE(rig.start(rig.away));
  rig.catch_up_by_snapshot();
  must_agree(rig);
}

TEST_CASE("a snapshot transfer to a full disk completes once there is free space") {
  PeerAway rig;
  rig.leave();
  rig.begin_transfer();
  rig.disk(rig.away).set_full(true);
  rig.run_for(3s);
  CHECK(rig.states_received() == 0);
  rig.disk(rig.away).set_full(false);
  must_agree(rig);
}

TEST_CASE("a snapshot transfer resumes after broken connections") {
  PeerAway rig;
  rig.leave();
  rig.set_links({.delay = {100us, 5ms}, .breaks = 40});
  REQUIRE(rig.start(rig.away));
  rig.catch_up_by_snapshot();
  rig.set_links({});
  must_agree(rig);
}

TEST_CASE("a snapshot transfer resumes from its last position after a ten-second partition") {
  PeerAway rig;
  rig.leave();
  rig.begin_transfer();
  rig.isolate(rig.away);
  rig.run_for(10s);
  constexpr std::uint64_t none = 1'000;
  std::uint64_t first = none;
  rig.set_links({.alter = [&first](std::size_t, port::PeerEnvelope& word) {
    if (const auto* chunk = std::get_if<port::SnapshotChunk>(&word.what))
      first = std::min(first, chunk->chunk);
  }});
  rig.heal();
  rig.catch_up_by_snapshot();
  rig.set_links({});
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
  PeerAway rig;
  rig.leave();
  rig.set_links({.damages = 2});
  REQUIRE(rig.start(rig.away));
  rig.run_for(3s);
  CHECK(rig.states_received() == 0);
  CHECK_FALSE(rig.observer(rig.away).lines(LogLevel::warning).empty());
  rig.set_links({});
  must_agree(rig);
  CHECK(rig.states_received() >= 1);
}

TEST_CASE("a lost snapshot offer is repeated within an election timeout (I16)") {
  PeerAway rig;
  rig.leave();
  bool is_lost = false;
  rig.set_links({.alter = [&is_lost](std::size_t, port::PeerEnvelope& word) {
    if (std::holds_alternative<port::SnapshotOffer>(word.what) && !std::exchange(is_lost, true))
      word.what = port::StatusReport{.may_lead = true};
  }});
  REQUIRE(rig.start(rig.away));
  CHECK(rig.run_until([&] { return is_lost; }));
  CHECK(rig.run_until([&] { return rig.states().chunks > 0; }, 300ms));
}

TEST_CASE("a failed snapshot transfer is retried after about one second (I16)") {
  PeerAway rig(GENERATE(1U, 2U, 3U));
  rig.leave();
  rig.set_links({.delay = {20ms, 60ms}, .damages = 1});
  REQUIRE(rig.start(rig.away));
  const auto has_failed = [&] { return !rig.observer(rig.away).lines(LogLevel::warning).empty(); };
  REQUIRE(rig.run_until(has_failed));
  rig.set_links({});
  bool has_asked = false;
  rig.overhear([&has_asked](std::size_t, const port::PeerEnvelope& word) {
    has_asked = has_asked || std::holds_alternative<port::SnapshotRequest>(word.what);
  });
  CHECK_FALSE(rig.run_until([&] { return has_asked; }, 900ms));
  CHECK(rig.run_until([&] { return has_asked; }, 400ms));
}

TEST_CASE("a snapshot preserves bodies, leases and message groups (S2, S42)") {
  PeerAway rig;
  const Queue orders = rig.create("orders", {.visibility_timeout = 300s});
  send_bodies(orders, numbered(10));
  REQUIRE(orders.receive({.max_messages = 3}).value().size() == 3);
  const Queue line = rig.create("line", {.type = QueueType::fifo, .visibility_timeout = 300s});
  for (const char* body : {"a1", "a2", "b1"}) REQUIRE(line.send(body, {.group_id = std::string(body, 1)}));
  REQUIRE(line.receive({.max_messages = 1}).value().front().body() == "a1");
  rig.leave();
  REQUIRE(rig.start(rig.away));
  rig.catch_up_by_snapshot();
  rig.let_it_lead();

  CHECK(receive_bodies(rig.queue("orders")) == Bodies{"3", "4", "5", "6", "7", "8", "9"});
  CHECK(receive_bodies(rig.queue("line")) == Bodies{"b1"});
  rig.run_for(310s);
  const auto again = rig.queue("line").receive({.max_messages = 1}).value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().receive_count() == 2);
}

TEST_CASE("a peer that missed trimmed catalog entries installs a catalog snapshot") {
  PeerAway rig;
  REQUIRE(rig.converges());
  const LogIndex had = rig.progress(rig.away, catalog_shard).last;
  rig.kill(rig.away);
  for (int i = 0; i < 5; ++i) rig.create("late-" + std::to_string(i));
  rig.run_for(1s);
  REQUIRE(rig.close(rig.third));
  REQUIRE(rig.close(rig.first));
  for (const std::size_t peer : {rig.third, rig.first}) {
    REQUIRE(rig.start(peer));
    REQUIRE(rig.progress(peer, catalog_shard).first > next(had));
  }
  REQUIRE(rig.start(rig.away));
  rig.catch_up_by_snapshot();
  rig.let_it_lead();
  CHECK(rig.node(rig.away).open_queue("late-4"));
}

TEST_CASE("queues are served after a peer that lacks the data snapshot is elected catalog leader") {
  PeerAway rig(1, 5);
  rig.come_back_in_vain();
  // Only the restarted peer reaches a majority. It becomes the catalog leader, and the data shard has no
  // leader.
  const auto led = [&] { return rig.times(rig.away, NodeEvent::leading); };
  const std::uint64_t before = led();
  rig.kill(rig.first);
  rig.cut_to_star(rig.away);
  REQUIRE(rig.run_until([&] { return led() > before; }));
  rig.heal();

  const auto second = rig.leader(5s);
  REQUIRE(second);
  CHECK(*second != rig.away);
  CHECK(rig.node(*second).create_queue("more"));
  CHECK(rig.states_received() == 0);
}

TEST_CASE("a closing leader transfers both shards to one peer that has the data") {
  PeerAway rig(1, 5);
  // Among equally up-to-date peers, the last one is chosen as the transfer target.
  rig.make_leader(3);
  REQUIRE(rig.leader() == 3);
  rig.away = 4;
  rig.come_back_in_vain();
  const std::uint64_t before = rig.times(rig.away, NodeEvent::leading);
  REQUIRE(rig.close(3));
  const auto second = rig.leader(5s);
  REQUIRE(second);
  CHECK(rig.node(*second).create_queue("more"));
  CHECK(rig.times(rig.away, NodeEvent::leading) == before);
}

}  // namespace peerq::test
