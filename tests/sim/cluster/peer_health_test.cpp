// What the status and the log say about quorum, reachability and peers that fall behind, in virtual time.
#include <algorithm>
#include <string>

#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// The tests give `sick` a problem.
struct WatchedPeers : SimRig {
  explicit WatchedPeers(const testkit::SimClusterOptions& options = {}) : SimRig(options) {
    prepare("orders");
    send();
  }
  void send() {
    REQUIRE(queue("orders").send("one"));
    run_for(2s);
  }
  void check_everywhere(PeerProblem problem) {
    for (std::size_t asked = 0; asked < 3; ++asked) {
      CAPTURE(asked, first, sick);
      CHECK(row_at(asked, sick).problem == problem);
      CHECK(row_at(asked, sick).reachable == true);
      CHECK(row_at(asked, third).problem == PeerProblem::none);
      CHECK(status_at(asked).has_quorum);
    }
  }

  const std::size_t sick = follower;
};

}  // namespace

TEST_CASE("every peer's status reports the unreachable peers and whether there is a quorum") {
  WatchedPeers rig;
  rig.check_everywhere(PeerProblem::none);
  rig.isolate(rig.sick);
  rig.run_for(4s);
  for (const std::size_t asked : {rig.first, rig.third}) {
    CHECK(rig.status_at(asked).has_quorum);
    CHECK(rig.row_at(asked, rig.sick).reachable == false);
    CHECK(rig.row_at(asked, rig.third).reachable == true);
  }
  CHECK_FALSE(rig.status_at(rig.sick).has_leader);
  CHECK_FALSE(rig.status_at(rig.sick).has_quorum);
  CHECK(rig.row_at(rig.sick, rig.first).reachable == false);
  CHECK(rig.row_at(rig.sick, rig.third).reachable == false);

  rig.kill(rig.third);
  rig.run_for(2s);
  CHECK_FALSE(rig.status_at(rig.first).has_quorum);
  CHECK(rig.row_at(rig.first, rig.third).reachable == false);
}

TEST_CASE("the status, the metrics and the log say when the cluster survives no loss") {
  WatchedPeers rig({.full_stack = true});
  const auto check_tolerated = [&](std::uint32_t count) {
    for (const std::size_t asked : {rig.first, rig.third}) {
      CHECK(rig.status_at(asked).tolerated_failures == count);
      CHECK(redundancy_warning(rig.status_at(asked)).empty() == (count != 0));
      CHECK(rig.node(asked).metrics().value().tolerated_failures == count);
    }
  };
  const auto warnings = [&](std::string_view text) {
    return rig.lines_containing(rig.first, LogLevel::warning, text);
  };
  check_tolerated(1);
  rig.kill_and_restart(rig.sick);
  rig.run_for(10s);
  CHECK(warnings("survives no loss") == 0);

  rig.isolate(rig.sick);
  rig.run_for(20s);
  check_tolerated(0);
  CHECK(warnings("survives no loss of a voter, because only a bare majority of its 3 voters works") == 1);
  rig.heal();
  rig.run_for(5s);
  check_tolerated(1);
  CHECK(rig.lines_containing(rig.first, LogLevel::info, "survives the loss of a voter again") == 1);

  REQUIRE(rig.node(rig.first).remove_peer(rig.sick + 1));
  rig.run_for(10s);
  check_tolerated(0);
  CHECK(warnings("survives no loss of a voter, because it has only 2") == 1);
}

TEST_CASE("R48 the winner logs each election, and a long pause as a warning") {
  WatchedPeers rig;
  const auto lines = [&](std::size_t peer, const std::string& text) {
    return rig.lines_containing(peer, LogLevel::info, text);
  };
  const std::string former = "ms after peer " + std::to_string(rig.first + 1) + " was last known to lead";
  const std::size_t earlier = lines(rig.third, "was elected");
  rig.make_leader(rig.sick);
  rig.run_for(10s);
  CHECK(lines(rig.sick, former) == 2);  // the catalog and the data shard
  CHECK(lines(rig.third, "was elected") == earlier + 1);
  CHECK(lines(rig.third, "data shard: peer " + std::to_string(rig.sick + 1) + " was elected leader in term " +
                             std::to_string(rig.status().term)) == 1);

  const auto warnings = [&] {
    return rig.lines_containing(rig.first, LogLevel::warning, "data shard: this peer was elected") +
           rig.lines_containing(rig.third, LogLevel::warning, "data shard: this peer was elected");
  };
  CHECK(warnings() == 0);
  rig.isolate(rig.first);
  rig.kill(rig.sick);
  rig.run_for(3s);
  rig.heal();
  rig.run_for(5s);
  CHECK(warnings() == 1);
}

TEST_CASE("a follower's full or stalled disk is named in the status and the logs, until it recovers (S54)") {
  WatchedPeers rig;
  const bool is_full = GENERATE(true, false);
  testkit::SimDisk& disk = rig.disk(rig.sick);
  // A simulated sync holds up every sync that is in progress when it begins: the others must be done by then.
  for (const std::size_t peer : {rig.first, rig.third}) rig.disk(peer).set_log_sync({1us, 1us});
  if (is_full) disk.set_full(true);
  if (!is_full) disk.set_log_sync({4s, 4s});
  rig.after(1s, [&disk] { disk.set_log_sync({100us, 1ms}); });
  // Other executor queues run inside a simulated sync, so the status is read from the leader's reports.
  PeerProblem told = PeerProblem::none;
  rig.overhear([&](std::size_t, const port::PeerEnvelope& word) {
    const auto* report = std::get_if<port::StatusReport>(&word.what);
    if (report == nullptr || !report->view) return;
    for (const port::PeerView& peer : report->view->peers) {
      if (peer.server.id == PeerId(rig.sick + 1)) told = std::max(told, peer.problem);
    }
  });
  rig.send();
  CHECK(told == (is_full ? PeerProblem::disk_full : PeerProblem::disk_stalled));
  rig.overhear({});
  const std::string cause = is_full ? " has a full disk; free space" : " has a disk that does not complete";
  CHECK(rig.lines_containing(rig.sick, LogLevel::warning, "this peer" + cause) > 0);
  CHECK(rig.lines_containing(rig.first, LogLevel::warning, "peer " + std::to_string(rig.sick + 1) + cause) >
        0);
  if (is_full) rig.check_everywhere(PeerProblem::disk_full);

  disk.set_full(false);
  rig.run_for(10s);
  rig.check_everywhere(PeerProblem::none);
  CHECK(rig.row_at(rig.first, rig.sick).lag == 0);
  CHECK(rig.lines_containing(rig.first, LogLevel::info, "has recovered") > 0);
}

TEST_CASE("there is no quorum while both followers cannot store entries") {
  WatchedPeers rig;
  rig.disk(rig.sick).set_full(true);
  rig.disk(rig.third).set_full(true);
  REQUIRE_FALSE(rig.queue_at(rig.first, "orders").send("two", {.timeout = 1s}));
  for (std::size_t asked = 0; asked < 3; ++asked) CHECK_FALSE(rig.status_at(asked).has_quorum);
}

TEST_CASE("a peer whose disk is full closes promptly and says why it could not write (S54)") {
  WatchedPeers rig;
  rig.disk(rig.sick).set_full(true);
  rig.send();
  CHECK(rig.close(rig.sick, 2s).error() == errc::storage_full);
}

TEST_CASE("a peer that starts from an old copy is rebuilt, but only with a majority of the others") {
  WatchedPeers rig;
  // The third peer preserves the leader's quorum, but stores nothing.
  rig.disk(rig.third).set_full(true);
  // The copy lacks the last entry of the data log, which the peer has acknowledged.
  port::LogWrite write;
  write.shard = data_shard;
  write.cut_from = rig.progress(rig.sick, data_shard).last;
  rig.kill(rig.sick);
  REQUIRE(rig.disk(rig.sick).log().commit({write}));
  REQUIRE(rig.start(rig.sick));
  rig.run_for(3s);
  CHECK(rig.lines_containing(rig.sick, LogLevel::error, "old copy of its directory") > 0);
  CHECK(rig.row_at(rig.sick, rig.sick).problem == PeerProblem::old_copy);
  CHECK(rig.times(rig.sick, NodeEvent::shard_rebuilt) == 0);
  CHECK(rig.lines_containing(rig.first, LogLevel::warning, "old copy of its directory") > 0);
  CHECK(rig.row_at(rig.first, rig.sick).problem == PeerProblem::old_copy);

  rig.disk(rig.third).set_full(false);
  rig.run_for(10s);
  CHECK(rig.times(rig.sick, NodeEvent::shard_rebuilt) == 1);
  rig.check_everywhere(PeerProblem::none);
  CHECK(rig.status_at(rig.sick).digest == rig.status_at(rig.first).digest);
}

TEST_CASE("a peer whose version is too old is reported in the status and the leader's log (S53)") {
  WatchedPeers rig;
  REQUIRE(rig.close(rig.sick));
  REQUIRE(rig.queue_at(rig.first, "orders").send("two"));
  rig.set_versions(rig.sick, {.newest = engine::entry_version_floor - 1});
  REQUIRE(rig.start(rig.sick));
  rig.send();
  rig.check_everywhere(PeerProblem::version_too_old);
  CHECK(rig.lines_containing(rig.first, LogLevel::warning, "upgrade it") > 0);
}

TEST_CASE("the status reports a peer that is receiving a snapshot or is not applying entries") {
  WatchedPeers rig({.log_cache_bytes = 0});
  const bool needs_snapshot = GENERATE(true, false);
  if (needs_snapshot) {
    rig.kill(rig.sick);
    for (int i = 0; i < 2; ++i) rig.send();
    // Each clean close writes a checkpoint and trims the log.
    for (const std::size_t peer : {rig.third, rig.first}) rig.restart(peer);
    rig.run_for(3s);
    if (rig.leader() != rig.first) std::swap(rig.first, rig.third);
  }
  rig.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    if (auto* chunk = std::get_if<port::SnapshotChunk>(&word.what)) chunk->stream = 1;
    auto* const append = raft_message<port::AppendEntries>(word);
    if (append != nullptr && to == rig.sick) append->committed = {};
  }});
  if (needs_snapshot) REQUIRE(rig.start(rig.sick));
  rig.send();
  rig.run_for(6s);
  rig.check_everywhere(needs_snapshot ? PeerProblem::receiving_snapshot : PeerProblem::not_applying);
}

}  // namespace peerq::test
