// What the status and the log say about quorum, reachability and peers that fall behind, in virtual time.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>
#include <string_view>

#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

struct WatchedCluster {
  explicit WatchedCluster(const testkit::SimClusterOptions& options = {}) : cluster(options) {
    for (std::size_t i = 0; i < 3; ++i) REQUIRE(cluster.start(i));
    REQUIRE(cluster.leader());
    run(1s);
    leader = cluster.leader().value();
    sick = (leader + 1) % 3;
    other = (leader + 2) % 3;
    REQUIRE(cluster.node(leader).create_queue("orders"));
    send();
  }
  void run(std::chrono::milliseconds time) { cluster.scheduler().run_for(time); }
  void send() {
    REQUIRE(cluster.node(leader).open_queue("orders").value().send("one"));
    run(2s);
  }
  ClusterStatus status(std::size_t asked) { return cluster.node(asked).cluster_status().value(); }
  PeerStatus row(std::size_t asked, std::size_t peer) {
    const auto peers = status(asked).peers;
    const auto found = std::find_if(peers.begin(), peers.end(),
                                    [peer](const PeerStatus& one) { return one.id == peer + 1; });
    REQUIRE(found != peers.end());
    return *found;
  }
  bool has_logged(std::size_t peer, std::string_view text, LogLevel level = LogLevel::warning) const {
    const auto lines = cluster.observer(peer).lines(level);
    return std::any_of(lines.begin(), lines.end(),
                       [text](const std::string& line) { return line.find(text) != std::string::npos; });
  }
  void check_everywhere(PeerProblem problem) {
    for (std::size_t asked = 0; asked < 3; ++asked) {
      CAPTURE(asked, leader, sick);
      CHECK(row(asked, sick).problem == problem);
      CHECK(row(asked, sick).reachable == true);
      CHECK(row(asked, other).problem == PeerProblem::none);
      CHECK(status(asked).has_quorum);
    }
  }
  /// Restarts `sick` without the last entry of its data log, which it has acknowledged.
  void restart_from_old_copy() {
    const LogIndex last = cluster.progress(sick, data_shard).last;
    cluster.kill(sick);
    port::LogWrite write;
    write.shard = data_shard;
    write.cut_from = last;
    REQUIRE(cluster.disk(sick).log().commit({write}));
    REQUIRE(cluster.start(sick));
  }

  SimCluster cluster;
  std::size_t leader = 0;
  std::size_t sick = 0;
  std::size_t other = 0;
};

}  // namespace

TEST_CASE("every peer's status reports the unreachable peers and whether there is a quorum") {
  WatchedCluster stage;
  stage.check_everywhere(PeerProblem::none);
  for (const std::size_t peer : {stage.leader, stage.other}) {
    stage.cluster.cut(peer, stage.sick);
    stage.cluster.cut(stage.sick, peer);
  }
  stage.run(4s);
  for (const std::size_t asked : {stage.leader, stage.other}) {
    CHECK(stage.status(asked).has_quorum);
    CHECK(stage.row(asked, stage.sick).reachable == false);
    CHECK(stage.row(asked, stage.other).reachable == true);
  }
  CHECK_FALSE(stage.status(stage.sick).has_leader);
  CHECK_FALSE(stage.status(stage.sick).has_quorum);
  CHECK(stage.row(stage.sick, stage.leader).reachable == false);
  CHECK(stage.row(stage.sick, stage.other).reachable == false);

  stage.cluster.kill(stage.other);
  stage.run(2s);
  CHECK_FALSE(stage.status(stage.leader).has_quorum);
  CHECK(stage.row(stage.leader, stage.other).reachable == false);
}

TEST_CASE("a follower's full or stalled disk is named in the status and the logs, until it recovers (S54)") {
  WatchedCluster stage;
  const bool is_full = GENERATE(true, false);
  testkit::SimDisk& disk = stage.cluster.disk(stage.sick);
  // A simulated sync holds up every sync that is in progress when it begins: the others must be done by then.
  for (const std::size_t peer : {stage.leader, stage.other})
    stage.cluster.disk(peer).set_log_sync({1us, 1us});
  if (is_full) disk.set_full(true);
  if (!is_full) disk.set_log_sync({4s, 4s});
  stage.cluster.scheduler().after(1s, [&disk] { disk.set_log_sync({100us, 1ms}); });
  // Other executor queues run inside a simulated sync, so the status is read from the leader's reports.
  PeerProblem told = PeerProblem::none;
  stage.cluster.overhear([&](std::size_t, const port::PeerEnvelope& word) {
    const auto* report = std::get_if<port::StatusReport>(&word.what);
    if (report == nullptr || !report->view) return;
    for (const port::PeerView& peer : report->view->peers) {
      if (peer.server.id == PeerId(stage.sick + 1)) told = std::max(told, peer.problem);
    }
  });
  stage.send();
  CHECK(told == (is_full ? PeerProblem::disk_full : PeerProblem::disk_stalled));
  stage.cluster.overhear({});
  const std::string cause = is_full ? " has a full disk; free space" : " has a disk that does not complete";
  CHECK(stage.has_logged(stage.sick, "this peer" + cause));
  CHECK(stage.has_logged(stage.leader, "peer " + std::to_string(stage.sick + 1) + cause));
  if (is_full) stage.check_everywhere(PeerProblem::disk_full);

  disk.set_full(false);
  stage.run(10s);
  stage.check_everywhere(PeerProblem::none);
  CHECK(stage.row(stage.leader, stage.sick).lag == 0);
  CHECK(stage.has_logged(stage.leader, "has recovered", LogLevel::info));
}

TEST_CASE("there is no quorum while both followers cannot store entries") {
  WatchedCluster stage;
  stage.cluster.disk(stage.sick).set_full(true);
  stage.cluster.disk(stage.other).set_full(true);
  REQUIRE_FALSE(stage.cluster.node(stage.leader).open_queue("orders").value().send("two", {.timeout = 1s}));
  for (std::size_t asked = 0; asked < 3; ++asked) CHECK_FALSE(stage.status(asked).has_quorum);
}

TEST_CASE("a peer whose disk is full closes promptly and says why it could not write (S54)") {
  WatchedCluster stage;
  stage.cluster.disk(stage.sick).set_full(true);
  stage.send();
  CHECK(stage.cluster.close(stage.sick, 2s).error() == errc::storage_full);
}

TEST_CASE("a peer that starts from an old copy is rebuilt, but only with a majority of the others") {
  WatchedCluster stage;
  // The third peer preserves the leader's quorum, but stores nothing.
  stage.cluster.disk(stage.other).set_full(true);
  stage.restart_from_old_copy();
  stage.run(3s);
  CHECK(stage.has_logged(stage.sick, "old copy of its directory", LogLevel::error));
  CHECK(stage.row(stage.sick, stage.sick).problem == PeerProblem::old_copy);
  CHECK(stage.cluster.observer(stage.sick).times(NodeEvent::shard_rebuilt) == 0);
  CHECK(stage.has_logged(stage.leader, "old copy of its directory"));
  CHECK(stage.row(stage.leader, stage.sick).problem == PeerProblem::old_copy);

  stage.cluster.disk(stage.other).set_full(false);
  stage.run(10s);
  CHECK(stage.cluster.observer(stage.sick).times(NodeEvent::shard_rebuilt) == 1);
  stage.check_everywhere(PeerProblem::none);
  CHECK(stage.status(stage.sick).digest == stage.status(stage.leader).digest);
}

TEST_CASE("a peer whose version is too old is reported in the status and the leader's log (S53)") {
  WatchedCluster stage;
  REQUIRE(stage.cluster.close(stage.sick));
  const Queue orders = stage.cluster.node(stage.leader).open_queue("orders").value();
  REQUIRE(orders.retry_now(std::vector{orders.send("two").value().id}));
  stage.cluster.set_versions(stage.sick, {.newest = engine::entry_version_floor});
  REQUIRE(stage.cluster.start(stage.sick));
  stage.send();
  stage.check_everywhere(PeerProblem::version_too_old);
  CHECK(stage.has_logged(stage.leader, "upgrade it"));
}

TEST_CASE("the status reports a peer that is receiving a snapshot or is not applying entries") {
  WatchedCluster stage({.log_cache_bytes = 0});
  const bool needs_snapshot = GENERATE(true, false);
  if (needs_snapshot) {
    stage.cluster.kill(stage.sick);
    for (int i = 0; i < 2; ++i) stage.send();
    // Each clean close writes a checkpoint and trims the log.
    for (const std::size_t peer : {stage.other, stage.leader}) {
      REQUIRE(stage.cluster.close(peer));
      REQUIRE(stage.cluster.start(peer));
    }
    stage.run(3s);
    if (stage.cluster.leader() != stage.leader) std::swap(stage.leader, stage.other);
  }
  stage.cluster.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    if (auto* chunk = std::get_if<port::SnapshotChunk>(&word.what)) chunk->stream = 1;
    auto* const message = std::get_if<port::PeerMessage>(&word.what);
    auto* const append = message == nullptr ? nullptr : std::get_if<port::AppendEntries>(&message->body);
    if (append != nullptr && to == stage.sick) append->committed = {};
  }});
  if (needs_snapshot) REQUIRE(stage.cluster.start(stage.sick));
  stage.send();
  stage.run(6s);
  stage.check_everywhere(needs_snapshot ? PeerProblem::receiving_snapshot : PeerProblem::not_applying);
  stage.cluster.set_links({});
}
