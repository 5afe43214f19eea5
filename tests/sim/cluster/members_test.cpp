// Cluster membership, in virtual time: peers are added, promoted, removed and replaced while the cluster
// runs, and a new leader completes any pending change.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <random>
#include <string>

#include "adapters/replication/configuration.hpp"
#include "harness/sim/one_peer.hpp"
#include "node/call/forwarder.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

struct Members {
  explicit Members(std::size_t peers, std::size_t founders, std::uint64_t seed = 1)
      : cluster({.seed = seed, .peers = peers, .founders = founders}) {
    for (std::size_t i = 0; i < founders; ++i) REQUIRE(cluster.start(i));
    REQUIRE(cluster.leader());
  }

  Node& leading() { return cluster.node(cluster.leader().value()); }
  ClusterStatus status() { return leading().cluster_status().value(); }
  /// Waits until no membership change is pending and there are `voters` voters. Returns false on timeout.
  bool settles(std::size_t voters) {
    for (int i = 0; i < 200; ++i) {
      const ClusterStatus now = status();
      const auto vote = std::count_if(now.peers.begin(), now.peers.end(),
                                      [](const PeerStatus& peer) { return peer.votes; });
      if (now.is_settled() && static_cast<std::size_t>(vote) == voters) return true;
      cluster.scheduler().run_for(100ms);
    }
    return false;
  }
  void take_in(std::size_t peer, const AddPeerOptions& options = {}) {
    REQUIRE(leading().add_peer(SimCluster::address(peer), options));
    REQUIRE(cluster.start(peer));
    REQUIRE(cluster.admit(peer));
  }
  /// Returns the status of the member at this peer's address.
  PeerStatus of(std::size_t peer) {
    for (const PeerStatus& one : status().peers) {
      if (one.address == SimCluster::address(peer)) return one;
    }
    return {};
  }

  /// Whether the latest configuration in the log of `at`, committed or not, includes `peer`.
  bool names(std::size_t at, ShardId shard, PeerId peer) const {
    port::Log& log = cluster.store(at)->log();
    const auto state = log.state(shard).value();
    std::string newest = state.snapshot.configuration;
    REQUIRE(log.read(shard, state.first, state.last, [&](const port::LogRecord& record) {
      if (record.type == port::EntryType::change) newest = as_text(record.body.bytes());
      return Result<void>();
    }));
    const auto servers = replication::decode_configuration(as_bytes(newest)).value();
    return std::any_of(servers.begin(), servers.end(), [&](const auto& server) { return server.id == peer; });
  }

  SimCluster cluster;
};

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
  Members members(4, 3);
  const Queue queue = members.leading().create_queue("orders").value();
  for (int i = 0; i < 50; ++i) REQUIRE(queue.send(std::to_string(i)));
  REQUIRE(members.leading().add_peer(SimCluster::address(3)));
  REQUIRE(members.leading().add_peer(SimCluster::address(3)));  // idempotent
  CHECK(members.of(3).stage == PeerStage::awaited);
  CHECK_FALSE(members.status().is_settled());
  REQUIRE(members.cluster.start(3));
  REQUIRE(members.cluster.admit(3));
  REQUIRE(members.settles(4));
  CHECK(members.of(3).id == 4);
  members.cluster.scheduler().run_for(1s);
  const std::size_t leader = members.cluster.leader().value();
  CHECK(members.cluster.progress(3, data_shard).applied ==
        members.cluster.progress(leader, data_shard).applied);
}

TEST_CASE("the forwarder is notified of the leader again after a membership change") {
  Members members(4, 3);
  const std::size_t leader = members.cluster.leader().value();
  const auto hearing = std::make_shared<Hearing>();
  test::root_of(members.cluster, (leader + 1) % 3)->set_forwarder(hearing);
  members.cluster.scheduler().run_for(1s);
  const std::size_t before = hearing->heard().size();
  members.take_in(3);
  REQUIRE(members.settles(4));
  REQUIRE(members.cluster.leader() == leader);
  REQUIRE(hearing->heard().size() > before);
  CHECK(hearing->heard().back() == PeerId(leader + 1));
}

TEST_CASE("the status reports a peer's lag in entries and bytes, and equal digests for equal states") {
  Members members(3, 3);
  const Queue queue = members.leading().create_queue("orders").value();
  const std::size_t leader = members.cluster.leader().value();
  const std::size_t away = (leader + 1) % 3;
  members.cluster.scheduler().run_for(1s);
  members.cluster.kill(away);
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::string(1000, 'x')));
  CHECK(members.of(away).lag.value() >= 20);
  CHECK(members.of(away).lag_bytes.value() >= 20 * 1000);
  CHECK(members.of(away).lag_bytes.value() < 20 * 2000);
  CHECK(members.of(leader).lag_bytes == 0);

  REQUIRE(members.cluster.start(away));
  members.cluster.scheduler().run_for(3s);
  const ClusterStatus first = members.status();
  CHECK(members.of(away).lag == 0);
  CHECK(members.of(away).lag_bytes == 0);
  CHECK(first.digest.size() == 32);
  CHECK(first.digest != std::string(32, '0'));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    const ClusterStatus own = members.cluster.node(peer).cluster_status().value();
    CHECK(own.applied == first.applied);
    CHECK(own.digest == first.digest);
  }
  REQUIRE(queue.send("more"));
  CHECK(members.status().digest != first.digest);
}

TEST_CASE("a joining peer is not a voter until it has caught up on the catalog as well as the data shard") {
  bool is_held_back = true;
  Members members(4, 3);
  members.cluster.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    const bool is_lost = is_held_back && to == 3 && word.shard == catalog_shard;
    if (is_lost) word.what = port::StatusReport{.may_lead = true};
  }});
  members.take_in(3);
  members.cluster.scheduler().run_for(10s);
  CHECK(members.of(3).lag == 0);
  CHECK(members.of(3).stage == PeerStage::catching_up);
  CHECK_FALSE(members.of(3).votes);
  CHECK_FALSE(members.status().is_settled());
  is_held_back = false;
  CHECK(members.settles(4));
}

TEST_CASE("a catalog leader that has not joined the data shard yet transfers leadership") {
  Members members(4, 3);
  SimCluster& cluster = members.cluster;
  std::size_t from = 0;
  bool only_newcomer_asks = false;
  cluster.overhear([&](std::size_t peer, const port::PeerEnvelope&) { from = peer; });
  cluster.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    const auto* message = std::get_if<port::PeerMessage>(&word.what);
    const bool asks_for_vote = message != nullptr && std::holds_alternative<port::RequestVote>(message->body);
    const bool is_lost =
        word.shard == data_shard ? to == 3 : only_newcomer_asks && asks_for_vote && from != 3;
    if (is_lost) word.what = port::StatusReport{.may_lead = true};
  }});
  members.take_in(3);
  cluster.scheduler().run_for(5s);
  REQUIRE(members.names(3, catalog_shard, PeerId(4)));
  REQUIRE(cluster.progress(3, data_shard).last == LogIndex(0));

  only_newcomer_asks = true;
  cluster.kill(cluster.leader().value());
  const auto leads_catalog = [&] { return cluster.observer(3).times(NodeEvent::leading) > 0; };
  REQUIRE(cluster.scheduler().run_until(leads_catalog, cluster.scheduler().now() + 60s));
  only_newcomer_asks = false;
  CHECK(cluster.leader(5s));
}

TEST_CASE("a leaving leader keeps leading until a remaining peer has both logs") {
  const ShardId late = GENERATE(data_shard, catalog_shard);
  bool is_held_back = true;
  Members members(2, 1);
  SimCluster& cluster = members.cluster;
  cluster.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    if (is_held_back && to == 1 && word.shard == late) word.what = port::StatusReport{.may_lead = true};
  }});
  const Queue queue = members.leading().create_queue("orders").value();
  REQUIRE(members.leading().replace_peer(1, SimCluster::address(1)));
  REQUIRE(cluster.start(1));
  REQUIRE(cluster.admit(1));
  const auto elected = cluster.observer(0).times(NodeEvent::leading);
  for (int i = 0; i < 100; ++i) {
    cluster.scheduler().run_for(100ms);
    CHECK(queue.within(50ms).pause());  // a catalog write
    CHECK(queue.within(50ms).purge());
  }
  CHECK(cluster.serves(0));
  CHECK(cluster.observer(0).times(NodeEvent::leading) == elected);
  is_held_back = false;
  const auto follows = [&] { return cluster.serves(1) && !cluster.serves(0); };
  CHECK(cluster.scheduler().run_until(follows, cluster.scheduler().now() + 30s));
}

TEST_CASE("a membership change that waits for an unreachable peer logs that peer's id") {
  Members members(4, 3);
  const std::size_t leader = members.cluster.leader().value();
  const std::size_t away = (leader + 1) % 3;
  members.cluster.kill(away);
  members.take_in(3);
  members.cluster.scheduler().run_for(20s);
  CHECK_FALSE(members.status().is_settled());
  const auto lines = members.cluster.observer(leader).lines(LogLevel::error);
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].find("waiting for peer " + std::to_string(away + 1)) != std::string::npos);
  REQUIRE(members.cluster.start(away));
  CHECK(members.settles(4));
}

TEST_CASE("a learner does not vote until it is promoted") {
  Members members(4, 3);
  members.take_in(3, {.votes = false});
  REQUIRE(members.settles(3));
  CHECK_FALSE(members.of(3).votes);
  REQUIRE(members.leading().promote_peer(4));
  CHECK(members.settles(4));
}

TEST_CASE("the next leader completes a pending membership change") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    Members members(4, 3, seed);
    members.take_in(3);
    const std::size_t first = members.cluster.leader().value();
    members.cluster.kill(first);
    REQUIRE(members.cluster.leader());
    REQUIRE(members.cluster.start(first));
    CHECK(members.settles(4));
  }
}

TEST_CASE("a leader that is removed steps down, and the remaining peers continue") {
  Members members(3, 3);
  const std::size_t first = members.cluster.leader().value();
  REQUIRE(members.leading().remove_peer(first + 1));
  members.cluster.scheduler().run_for(2s);
  members.cluster.kill(first);
  REQUIRE(members.settles(2));
  CHECK(members.of(first).address.empty());
  CHECK(members.leading().create_queue("orders"));
}

TEST_CASE("a leaving peer is removed from the data shard before the catalog, which controls admission") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    Members members(3, 3, seed);
    const std::size_t leader = members.cluster.leader().value();
    const PeerId gone((leader + 1) % 3 + 1);
    REQUIRE(members.leading().remove_peer(gone.value));
    for (int i = 0; i < 2'000 && members.names(leader, catalog_shard, gone); ++i) {
      members.cluster.scheduler().run_for(1ms);
    }
    CHECK_FALSE(members.names(leader, catalog_shard, gone));
    CHECK_FALSE(members.names(leader, data_shard, gone));
  }
}

TEST_CASE("a removal that would lose the quorum is rejected with the reason") {
  Members members(3, 3);
  const std::size_t leader = members.cluster.leader().value();
  const std::size_t dead = (leader + 1) % 3;
  const std::size_t alive = (leader + 2) % 3;
  members.cluster.kill(dead);
  members.cluster.scheduler().run_for(3s);
  const auto refused = members.leading().remove_peer(alive + 1);
  REQUIRE_FALSE(refused);
  CHECK(refused.error() == errc::no_quorum);
  CHECK(refused.error().detail.find("2 voters, of which 1") != std::string::npos);
  CHECK(members.leading().remove_peer(dead + 1));
  CHECK(members.settles(2));
}

TEST_CASE("a lost peer is replaced at another address and is never readmitted (S51)") {
  Members members(4, 3);
  const std::size_t dead = (members.cluster.leader().value() + 1) % 3;
  members.cluster.kill(dead);
  REQUIRE(members.leading().replace_peer(dead + 1, SimCluster::address(3)));
  REQUIRE(members.leading().replace_peer(dead + 1, SimCluster::address(3)));
  CHECK(members.of(dead).stage == PeerStage::member);  // until its replacement has joined
  REQUIRE(members.cluster.start(3));
  REQUIRE(members.cluster.admit(3));
  REQUIRE(members.settles(3));
  CHECK(members.of(dead).address.empty());
  CHECK(members.cluster.admit(dead).error() == errc::peer_rejected);
  CHECK(members.leading().replace_peer(dead + 1, SimCluster::address(3)));  // already the desired membership
}

TEST_CASE("leadership is transferred on request, and a drained leader steps down") {
  Members members(3, 3);
  const std::size_t first = members.cluster.leader().value();
  const std::size_t second = (first + 1) % 3;
  REQUIRE(members.leading().transfer_leadership(second + 1));
  CHECK(members.cluster.leader() == second);
  REQUIRE(members.leading().drain_peer(second + 1));
  members.cluster.scheduler().run_for(3s);
  CHECK(members.cluster.leader() != second);
  CHECK(members.of(second).drained);
  CHECK(members.leading().transfer_leadership(99).error() == errc::invalid_argument);
}

TEST_CASE("when two peers are removed at once, the dead one is removed first") {
  for (const std::size_t step : {1U, 2U}) {
    Members members(3, 3);
    const std::size_t leader = members.cluster.leader().value();
    const std::size_t dead = (leader + step) % 3;
    const std::size_t alive = (dead + step) % 3;
    members.cluster.kill(dead);
    members.cluster.scheduler().run_for(3s);
    REQUIRE(members.leading().remove_peer(dead + 1));
    REQUIRE(members.leading().remove_peer(alive + 1));
    REQUIRE(members.settles(1));
    CHECK(members.leading().create_queue("orders"));
  }
}

TEST_CASE("an unreachable learner is not promoted, even if its log is up to date") {
  Members members(2, 1);
  members.take_in(1, {.votes = false});
  REQUIRE(members.settles(1));
  members.cluster.scheduler().run_for(2s);
  members.cluster.kill(1);
  SECTION("unreachable for a long time: the promotion is rejected") {
    members.cluster.scheduler().run_for(3s);
    const auto refused = members.leading().promote_peer(2);
    REQUIRE_FALSE(refused);
    CHECK(refused.error() == errc::no_quorum);
    CHECK(refused.error().detail.starts_with("with peer 2 there would be 2 voters, of which 1"));
  }
  SECTION("unreachable only briefly: the promotion waits for it") {
    members.cluster.scheduler().run_for(500ms);
    REQUIRE(members.leading().promote_peer(2));
    members.cluster.scheduler().run_for(5s);
    REQUIRE(members.cluster.leader());
    CHECK(members.leading().create_queue("orders"));
    REQUIRE(members.cluster.start(1));
    CHECK(members.settles(2));
  }
}

TEST_CASE("a joining peer that dies while catching up is logged and does not block another one") {
  Members members(5, 3);
  members.take_in(3);
  members.cluster.kill(3);
  members.take_in(4);
  members.cluster.scheduler().run_for(20s);
  CHECK(members.of(4).votes);
  const auto lines = members.cluster.observer(members.cluster.leader().value()).lines(LogLevel::error);
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].find("waiting for peer 4") != std::string::npos);
  REQUIRE(members.leading().remove_peer(4));
  CHECK(members.settles(4));
}

TEST_CASE("replacing a peer at its own address is rejected if the others have no quorum without it") {
  Members members(3, 3);
  const std::size_t dead = (members.cluster.leader().value() + 1) % 3;
  const std::size_t alive = (dead + 1) % 3;
  members.cluster.kill(dead);
  members.cluster.scheduler().run_for(3s);
  const auto refused = members.leading().replace_peer(alive + 1, SimCluster::address(alive));
  REQUIRE_FALSE(refused);
  CHECK(refused.error() == errc::no_quorum);
  CHECK(refused.error().detail.find("own address there would be 3 voters, of which 1") != std::string::npos);
  CHECK(members.leading().replace_peer(dead + 1, SimCluster::address(dead)));
}

TEST_CASE("a peer being replaced at its own address does not count towards the next change's quorum") {
  Members members(3, 3);
  const std::size_t first = (members.cluster.leader().value() + 1) % 3;
  const std::size_t second = (first + 1) % 3;
  members.cluster.scheduler().run_for(1s);
  REQUIRE(members.leading().replace_peer(first + 1, SimCluster::address(first)));
  REQUIRE_FALSE(members.leading().remove_peer(second + 1));
  CHECK(members.leading().replace_peer(second + 1, SimCluster::address(second)).error() == errc::no_quorum);
}

TEST_CASE("a learner can be removed while a joining peer is down") {
  Members members(5, 3);
  members.take_in(3, {.votes = false});
  REQUIRE(members.settles(3));
  members.take_in(4);
  members.cluster.kill(4);
  REQUIRE(members.leading().remove_peer(4));
  members.cluster.scheduler().run_for(5s);
  CHECK_FALSE(members.names(members.cluster.leader().value(), catalog_shard, PeerId(4)));
}

TEST_CASE("a peer that has already had a log is not admitted again as a new peer (S51)") {
  for (const bool votes : {true, false}) {
    Members members(4, 3);
    members.take_in(3, {.votes = votes});
    members.cluster.scheduler().run_for(3s);
    const auto again = members.cluster.admit(3);
    REQUIRE_FALSE(again);
    CHECK(again.error() == errc::peer_rejected);
  }
}

TEST_CASE("all peers apply a catalog change without waiting for a heartbeat") {
  Members members(3, 3);
  SimCluster& cluster = members.cluster;
  for (int i = 0; i < 10; ++i) {
    cluster.scheduler().run_for(107ms);
    REQUIRE(members.leading().promote_peer(1));  // appends exactly one entry
    const LogIndex made = cluster.progress(cluster.leader().value(), catalog_shard).applied;
    cluster.scheduler().run_for(20ms);  // well below the interval of heartbeats
    for (std::size_t peer = 0; peer < 3; ++peer) CHECK(cluster.progress(peer, catalog_shard).applied >= made);
  }
}

TEST_CASE("a follower reports the status of all peers while it is in contact with the leader") {
  Members members(5, 5);
  const Queue queue = members.leading().create_queue("orders").value();
  const std::size_t leader = members.cluster.leader().value();
  const std::size_t away = (leader + 1) % 5;
  const std::size_t asked = (leader + 2) % 5;
  members.cluster.scheduler().run_for(1s);
  members.cluster.kill(away);
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::string(1000, 'x')));
  members.cluster.scheduler().run_for(3s);
  const ClusterStatus leaders = members.status();
  const ClusterStatus told = members.cluster.node(asked).cluster_status().value();
  REQUIRE(told.peers.size() == 5);
  for (const PeerStatus& peer : told.peers) {
    const bool is_away = peer.id == away + 1;
    CHECK(peer.term == leaders.term);
    CHECK(peer.applied.value() + peer.lag.value() == leaders.applied);
    CHECK((peer.lag_bytes.value() >= 20 * 1000) == is_away);
    CHECK((peer.digest.value() != leaders.digest) == is_away);
    CHECK((peer.silent_for > 2s) == is_away);
  }
  test::cut_off(members.cluster, asked);
  members.cluster.scheduler().run_for(2s);
  const ClusterStatus alone = members.cluster.node(asked).cluster_status().value();
  for (const PeerStatus& peer : alone.peers) {
    CHECK_FALSE(peer.lag);
    CHECK(peer.applied.has_value() == peer.is_this);
  }
}

TEST_CASE("a drain is rejected if closing that peer would lose the quorum") {
  Members members(3, 3);
  const std::size_t leader = members.cluster.leader().value();
  const std::size_t first = (leader + 1) % 3;
  const std::size_t second = (leader + 2) % 3;
  members.cluster.scheduler().run_for(1s);
  SECTION("another peer is down") { members.cluster.kill(first); }
  SECTION("another peer is drained") { REQUIRE(members.leading().drain_peer(first + 1)); }
  members.cluster.scheduler().run_for(3s);
  const auto refused = members.leading().drain_peer(second + 1);
  REQUIRE_FALSE(refused);
  CHECK(refused.error() == errc::no_quorum);
  CHECK(refused.error().detail.find("3 voters, of which 1") != std::string::npos);
  CHECK(members.leading().drain_peer(first + 1));
}

TEST_CASE("a new leader treats the peers that the previous leader could reach as reachable") {
  Members members(3, 3);
  const std::size_t first = members.cluster.leader().value();
  const std::size_t second = (first + 1) % 3;
  members.cluster.scheduler().run_for(3s);
  members.cluster.cut((first + 2) % 3, second);  // delays its first message
  REQUIRE(members.leading().transfer_leadership(second + 1));
  CHECK(members.leading().drain_peer(first + 1));
}

TEST_CASE("a leadership transfer to an unreachable or drained peer is rejected with the reason") {
  Members members(3, 3);
  const std::size_t transfer_target = (members.cluster.leader().value() + 1) % 3;
  members.cluster.scheduler().run_for(1s);
  std::string reason = "is unreachable";
  SECTION("unreachable") { members.cluster.kill(transfer_target); }
  SECTION("drained") {
    REQUIRE(members.leading().drain_peer(transfer_target + 1));
    reason = "is drained";
  }
  members.cluster.scheduler().run_for(3s);
  const SteadyTime asked_at = members.cluster.scheduler().now();
  const auto refused = members.leading().transfer_leadership(transfer_target + 1);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().detail.find(reason) != std::string::npos);
  CHECK(members.cluster.scheduler().now() - asked_at < 6s);
}

TEST_CASE("a replacement at a mistyped address must be cancelled before another one is accepted") {
  Members members(4, 3);
  const std::size_t dead = (members.cluster.leader().value() + 1) % 3;
  members.cluster.kill(dead);
  REQUIRE(members.leading().replace_peer(dead + 1, "sim://mistyped"));
  const auto second = members.leading().replace_peer(dead + 1, SimCluster::address(3));
  REQUIRE_FALSE(second);
  CHECK(second.error().detail.find("a new peer at sim://mistyped") != std::string::npos);
  REQUIRE(members.leading().remove_peer("sim://mistyped"));
  REQUIRE(members.leading().replace_peer(dead + 1, SimCluster::address(3)));
  REQUIRE(members.cluster.start(3));
  REQUIRE(members.cluster.admit(3));
  CHECK(members.settles(3));
}

TEST_CASE("all peers can be replaced at once while random peers crash and restart") {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    INFO("seed " << seed);
    std::mt19937_64 random(seed);
    Members members(6, 3, seed);
    SimCluster& cluster = members.cluster;
    REQUIRE(members.leading().create_queue("orders").value().send("one"));
    const auto disturb = [&](std::size_t running) {
      cluster.scheduler().run_for(1ms * (random() % 300));
      const std::size_t peer = random() % running;
      cluster.kill(peer);
      REQUIRE(cluster.start(peer));
    };
    for (std::size_t old = 0; old < 3; ++old)
      REQUIRE(members.leading().replace_peer(old + 1, SimCluster::address(old + 3)));
    for (const std::size_t peer : {3U, 4U, 5U}) {
      REQUIRE(cluster.start(peer));
      for (int tries = 0; !cluster.admit(peer); ++tries) REQUIRE(tries < 10);
      disturb(peer + 1);
    }
    for (int i = 0; i < 5; ++i) disturb(6);
    REQUIRE(members.settles(3));
    for (std::size_t old = 0; old < 3; ++old) cluster.kill(old);
    CHECK(members.leading().open_queue("orders").value().receive().value().size() == 1);
  }
}
