// Several peers in virtual time, through the public API.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/made_send.hpp"
#include "harness/sim/one_peer.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

void start_all(SimCluster& cluster) {
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
}

}  // namespace

TEST_CASE("three peers elect a leader, and a message sent to it can be received") {
  SimCluster cluster;
  start_all(cluster);
  const auto leader = cluster.leader();
  REQUIRE(leader);
  const Queue queue = cluster.node(*leader).create_queue("orders").value();
  REQUIRE(queue.send("one"));
  const auto got = queue.receive({.max_messages = 10}).value();
  REQUIRE(got.size() == 1);
  CHECK(got.front().body() == "one");
  CHECK(got.front().erase());
}

TEST_CASE("the heartbeats of all shards are sent together") {
  SimCluster cluster;
  start_all(cluster);
  const std::size_t leader = cluster.leader().value();
  cluster.scheduler().run_for(1s);
  std::map<std::pair<std::int64_t, std::uint64_t>, std::set<std::uint32_t>> shards_at;
  cluster.overhear([&](std::size_t from, const port::PeerEnvelope& word) {
    const auto* message = std::get_if<port::PeerMessage>(&word.what);
    const auto* heartbeat = message == nullptr ? nullptr : std::get_if<port::AppendEntries>(&message->body);
    if (from != leader || heartbeat == nullptr || !heartbeat->records.empty()) return;
    shards_at[{cluster.scheduler().now().ns, message->peer.value}].insert(word.shard.value);
  });
  cluster.scheduler().run_for(10s);
  const auto together =
      std::ranges::count_if(shards_at, [](const auto& one) { return one.second.size() == 2; });
  CHECK(together >= 2 * 150);
  CHECK(shards_at.size() < 2 * 220);  // some follow an entry of a single shard
}

TEST_CASE("acknowledged messages and their receive counts survive the loss of the leader (S2)") {
  SimCluster cluster;
  start_all(cluster);
  const auto first = cluster.leader();
  REQUIRE(first);
  {
    const Queue queue = cluster.node(*first).create_queue("orders", {.visibility_timeout = 30s}).value();
    for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::to_string(i)));
    REQUIRE(queue.receive({.max_messages = 5}).value().size() == 5);
  }
  cluster.cut_power(*first);
  const auto second = cluster.leader();
  REQUIRE(second);
  CHECK(*second != *first);
  const Queue queue = cluster.node(*second).open_queue("orders").value();
  const auto rest = queue.receive({.max_messages = 100}).value();
  CHECK(rest.size() == 15);
  cluster.scheduler().run_for(45s);
  const auto again = queue.receive({.max_messages = 100}).value();
  REQUIRE(again.size() >= 5);
  CHECK(again.front().body() == "0");
  CHECK(again.front().receive_count() == 2);
}

TEST_CASE("a retry of a receive with an unknown outcome gets the same lease (S21)") {
  SimCluster cluster;
  start_all(cluster);
  const std::size_t leader = cluster.leader().value();
  const Queue queue = cluster.node(leader).create_queue("orders", {.visibility_timeout = 30s}).value();
  REQUIRE(queue.send("one"));
  for (std::size_t other = 0; other < cluster.size(); ++other) cluster.cut(leader, other);
  const auto lost = queue.within(100ms).receive({.attempt_id = "first"});
  REQUIRE_FALSE(lost);
  CHECK(lost.error().code == errc::outcome_unknown);
  cluster.heal();
  cluster.scheduler().run_for(100ms);
  REQUIRE(cluster.leader() == leader);
  const auto again = queue.receive({.attempt_id = "first"}).value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().attempt() == 1);
  cluster.scheduler().run_for(1s);
  CHECK(queue.receive().value().empty());
  CHECK(again.front().erase());
}

TEST_CASE("a peer with a stale catalog answers a user with no_quorum instead of denying access") {
  SimCluster cluster;
  start_all(cluster);
  test::ClusterWorld world(cluster);
  Node& first = cluster.node(cluster.leader().value());
  world.add(first.create_queue("orders").value());
  REQUIRE(first.add_user("ann", {.administrator = true}));
  const PrincipalId ann = detail::Access::state(first)->service()->permissions()->find("ann")->principal();
  cluster.scheduler().run_for(1s);
  const auto send = [&](std::size_t peer) {
    const auto request = test::made_send(*world.queue(peer, "orders", 1s), "hers");
    request->origin.principal = ann;
    detail::Access::state(cluster.node(peer))->call(request, 1s);
    return request->error.code;
  };
  // After the restart the catalog has no leader and no peer has applied its log, but the data shard has a
  // leader.
  for (std::size_t i = 0; i < cluster.size(); ++i) cluster.cut_power(i);
  cluster.set_links({.alter = [](std::size_t, port::PeerEnvelope& word) {
    auto* message = word.shard == catalog_shard ? std::get_if<port::PeerMessage>(&word.what) : nullptr;
    if (message == nullptr) return;
    if (auto* vote = std::get_if<port::VoteResult>(&message->body)) vote->granted = false;
  }});
  start_all(cluster);
  cluster.scheduler().run_for(3s);
  for (std::size_t i = 0; i < cluster.size(); ++i) CHECK(send(i) == errc::no_quorum);
  cluster.set_links({});
  CHECK(send(cluster.leader().value()) == errc::ok);
}

TEST_CASE("the leader's write overlaps the followers', so a send takes the time of one sync") {
  SimCluster cluster({.disk = {.log_sync = {20ms, 20ms}}});
  start_all(cluster);
  const Queue queue = cluster.node(cluster.leader().value()).create_queue("orders").value();
  auto& scheduler = cluster.scheduler();
  scheduler.run_for(1s);
  const SteadyTime begin = scheduler.now();
  REQUIRE(queue.send("order"));
  CHECK(scheduler.now() - begin >= 20ms);
  CHECK(scheduler.now() - begin < 30ms);
}

/// Returns the number of sends that arrived before the next leader was active. It depends on the timing of
/// the election.
std::size_t early_sends(std::uint64_t seed) {
  INFO("seed " << seed);
  SimCluster cluster({.seed = seed, .disk = {.log_sync = {100ms, 100ms}}});
  start_all(cluster);
  const std::size_t first = cluster.leader().value();
  test::ClusterWorld world(cluster);
  world.add(cluster.node(first).create_queue("orders").value());
  cluster.scheduler().run_for(1s);
  // The followers have an entry but do not know that it is committed. The next leader must commit it first,
  // which takes a sync.
  world.queue(first, "orders", 1s)->send_async("before", {}, [](const Result<Sent>&) {});
  auto& scheduler = cluster.scheduler();
  scheduler.after(30ms, [&] { cluster.kill(first); });

  struct Told {
    bool served = false;
    errc code = errc::outcome_unknown;
  };
  constexpr std::size_t sends = 150;
  std::vector<std::vector<Told>> told(3, std::vector<Told>(sends));
  for (std::size_t i = 0; i < sends; ++i) {
    scheduler.after(40ms + i * 10ms, [&, i] {
      for (std::size_t peer = 0; peer < 3; ++peer) {
        if (peer == first) continue;
        told[peer][i].served = cluster.serves(peer);
        world.queue(peer, "orders", 5s)
            ->send_async(std::to_string(i), {}, [&to = told[peer][i]](const auto& answer) {
              to.code = answer ? errc::ok : answer.error().code;
            });
      }
    });
  }
  scheduler.run_for(4s);
  const std::size_t second = cluster.leader().value();
  const auto is_taken = [](const Told& one) { return one.code == errc::ok; };
  const auto is_early = [](const Told& one) { return one.code == errc::ok && !one.served; };
  const auto& answers = told[second];
  const auto taken = static_cast<std::size_t>(std::count_if(answers.begin(), answers.end(), is_taken));
  std::vector<std::string> expected{"before"};
  for (std::size_t i = sends - taken; i < sends; ++i) expected.push_back(std::to_string(i));
  std::vector<std::string> bodies;
  const auto got = world.queue(second, "orders", 5s)->receive({.max_messages = 1'000}).value();
  for (const auto& delivery : got) bodies.emplace_back(delivery.body());
  CHECK(bodies == expected);
  return static_cast<std::size_t>(std::count_if(answers.begin(), answers.end(), is_early));
}

TEST_CASE("sends to an elected leader wait in order until it is active (S61)") {
  std::size_t early = 0;
  for (std::uint64_t seed = 1; seed <= 8; ++seed) early += early_sends(seed);
  CHECK(early >= 5);
}

TEST_CASE("an uncommitted send fails as soon as its leader learns of a new leader (S48)") {
  SimCluster cluster;
  start_all(cluster);
  const std::size_t first = cluster.leader().value();
  const Queue queue = cluster.node(first).create_queue("orders").value();
  cluster.scheduler().run_for(1s);
  test::cut_off(cluster, first);
  errc answer = errc::ok;
  queue.send_async("lost", {},
                   [&](const Result<Sent>& sent) { answer = sent ? errc::ok : sent.error().code; });
  cluster.scheduler().run_for(2s);
  CHECK(answer == errc::ok);  // no reply yet
  cluster.heal();
  cluster.scheduler().run_for(1s);
  CHECK(answer == errc::no_quorum);
}

TEST_CASE("S28 a partitioned peer serves only stale_ok reads, and reports their applied index") {
  SimCluster cluster;
  start_all(cluster);
  const std::size_t leader = cluster.leader().value();
  const std::size_t away = (leader + 1) % 3;
  const Queue queue = cluster.node(leader).create_queue("orders").value();
  const MessageId old = queue.send("old").value().id;
  cluster.scheduler().run_for(1s);
  test::cut_off(cluster, away);
  REQUIRE(queue.send("new"));
  const ListPage newest = queue.peek(PeekOptions{}).value();
  REQUIRE(newest.messages.size() == 2);
  cluster.scheduler().run_for(1s);

  Node& node = cluster.node(away);
  CHECK(node.open_queue("orders").error() == errc::no_quorum);
  const Queue seen = node.open_queue("orders", {.stale_ok = true}).value();
  CHECK(seen.peek().error() == errc::no_quorum);
  CHECK(seen.get(old).error() == errc::no_quorum);
  const ListPage page = seen.peek({.stale_ok = true}).value();
  REQUIRE(page.messages.size() == 1);
  CHECK(page.messages[0].body == "old");
  CHECK(page.applied < newest.applied);
  CHECK(page.applied == node.cluster_status().value().applied);
  CHECK(seen.list({.stale_ok = true}).value().applied == page.applied);
  CHECK(seen.get(old, {.stale_ok = true}).value().applied == page.applied);
  CHECK(seen.get(newest.messages[1].id, {.stale_ok = true}).error() == errc::message_not_found);

  cluster.heal();
  cluster.scheduler().run_for(3s);
  const ListPage later = seen.peek({.stale_ok = true}).value();
  CHECK(later.messages.size() == 2);
  CHECK(later.applied >= newest.applied);
}

TEST_CASE(
    "a one-hour jump of the leader's wall clock ends no delay or deduplication window early (S16, S17)") {
  SimCluster cluster;
  start_all(cluster);
  const std::size_t leader = cluster.leader().value();
  const Queue queue = cluster.node(leader).create_queue("orders", {.deduplication_window = 30s}).value();
  REQUIRE(queue.send("late", {.delay = 30s}));
  REQUIRE(queue.send("once", {.deduplication_id = "1"}));
  cluster.scheduler().run_for(1s);
  cluster.set_calendar(leader, 1h);
  for (int i = 0; i < 20; ++i) {
    CHECK(queue.send("once", {.deduplication_id = "1"}).value().deduplicated);
    cluster.scheduler().run_for(1s);
  }
  const auto got = queue.receive({.max_messages = 10}).value();
  REQUIRE(got.size() == 1);
  CHECK(got.front().body() == "once");
  cluster.scheduler().run_for(15s);
  CHECK_FALSE(queue.send("once", {.deduplication_id = "1"}).value().deduplicated);
  CHECK(queue.receive({.max_messages = 10}).value().size() == 2);
  CHECK(cluster.leader() == leader);
}

TEST_CASE("a new leader whose wall clock is an hour ahead uses the other peers' time at once (S16)") {
  SimCluster cluster;
  start_all(cluster);
  REQUIRE(cluster.node(cluster.leader().value()).create_queue("orders").value().send("late", {.delay = 30s}));
  cluster.scheduler().run_for(1s);
  constexpr std::size_t ahead = 0;
  for (std::size_t i = 0; i < cluster.size(); ++i) cluster.kill(i);
  cluster.set_calendar(ahead, 1h);
  // Only this peer can win: the others are partitioned from each other, and their logs look empty to it.
  cluster.cut(1, 2);
  cluster.cut(2, 1);
  cluster.set_links({.alter = [](std::size_t to, port::PeerEnvelope& word) {
    auto* const message = std::get_if<port::PeerMessage>(&word.what);
    auto* const vote = message == nullptr ? nullptr : std::get_if<port::RequestVote>(&message->body);
    if (to == ahead && vote != nullptr) {
      vote->last = {};
      vote->last_term = {};
    }
  }});
  start_all(cluster);
  REQUIRE(cluster.leader() == ahead);
  const Queue queue = cluster.node(ahead).open_queue("orders").value();
  cluster.scheduler().run_for(10s);
  CHECK(queue.receive().value().empty());
  cluster.scheduler().run_for(25s);
  CHECK(queue.receive().value().size() == 1);
}
