// Cluster membership, in virtual time: peers are added, promoted, removed and replaced while the cluster
// runs, and a new leader completes any pending change.
#include <algorithm>
#include <random>
#include <string>

#include "adapters/replication/configuration.hpp"
#include "call/forwarder.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// Waits until no membership change is pending and there are `voters` voters. Returns false on timeout.
bool settles_with(SimRig& rig, std::size_t voters) {
  return rig.poll_until([&] { return rig.status().is_settled() && rig.voter_ids().size() == voters; });
}

bool has_left(SimRig& rig, std::size_t peer) {
  return !std::ranges::contains(rig.status().peers, rig.address(peer), &PeerStatus::address);
}

/// Whether the latest configuration in the log of `at`, committed or not, includes `peer`.
bool log_names(const SimRig& rig, std::size_t at, ShardId shard, PeerId peer) {
  port::Log& log = rig.store(at)->log();
  const auto state = log.state(shard).value();
  std::string newest = state.snapshot.configuration;
  REQUIRE(log.read(shard, state.first, state.last, [&](const port::LogRecord& record) {
    if (record.type == port::EntryType::change) newest = as_text(record.body.bytes());
    return Result<void>();
  }));
  return std::ranges::contains(replication::decode_configuration(as_bytes(newest)).value(), peer,
                               &port::Server::id);
}

void check_logs_wait_for(SimRig& rig, std::size_t peer) {
  const std::size_t leader = rig.await_leader();
  REQUIRE(rig.observer(leader).lines(LogLevel::error).size() == 1);
  CHECK(rig.lines_containing(leader, LogLevel::error, "waiting for peer " + std::to_string(peer + 1)) == 1);
}

/// Records leader changes and forwards nothing.
class Hearing final : public node::Forwarder {
 public:
  void take(std::shared_ptr<node::Request>) override {}
  void forward_cancellation(const node::Cancellation&) override {}
  void leader_changed(node::LeaderChange change) override { heard_.push_back(change.peer); }
  const std::vector<PeerId>& heard() const noexcept { return heard_; }

 private:
  std::vector<PeerId> heard_;
};

}  // namespace

TEST_CASE("a joining peer catches up and then becomes a voter") {
  SimRig rig({.peers = 4, .founders = 3});
  send_bodies(rig.create("orders"), numbered(50));
  REQUIRE(rig.leading().add_peer(rig.address(3)));
  REQUIRE(rig.leading().add_peer(rig.address(3)));  // idempotent
  CHECK(rig.row(3).stage == PeerStage::awaited);
  CHECK_FALSE(rig.status().is_settled());
  rig.join(3);
  REQUIRE(settles_with(rig, 4));
  CHECK(rig.row(3).id == 4);
  rig.run_for(1s);
  CHECK(rig.progress(3, data_shard).applied == rig.progress(rig.await_leader(), data_shard).applied);
}

TEST_CASE("the forwarder is notified of the leader again after a membership change") {
  SimRig rig({.peers = 4, .founders = 3});
  const auto hearing = std::make_shared<Hearing>();
  rig.local_node(rig.follower).root()->set_forwarder(hearing);
  rig.run_for(1s);
  const std::size_t before = hearing->heard().size();
  rig.add_and_join(3);
  REQUIRE(settles_with(rig, 4));
  REQUIRE(rig.leader() == rig.first);
  REQUIRE(hearing->heard().size() > before);
  CHECK(hearing->heard().back() == PeerId(rig.first + 1));
}

TEST_CASE("the status reports a peer's lag in entries and bytes, and equal digests for equal states") {
  SimRig rig;
  const Queue queue = rig.create("orders");
  rig.run_for(1s);
  rig.kill(rig.follower);
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::string(1000, 'x')));
  CHECK(rig.row(rig.follower).lag.value() >= 20);
  CHECK(rig.row(rig.follower).lag_bytes.value() >= 20 * 1000);
  CHECK(rig.row(rig.follower).lag_bytes.value() < 20 * 2000);
  CHECK(rig.row(rig.first).lag_bytes == 0);

  REQUIRE(rig.start(rig.follower));
  rig.run_for(3s);
  const ClusterStatus first = rig.status();
  CHECK(rig.row(rig.follower).lag == 0);
  CHECK(rig.row(rig.follower).lag_bytes == 0);
  CHECK(first.digest.size() == 32);
  CHECK(first.digest != std::string(32, '0'));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    const ClusterStatus own = rig.status_at(peer);
    CHECK(own.applied == first.applied);
    CHECK(own.digest == first.digest);
  }
  REQUIRE(queue.send("more"));
  CHECK(rig.status().digest != first.digest);
}

TEST_CASE("a joining peer is not a voter until it has caught up on the catalog as well as the data shard") {
  bool is_held_back = true;
  SimRig rig({.peers = 4, .founders = 3});
  rig.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    const bool is_lost = is_held_back && to == 3 && word.shard == catalog_shard;
    if (is_lost) word.what = port::StatusReport{.may_lead = true};
  }});
  rig.add_and_join(3);
  rig.run_for(10s);
  CHECK(rig.row(3).lag == 0);
  CHECK(rig.row(3).stage == PeerStage::catching_up);
  CHECK_FALSE(rig.row(3).votes);
  CHECK_FALSE(rig.status().is_settled());
  is_held_back = false;
  CHECK(settles_with(rig, 4));
}

TEST_CASE("a catalog leader that has not joined the data shard yet transfers leadership") {
  SimRig rig({.peers = 4, .founders = 3});
  std::size_t from = 0;
  bool only_newcomer_asks = false;
  rig.overhear([&](std::size_t peer, const port::PeerEnvelope&) { from = peer; });
  rig.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    const bool asks_for_vote = raft_message<port::RequestVote>(word) != nullptr;
    const bool is_lost =
        word.shard == data_shard ? to == 3 : only_newcomer_asks && asks_for_vote && from != 3;
    if (is_lost) word.what = port::StatusReport{.may_lead = true};
  }});
  rig.add_and_join(3);
  rig.run_for(5s);
  REQUIRE(log_names(rig, 3, catalog_shard, PeerId(4)));
  REQUIRE(rig.progress(3, data_shard).last == LogIndex(0));

  only_newcomer_asks = true;
  rig.kill(rig.await_leader());
  const auto leads_catalog = [&] { return rig.times(3, NodeEvent::leading) > 0; };
  REQUIRE(rig.run_until(leads_catalog));
  only_newcomer_asks = false;
  CHECK(rig.leader(5s));
}

TEST_CASE("a leaving leader keeps leading until a remaining peer has both logs") {
  const ShardId late = GENERATE(data_shard, catalog_shard);
  bool is_held_back = true;
  SimRig rig({.peers = 2, .founders = 1});
  rig.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    if (is_held_back && to == 1 && word.shard == late) word.what = port::StatusReport{.may_lead = true};
  }});
  const Queue queue = rig.create("orders");
  REQUIRE(rig.leading().replace_peer(1, rig.address(1)));
  rig.join(1);
  const auto elected = rig.times(0, NodeEvent::leading);
  for (int i = 0; i < 100; ++i) {
    rig.run_for(100ms);
    CHECK(queue.within(50ms).pause());  // a catalog write
    CHECK(queue.within(50ms).purge());
  }
  CHECK(rig.serves(0));
  CHECK(rig.times(0, NodeEvent::leading) == elected);
  is_held_back = false;
  const auto follows = [&] { return rig.serves(1) && !rig.serves(0); };
  CHECK(rig.run_until(follows));
}

TEST_CASE("a membership change that waits for an unreachable peer logs that peer's id") {
  SimRig rig({.peers = 4, .founders = 3});
  rig.kill(rig.follower);
  rig.add_and_join(3);
  rig.run_for(20s);
  CHECK_FALSE(rig.status().is_settled());
  check_logs_wait_for(rig, rig.follower);
  REQUIRE(rig.start(rig.follower));
  CHECK(settles_with(rig, 4));
}

TEST_CASE("a learner does not vote until it is promoted") {
  SimRig rig({.peers = 4, .founders = 3});
  rig.add_and_join(3, {.votes = false});
  REQUIRE(settles_with(rig, 3));
  CHECK_FALSE(rig.row(3).votes);
  REQUIRE(rig.leading().promote_peer(4));
  CHECK(settles_with(rig, 4));
}

TEST_CASE("the next leader completes a pending membership change") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    SimRig rig({.seed = seed, .peers = 4, .founders = 3});
    rig.add_and_join(3);
    const std::size_t first = rig.await_leader();
    rig.kill(first);
    REQUIRE(rig.leader());
    REQUIRE(rig.start(first));
    CHECK(settles_with(rig, 4));
  }
}

TEST_CASE("a leader that is removed steps down, and the remaining peers continue") {
  SimRig rig;
  REQUIRE(rig.leading().remove_peer(rig.first + 1));
  rig.run_for(2s);
  rig.kill(rig.first);
  REQUIRE(settles_with(rig, 2));
  CHECK(has_left(rig, rig.first));
  CHECK(rig.leading().create_queue("orders"));
}

TEST_CASE("a leaving peer is removed from the data shard before the catalog, which controls admission") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    SimRig rig({.seed = seed});
    const PeerId gone(rig.follower + 1);
    REQUIRE(rig.leading().remove_peer(gone.value));
    CHECK(rig.poll_until([&] { return !log_names(rig, rig.first, catalog_shard, gone); }, 1ms));
    CHECK_FALSE(log_names(rig, rig.first, data_shard, gone));
  }
}

TEST_CASE("a removal that would lose the quorum is rejected with the reason") {
  SimRig rig;
  const std::size_t dead = rig.follower;
  const std::size_t alive = rig.third;
  rig.kill(dead);
  rig.run_for(3s);
  check_error(rig.leading().remove_peer(alive + 1).error(), errc::no_quorum, "2 voters, of which 1");
  CHECK(rig.leading().remove_peer(dead + 1));
  CHECK(settles_with(rig, 2));
}

TEST_CASE("a lost peer is replaced at another address and is never readmitted (S51)") {
  SimRig rig({.peers = 4, .founders = 3});
  rig.kill(rig.follower);
  REQUIRE(rig.leading().replace_peer(rig.follower + 1, rig.address(3)));
  REQUIRE(rig.leading().replace_peer(rig.follower + 1, rig.address(3)));
  CHECK(rig.row(rig.follower).stage == PeerStage::member);  // until its replacement has joined
  rig.join(3);
  REQUIRE(settles_with(rig, 3));
  CHECK(has_left(rig, rig.follower));
  CHECK(rig.admit(rig.follower).error() == errc::peer_rejected);
  CHECK(rig.leading().replace_peer(rig.follower + 1, rig.address(3)));  // already the desired membership
}

TEST_CASE("leadership is transferred on request, and a drained leader steps down") {
  SimRig rig;
  rig.make_leader(rig.follower);
  CHECK(rig.leader() == rig.follower);
  REQUIRE(rig.leading().drain_peer(rig.follower + 1));
  rig.run_for(3s);
  CHECK(rig.leader() != rig.follower);
  CHECK(rig.row(rig.follower).drained);
  CHECK(rig.leading().transfer_leadership(99).error() == errc::invalid_argument);
}

TEST_CASE("when two peers are removed at once, the dead one is removed first") {
  for (const std::size_t step : {1U, 2U}) {
    SimRig rig;
    const std::size_t dead = rig.nth(step);
    const std::size_t alive = (dead + step) % 3;
    rig.kill(dead);
    rig.run_for(3s);
    REQUIRE(rig.leading().remove_peer(dead + 1));
    REQUIRE(rig.leading().remove_peer(alive + 1));
    REQUIRE(settles_with(rig, 1));
    CHECK(rig.leading().create_queue("orders"));
  }
}

TEST_CASE("an unreachable learner is not promoted, even if its log is up to date") {
  SimRig rig({.peers = 2, .founders = 1});
  rig.add_and_join(1, {.votes = false});
  REQUIRE(settles_with(rig, 1));
  rig.run_for(2s);
  rig.kill(1);
  SECTION("unreachable for a long time: the promotion is rejected") {
    rig.run_for(3s);
    check_error(rig.leading().promote_peer(2).error(), errc::no_quorum,
                "with peer 2 there would be 2 voters, of which 1");
  }
  SECTION("unreachable only briefly: the promotion waits for it") {
    rig.run_for(500ms);
    REQUIRE(rig.leading().promote_peer(2));
    rig.run_for(5s);
    REQUIRE(rig.leader());
    CHECK(rig.leading().create_queue("orders"));
    REQUIRE(rig.start(1));
    CHECK(settles_with(rig, 2));
  }
}

TEST_CASE("a joining peer that dies while catching up is logged and does not block another one") {
  SimRig rig({.peers = 5, .founders = 3});
  rig.add_and_join(3);
  rig.kill(3);
  rig.add_and_join(4);
  rig.run_for(20s);
  CHECK(rig.row(4).votes);
  check_logs_wait_for(rig, 3);
  REQUIRE(rig.leading().remove_peer(4));
  CHECK(settles_with(rig, 4));
}

TEST_CASE("replacing a peer at its own address is rejected if the others have no quorum without it") {
  SimRig rig;
  const std::size_t dead = rig.follower;
  const std::size_t alive = rig.third;
  rig.kill(dead);
  rig.run_for(3s);
  check_error(rig.leading().replace_peer(alive + 1, rig.address(alive)).error(), errc::no_quorum,
              "own address there would be 3 voters, of which 1");
  CHECK(rig.leading().replace_peer(dead + 1, rig.address(dead)));
}

TEST_CASE("a peer being replaced at its own address does not count towards the next change's quorum") {
  SimRig rig;
  rig.run_for(1s);
  REQUIRE(rig.leading().replace_peer(rig.follower + 1, rig.address(rig.follower)));
  REQUIRE_FALSE(rig.leading().remove_peer(rig.third + 1));
  CHECK(rig.leading().replace_peer(rig.third + 1, rig.address(rig.third)).error() == errc::no_quorum);
}

TEST_CASE("a learner can be removed while a joining peer is down") {
  SimRig rig({.peers = 5, .founders = 3});
  rig.add_and_join(3, {.votes = false});
  REQUIRE(settles_with(rig, 3));
  rig.add_and_join(4);
  rig.kill(4);
  REQUIRE(rig.leading().remove_peer(4));
  rig.run_for(5s);
  CHECK_FALSE(log_names(rig, rig.await_leader(), catalog_shard, PeerId(4)));
}

TEST_CASE("a peer that has already had a log is not admitted again as a new peer (S51)") {
  for (const bool votes : {true, false}) {
    SimRig rig({.peers = 4, .founders = 3});
    rig.add_and_join(3, {.votes = votes});
    rig.run_for(3s);
    CHECK(rig.admit(3).error() == errc::peer_rejected);
  }
}

TEST_CASE("all peers apply a catalog change without waiting for a heartbeat") {
  SimRig rig;
  for (int i = 0; i < 10; ++i) {
    rig.run_for(107ms);
    REQUIRE(rig.leading().promote_peer(1));  // appends exactly one entry
    const LogIndex made = rig.progress(rig.await_leader(), catalog_shard).applied;
    rig.run_for(20ms);  // well below the interval of heartbeats
    for (std::size_t peer = 0; peer < 3; ++peer) CHECK(rig.progress(peer, catalog_shard).applied >= made);
  }
}

TEST_CASE("a follower reports the status of all peers while it is in contact with the leader") {
  SimRig rig({.peers = 5});
  const Queue queue = rig.create("orders");
  rig.run_for(1s);
  rig.kill(rig.follower);
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::string(1000, 'x')));
  rig.run_for(3s);
  const ClusterStatus leaders = rig.status();
  const ClusterStatus told = rig.status_at(rig.third);
  REQUIRE(told.peers.size() == 5);
  for (const PeerStatus& peer : told.peers) {
    const bool is_away = peer.id == rig.follower + 1;
    CHECK(peer.term == leaders.term);
    CHECK(peer.applied.value() + peer.lag.value() == leaders.applied);
    CHECK((peer.lag_bytes.value() >= 20 * 1000) == is_away);
    CHECK((peer.digest.value() != leaders.digest) == is_away);
    CHECK((peer.silent_for > 2s) == is_away);
  }
  rig.isolate(rig.third);
  rig.run_for(2s);
  const ClusterStatus alone = rig.status_at(rig.third);
  for (const PeerStatus& peer : alone.peers) {
    CHECK_FALSE(peer.lag);
    CHECK(peer.applied.has_value() == peer.is_this);
  }
}

TEST_CASE("a drain is rejected if closing that peer would lose the quorum") {
  SimRig rig;
  rig.run_for(1s);
  SECTION("another peer is down") { rig.kill(rig.follower); }
  SECTION("another peer is drained") { REQUIRE(rig.leading().drain_peer(rig.follower + 1)); }
  rig.run_for(3s);
  check_error(rig.leading().drain_peer(rig.third + 1).error(), errc::no_quorum, "3 voters, of which 1");
  CHECK(rig.leading().drain_peer(rig.follower + 1));
}

TEST_CASE("a new leader treats the peers that the previous leader could reach as reachable") {
  SimRig rig;
  rig.run_for(3s);
  rig.cut(rig.third, rig.follower);  // delays its first message
  rig.make_leader(rig.follower);
  CHECK(rig.leading().drain_peer(rig.first + 1));
}

TEST_CASE("a leadership transfer to an unreachable or drained peer is rejected with the reason") {
  SimRig rig;
  rig.run_for(1s);
  std::string reason = "is unreachable";
  SECTION("unreachable") { rig.kill(rig.follower); }
  SECTION("drained") {
    REQUIRE(rig.leading().drain_peer(rig.follower + 1));
    reason = "is drained";
  }
  rig.run_for(3s);
  const SteadyTime asked_at = rig.now();
  const auto refused = rig.leading().transfer_leadership(rig.follower + 1);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().detail.contains(reason));
  CHECK(rig.now() - asked_at < 6s);
}

TEST_CASE("a replacement at a mistyped address must be cancelled before another one is accepted") {
  SimRig rig({.peers = 4, .founders = 3});
  rig.kill(rig.follower);
  REQUIRE(rig.leading().replace_peer(rig.follower + 1, "sim://mistyped"));
  const auto refused = rig.leading().replace_peer(rig.follower + 1, rig.address(3));
  REQUIRE_FALSE(refused);
  CHECK(refused.error().detail.contains("a new peer at sim://mistyped"));
  REQUIRE(rig.leading().remove_peer("sim://mistyped"));
  REQUIRE(rig.leading().replace_peer(rig.follower + 1, rig.address(3)));
  rig.join(3);
  CHECK(settles_with(rig, 3));
}

TEST_CASE("all peers can be replaced at once while random peers crash and restart") {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    INFO("seed " << seed);
    std::mt19937_64 random(seed);
    SimRig rig({.seed = seed, .peers = 6, .founders = 3});
    REQUIRE(rig.create("orders").send("one"));
    const auto disturb = [&](std::size_t running) {
      rig.run_for(1ms * (random() % 300));
      rig.kill_and_restart(random() % running);
    };
    for (std::size_t old = 0; old < 3; ++old)
      REQUIRE(rig.leading().replace_peer(old + 1, rig.address(old + 3)));
    for (const std::size_t peer : {3U, 4U, 5U}) {
      REQUIRE(rig.start(peer));
      for (int tries = 0; !rig.admit(peer); ++tries) REQUIRE(tries < 10);
      disturb(peer + 1);
    }
    for (int i = 0; i < 5; ++i) disturb(6);
    REQUIRE(settles_with(rig, 3));
    for (std::size_t old = 0; old < 3; ++old) rig.kill(old);
    CHECK(rig.queue("orders").receive().value().size() == 1);
  }
}

}  // namespace peerq::test
