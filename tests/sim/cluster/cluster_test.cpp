// Several peers in virtual time, through the public API.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/made_send.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("three peers elect a leader, and a message sent to it can be received") {
  SimRig rig;
  const Queue queue = rig.create("orders");
  REQUIRE(queue.send("one"));
  const auto got = queue.receive({.max_messages = 10}).value();
  REQUIRE(got.size() == 1);
  CHECK(got.front().body() == "one");
  CHECK(got.front().erase());
}

TEST_CASE("the heartbeats of all shards are sent together") {
  SimRig rig;
  rig.run_for(1s);
  std::map<std::pair<std::int64_t, std::uint64_t>, std::set<std::uint32_t>> shards_at;
  rig.overhear([&](std::size_t from, const port::PeerEnvelope& word) {
    const auto* heartbeat = raft_message<port::AppendEntries>(word);
    if (from != rig.first || heartbeat == nullptr || !heartbeat->records.empty()) return;
    shards_at[{rig.now().ns, std::get<port::PeerMessage>(word.what).peer.value}].insert(word.shard.value);
  });
  rig.run_for(10s);
  const auto together =
      std::ranges::count_if(shards_at, [](const auto& one) { return one.second.size() == 2; });
  CHECK(together >= 2 * 150);
  CHECK(shards_at.size() < 2 * 220);  // some follow an entry of a single shard
}

TEST_CASE("acknowledged messages and their receive counts survive the loss of the leader (S2)") {
  SimRig rig;
  const Queue before = rig.create("orders", {.visibility_timeout = 30s});
  send_bodies(before, numbered(20));
  REQUIRE(before.receive({.max_messages = 5}).value().size() == 5);
  rig.cut_power(rig.first);
  const std::size_t second = rig.await_leader();
  CHECK(second != rig.first);
  const Queue queue = rig.queue_at(second, "orders");
  CHECK(receive_bodies(queue).size() == 15);
  rig.run_for(45s);
  const auto again = queue.receive({.max_messages = 100}).value();
  REQUIRE(again.size() >= 5);
  CHECK(again.front().body() == "0");
  CHECK(again.front().receive_count() == 2);
}

TEST_CASE("a retry of a receive with an unknown outcome gets the same lease (S21)") {
  SimRig rig;
  const Queue queue = rig.create("orders", {.visibility_timeout = 30s});
  REQUIRE(queue.send("one"));
  for (std::size_t other = 0; other < rig.size(); ++other) rig.cut(rig.first, other);
  CHECK(queue.within(100ms).receive({.attempt_id = "first"}).error() == errc::outcome_unknown);
  rig.heal();
  rig.run_for(100ms);
  REQUIRE(rig.leader() == rig.first);
  const auto again = queue.receive({.attempt_id = "first"}).value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().attempt() == 1);
  rig.run_for(1s);
  CHECK(queue.receive().value().empty());
  CHECK(again.front().erase());
}

TEST_CASE("a peer with a stale catalog answers a user with no_quorum instead of denying access") {
  SimRig rig;
  ClusterWorld world(rig);
  world.add(rig.create("orders"));
  REQUIRE(rig.leading().add_user("ann", {.administrator = true}));
  const PrincipalId ann = rig.service(rig.first)->permissions()->find("ann")->principal();
  rig.run_for(1s);
  const auto send = [&](std::size_t peer) {
    const auto request = made_send(*world.queue(peer, "orders", 1s), "hers");
    request->origin.principal = ann;
    detail::Access::state(rig.node(peer))->call(request, 1s);
    return request->error.code;
  };
  // After the restart the catalog has no leader and no peer has applied its log, but the data shard has a
  // leader.
  for (std::size_t i = 0; i < rig.size(); ++i) rig.cut_power(i);
  rig.set_links({.alter = [](std::size_t, port::PeerEnvelope& word) {
    auto* const vote = raft_message<port::VoteResult>(word);
    if (vote != nullptr && word.shard == catalog_shard) vote->granted = false;
  }});
  rig.start_all();
  rig.run_for(3s);
  for (std::size_t i = 0; i < rig.size(); ++i) CHECK(send(i) == errc::no_quorum);
  rig.set_links({});
  CHECK(send(rig.await_leader()) == errc::ok);
}

TEST_CASE("the leader's write overlaps the followers', so a send takes the time of one sync") {
  SimRig rig({.disk = {.log_sync = {20ms, 20ms}}});
  const Queue queue = rig.prepare("orders");
  const SteadyTime begin = rig.now();
  REQUIRE(queue.send("order"));
  CHECK(rig.now() - begin >= 20ms);
  CHECK(rig.now() - begin < 30ms);
}

/// Returns the number of sends that arrived before the next leader was active. It depends on the timing of
/// the election.
std::size_t early_sends(std::uint64_t seed) {
  INFO("seed " << seed);
  SimRig rig({.seed = seed, .disk = {.log_sync = {100ms, 100ms}}});
  ClusterWorld world(rig);
  world.add(rig.create("orders"));
  rig.run_for(1s);
  // The followers have an entry but do not know that it is committed. The next leader must commit it first,
  // which takes a sync.
  world.queue(rig.first, "orders", 1s)->send_async("before", {}, [](const Result<Sent>&) {});
  rig.after(30ms, [&] { rig.kill(rig.first); });

  struct Told {
    bool served = false;
    errc code = errc::outcome_unknown;
  };
  constexpr std::size_t sends = 150;
  std::vector<std::vector<Told>> told(3, std::vector<Told>(sends));
  for (std::size_t i = 0; i < sends; ++i) {
    rig.after(40ms + i * 10ms, [&, i] {
      for (std::size_t peer = 0; peer < 3; ++peer) {
        if (peer == rig.first) continue;
        told[peer][i].served = rig.serves(peer);
        world.queue(peer, "orders", 5s)
            ->send_async(std::to_string(i), {},
                         [&to = told[peer][i]](const auto& answer) { to.code = answer.error().code; });
      }
    });
  }
  rig.run_for(4s);
  const std::size_t second = rig.await_leader();
  const auto is_taken = [](const Told& one) { return one.code == errc::ok; };
  const auto is_early = [](const Told& one) { return one.code == errc::ok && !one.served; };
  const auto& answers = told[second];
  const auto taken = static_cast<std::size_t>(std::count_if(answers.begin(), answers.end(), is_taken));
  std::vector<std::string> expected{"before"};
  for (std::size_t i = sends - taken; i < sends; ++i) expected.push_back(std::to_string(i));
  CHECK(receive_bodies(*world.queue(second, "orders", 5s)) == expected);
  return static_cast<std::size_t>(std::count_if(answers.begin(), answers.end(), is_early));
}

TEST_CASE("sends to an elected leader wait in order until it is active (S61)") {
  std::size_t early = 0;
  for (std::uint64_t seed = 1; seed <= 8; ++seed) early += early_sends(seed);
  CHECK(early >= 5);
}

TEST_CASE("an uncommitted send fails as soon as its leader learns of a new leader (S48)") {
  SimRig rig;
  const Queue queue = rig.prepare("orders");
  rig.isolate(rig.first);
  const Outcomes outcomes;
  queue.send_async("lost", {}, outcomes);
  rig.run_for(2s);
  CHECK(outcomes.codes().empty());
  rig.heal();
  rig.run_for(1s);
  CHECK(outcomes.codes() == std::vector{errc::no_quorum});
}

TEST_CASE("S28 a partitioned peer serves only stale_ok reads, and reports their applied index") {
  SimRig rig;
  const Queue queue = rig.create("orders");
  const MessageId old = queue.send("old").value().id;
  rig.run_for(1s);
  rig.isolate(rig.follower);
  REQUIRE(queue.send("new"));
  const ListPage newest = queue.peek(PeekOptions{}).value();
  REQUIRE(newest.messages.size() == 2);
  rig.run_for(1s);

  Node& node = rig.node(rig.follower);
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

  rig.heal();
  rig.run_for(3s);
  const ListPage later = seen.peek({.stale_ok = true}).value();
  CHECK(later.messages.size() == 2);
  CHECK(later.applied >= newest.applied);
}

TEST_CASE(
    "a one-hour jump of the leader's wall clock ends no delay or deduplication window early (S16, S17)") {
  SimRig rig;
  const Queue queue = rig.create("orders", {.deduplication_window = 30s});
  REQUIRE(queue.send("late", {.delay = 30s}));
  REQUIRE(queue.send("once", {.deduplication_id = "1"}));
  rig.run_for(1s);
  rig.set_calendar(rig.first, 1h);
  for (int i = 0; i < 20; ++i) {
    CHECK(queue.send("once", {.deduplication_id = "1"}).value().deduplicated);
    rig.run_for(1s);
  }
  CHECK(receive_bodies(queue) == Bodies{"once"});
  rig.run_for(15s);
  CHECK_FALSE(queue.send("once", {.deduplication_id = "1"}).value().deduplicated);
  CHECK(queue.receive({.max_messages = 10}).value().size() == 2);
  CHECK(rig.leader() == rig.first);
}

TEST_CASE("a new leader whose wall clock is an hour ahead uses the other peers' time at once (S16)") {
  SimRig rig;
  REQUIRE(rig.create("orders").send("late", {.delay = 30s}));
  rig.run_for(1s);
  constexpr std::size_t ahead = 0;
  rig.kill_all();
  rig.set_calendar(ahead, 1h);
  // Only this peer can win: the others are partitioned from each other, and their logs look empty to it.
  rig.cut_link(1, 2);
  rig.set_links({.alter = [](std::size_t to, port::PeerEnvelope& word) {
    auto* const vote = raft_message<port::RequestVote>(word);
    if (to == ahead && vote != nullptr) {
      vote->last = {};
      vote->last_term = {};
    }
  }});
  rig.start_all();
  REQUIRE(rig.leader() == ahead);
  const Queue queue = rig.queue_at(ahead, "orders");
  rig.run_for(10s);
  CHECK(queue.receive().value().empty());
  rig.run_for(25s);
  CHECK(queue.receive().value().size() == 1);
}

}  // namespace peerq::test
