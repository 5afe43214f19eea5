// Spread shards that have lost their majority: membership changes during the outage, and shard recovery.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "sim/spread/dead_shard.hpp"

namespace peerq::test {

using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;

TEST_CASE("the successors of a dead shard's peers join, and get its replicas once it is recovered (S84)",
          "[heavy]") {
  DeadShard test;
  const Queue hit = test.queue("hit");
  const Queue healthy = test.queue("healthy");
  test.kill_majority();
  test.replace_majority();
  const auto have_joined = [&] {
    const auto peers = test.status().peers;
    return std::ranges::count(peers, PeerStage::member, &PeerStatus::stage) == 5 &&
           std::ranges::count(peers, true, &PeerStatus::votes) == 3;
  };
  REQUIRE(test.soon(have_joined));
  REQUIRE(healthy.send("meanwhile"));
  CHECK(drain_bodies(healthy) == std::vector<std::string>{"meanwhile"});
  CHECK_THAT(hit.send("refused").error().detail, ContainsSubstring("peerq cluster recover-shard"));

  const ShardRecoverySummary summary = test.admin().recover_shard(test.shard).value();
  CHECK(summary.survivor == test.survivor + 1);
  CHECK(summary.queues == 1);
  CHECK_THAT(summary.warning, ContainsSubstring("acknowledged messages may be missing"));
  REQUIRE(hit.send("afterwards"));
  CHECK(test.soon([&] { return test.is_whole(); }));
  CHECK(drain_bodies(hit).size() == 11);
}

TEST_CASE("closing does not wait for the node's own calls to a shard without a majority", "[heavy]") {
  DeadShard test;
  test.kill_majority();
  // The catalog accepts the change, and its leader keeps retrying it on the shard.
  CHECK_FALSE(test.admin().edit_queue("hit", [](QueueOptions& options) { options.max_in_flight = 5; }));
  test.cluster.scheduler().run_for(GENERATE(0ms, 700ms, 1'400ms));  // the balancer polls periodically
  const auto closed = test.cluster.close(0, 1s);
  INFO(closed.error().text());
  CHECK(closed);
}

TEST_CASE("a replaced peer that returns before the recovery gives its shard a majority again (S84)",
          "[heavy]") {
  DeadShard test;
  test.kill_majority();
  test.replace_majority();
  test.cluster.scheduler().run_for(10s);
  REQUIRE(test.cluster.start(test.voter));
  CHECK(test.soon([&] { return test.is_whole(); }));
  CHECK(drain_bodies(test.queue("hit")).size() == 10);
}

TEST_CASE("peers that return after a recovery delete their replicas and change nothing (S58, S84)",
          "[heavy]") {
  const bool gives_up = GENERATE(false, true);
  CAPTURE(gives_up);
  DeadShard test({.visibility_timeout = 2s});
  const Queue hit = test.queue("hit");
  const Delivery leased = hit.receive().value().at(0);
  const auto former = test.cluster.replicas(test.voter).back();
  REQUIRE(former.shard.value == test.shard);
  test.kill_majority();
  REQUIRE(test.admin().recover_shard(test.shard, {.give_up = gives_up}));
  // The recovered shard returns `no_quorum` until it has its queue, and never reports the queue as deleted.
  Result<Sent> sent = hit.send("afterwards");
  for (int i = 0; i < 1'000 && sent.error() == errc::no_quorum; ++i) {
    test.cluster.scheduler().run_for(1ms);
    sent = hit.send("afterwards");
  }
  CHECK(std::ranges::count(test.ids, sent.value().id) == 0);
  CHECK(hit.erase(leased.receipt()).error() == (gives_up ? errc::ok : errc::stale_receipt));

  test.cluster.cut_power(test.survivor);
  for (const std::size_t peer : {test.voter, test.learner, test.survivor}) REQUIRE(test.cluster.start(peer));
  REQUIRE(test.cluster.leader());
  test.cluster.scheduler().run_for(5s);
  CHECK(test.soon([&] { return test.is_whole(); }));
  CHECK(test.cluster.replica_disk(test.voter, former) == nullptr);
  const auto bodies = drain_bodies(test.cluster.node(test.voter).open_queue("hit").value());
  CHECK(bodies.size() == (gives_up ? 1 : 11));
  CHECK(std::ranges::count(bodies, "afterwards") == 1);
}

TEST_CASE("a dead letter that a recovered shard sends again is stored once (S41, S84)", "[heavy]") {
  DeadShard test({.visibility_timeout = 1s, .max_receives = 1, .dead_letter_queue = "dead"});
  test.cluster.drop_messages([&test](std::size_t from, std::size_t to, const port::PeerEnvelope& word) {
    return word.shard.value == test.shard && (from == test.survivor || to == test.survivor);
  });
  const auto expire_all = [&](const Queue& queue) {
    REQUIRE(test.soon([&] { return queue.statistics().has_value(); }));
    REQUIRE(queue.receive({.max_messages = 10}).value().size() == 10);
    test.cluster.scheduler().run_for(3s);
  };
  test.cluster.scheduler().run_for(10s);
  expire_all(test.cluster.node(test.voter).open_queue("hit").value());
  REQUIRE(test.queue("dead").statistics().value().ready == 10);
  test.kill_majority();
  test.cluster.drop_messages({});
  REQUIRE(test.admin().recover_shard(test.shard));
  expire_all(test.queue("hit"));
  CHECK(test.queue("hit").statistics().value().dead_lettered == 10);
  CHECK(drain_bodies(test.queue("dead")).size() == 10);
}

TEST_CASE("a dead shard without queues is recovered by itself once its peers are replaced (S84)", "[heavy]") {
  DeadShard test;
  const bool has_survivor = GENERATE(true, false);
  CAPTURE(has_survivor);
  test.kill_majority();
  if (!has_survivor) {
    test.cluster.kill(test.survivor);
    test.cluster.lose_replica(test.survivor, test.cluster.replicas(test.survivor).back());
    REQUIRE(test.cluster.start(test.survivor));
    REQUIRE(test.cluster.leader());
  }
  CHECK(test.admin().delete_queue("hit").error() == errc::outcome_unknown);
  CHECK(test.status().shards.at(2).leader == 0);
  test.replace_majority();
  CHECK(test.soon([&] { return test.is_whole() && test.status().shards.at(2).queues == 0; }));
}

TEST_CASE("a change does not count on a peer that the status shows as unreachable", "[heavy]") {
  DeadShard test;
  test.cluster.kill(test.learner);
  test.cluster.scheduler().run_for(50ms);
  CHECK(test.admin().drain_peer(test.survivor + 1).error() == errc::no_quorum);
}

TEST_CASE("a recovery needs an administrator and a shard without a majority (S84)", "[heavy]") {
  DeadShard test;
  const auto refusal = [&](const ShardRecoveryOptions& options) {
    const Error error = test.admin().recover_shard(test.shard, options).error();
    CHECK(error == errc::invalid_argument);
    return error.detail;
  };
  CHECK(test.admin().recover_shard(99).error() == errc::invalid_argument);
  test.cluster.kill(test.learner);
  test.cluster.scheduler().run_for(2s);
  CHECK_THAT(refusal({.give_up = true}), ContainsSubstring("has a majority"));
  test.cluster.kill(test.voter);
  test.cluster.scheduler().run_for(2s);
  CHECK_THAT(refusal({.survivor = test.voter + 1}), ContainsSubstring("`survivor` must be"));
  CHECK(test.admin().recover_shard(test.shard, {.dry_run = true}).value().survivor == test.survivor + 1);

  REQUIRE(test.admin().add_user("guest", {}));
  REQUIRE(test.admin().add_user("operator", {.administrator = true}));
  const std::size_t follower = 1;
  Client guest = test.cluster.connect("guest", {follower}).value();
  CHECK(guest.recover_shard(test.shard).error() == errc::permission_denied);
  CHECK(test.status().shards.at(2).leader == 0);
  CHECK(test.cluster.connect("operator", {follower}).value().recover_shard(test.shard).error() == errc::ok);
  CHECK(test.soon([&] { return test.status().shards.at(2).leader != 0; }));
}

}  // namespace peerq::test
