// Spread shards that have lost their majority: membership changes during the outage, and shard recovery.

#include <algorithm>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <cstddef>
#include <string>
#include <vector>

#include "sim/spread/dead_shard.hpp"

namespace peerq::test {

using Catch::Matchers::ContainsSubstring;

TEST_CASE("the successors of a dead shard's peers join, and get its replicas once it is recovered (S84)",
          "[heavy]") {
  DeadShard rig;
  const Queue hit = rig.queue("hit");
  const Queue healthy = rig.queue("healthy");
  rig.kill_majority();
  rig.replace_majority();
  const auto have_joined = [&] {
    return std::ranges::count(rig.status().peers, PeerStage::member, &PeerStatus::stage) == 5 &&
           rig.voter_ids().size() == 3;
  };
  REQUIRE(rig.poll_until(have_joined));
  REQUIRE(healthy.send("meanwhile"));
  CHECK(drain_bodies(healthy) == std::vector<std::string>{"meanwhile"});
  CHECK_THAT(hit.send("refused").error().detail, ContainsSubstring("peerq cluster recover-shard"));

  const ShardRecoverySummary summary = rig.node(0).recover_shard(rig.shard).value();
  CHECK(summary.survivor == rig.survivor + 1);
  CHECK(summary.queues == 1);
  CHECK_THAT(summary.warning, ContainsSubstring("acknowledged messages may be missing"));
  REQUIRE(hit.send("afterwards"));
  CHECK(rig.poll_until([&] { return rig.is_whole(); }));
  CHECK(drain_bodies(hit).size() == 11);
}

TEST_CASE("closing does not wait for the node's own calls to a shard without a majority", "[heavy]") {
  DeadShard rig;
  rig.kill_majority();
  // The catalog accepts the change, and its leader keeps retrying it on the shard.
  CHECK_FALSE(rig.node(0).edit_queue("hit", [](QueueOptions& options) { options.max_in_flight = 5; }));
  rig.run_for(GENERATE(0ms, 700ms, 1'400ms));  // the balancer polls periodically
  CHECK(rig.close(0, 1s).error().text() == Error().text());
}

TEST_CASE("a replaced peer that returns before the recovery gives its shard a majority again (S84)",
          "[heavy]") {
  DeadShard rig;
  rig.kill_majority();
  rig.replace_majority();
  rig.run_for(10s);
  REQUIRE(rig.start(rig.voter));
  CHECK(rig.poll_until([&] { return rig.is_whole(); }));
  CHECK(drain_bodies(rig.queue("hit")).size() == 10);
}

TEST_CASE("peers that return after a recovery delete their replicas and change nothing (S58, S84)",
          "[heavy]") {
  const bool gives_up = GENERATE(false, true);
  CAPTURE(gives_up);
  DeadShard rig({.visibility_timeout = 2s});
  const Queue hit = rig.queue("hit");
  const Delivery leased = hit.receive().value().at(0);
  const auto former = rig.replicas(rig.voter).back();
  REQUIRE(former.shard.value == rig.shard);
  rig.kill_majority();
  REQUIRE(rig.node(0).recover_shard(rig.shard, {.give_up = gives_up}));
  // The recovered shard returns `no_quorum` until it has its queue, and never reports the queue as deleted.
  const auto send = [&] { return hit.send("afterwards", {.deduplication_id = "once"}); };
  auto sent = repeat_until_quorum(rig, 1ms, send);
  // So ends a send that this peer had forwarded when it became the shard's leader itself (S85).
  if (sent.error() == errc::outcome_unknown) sent = repeat_until_quorum(rig, 1ms, send);
  CHECK(!std::ranges::contains(rig.ids, sent.value().id));
  CHECK(hit.erase(leased.receipt()).error() == (gives_up ? errc::ok : errc::stale_receipt));

  rig.cut_power(rig.survivor);
  for (const std::size_t peer : {rig.voter, rig.learner, rig.survivor}) REQUIRE(rig.start(peer));
  REQUIRE(rig.leader());
  rig.run_for(5s);
  CHECK(rig.poll_until([&] { return rig.is_whole(); }));
  CHECK(rig.replica_disk(rig.voter, former) == nullptr);
  const auto bodies = drain_bodies(rig.queue_at(rig.voter, "hit"));
  CHECK(bodies.size() == (gives_up ? 1 : 11));
  CHECK(std::ranges::count(bodies, "afterwards") == 1);
}

TEST_CASE("a dead letter that a recovered shard sends again is stored once (S41, S84)", "[heavy]") {
  DeadShard rig({.visibility_timeout = 1s, .max_receives = 1, .dead_letter_queue = "dead"});
  rig.drop_messages([&rig](std::size_t from, std::size_t to, const port::PeerEnvelope& word) {
    return word.shard.value == rig.shard && (from == rig.survivor || to == rig.survivor);
  });
  const auto expire_all = [&](const Queue& queue) {
    REQUIRE(rig.poll_until([&] { return queue.statistics().has_value(); }));
    REQUIRE(queue.receive({.max_messages = 10}).value().size() == 10);
    rig.run_for(3s);
  };
  rig.run_for(10s);
  expire_all(rig.queue_at(rig.voter, "hit"));
  REQUIRE(rig.counts("dead").ready == 10);
  rig.kill_majority();
  rig.drop_messages({});
  REQUIRE(rig.node(0).recover_shard(rig.shard));
  expire_all(rig.queue("hit"));
  CHECK(rig.counts("hit").dead_lettered == 10);
  CHECK(drain_bodies(rig.queue("dead")).size() == 10);
}

TEST_CASE("a dead shard without queues is recovered by itself once its peers are replaced (S84)", "[heavy]") {
  DeadShard rig;
  const bool has_survivor = GENERATE(true, false);
  CAPTURE(has_survivor);
  rig.kill_majority();
  if (!has_survivor) {
    rig.kill(rig.survivor);
    rig.lose_replica(rig.survivor, rig.replicas(rig.survivor).back());
    REQUIRE(rig.start(rig.survivor));
    REQUIRE(rig.leader());
  }
  CHECK(rig.node(0).delete_queue("hit").error() == errc::outcome_unknown);
  CHECK(rig.status().shards.at(2).leader == 0);
  rig.replace_majority();
  CHECK(rig.poll_until([&] { return rig.is_whole() && rig.status().shards.at(2).queues == 0; }));
}

TEST_CASE("a change does not count on a peer that the status shows as unreachable", "[heavy]") {
  DeadShard rig;
  rig.kill(rig.learner);
  rig.run_for(50ms);
  CHECK(rig.node(0).drain_peer(rig.survivor + 1).error() == errc::no_quorum);
}

TEST_CASE("a recovery needs an administrator and a shard without a majority (S84)", "[heavy]") {
  DeadShard rig;
  const auto refusal = [&](const ShardRecoveryOptions& options) {
    const Error error = rig.node(0).recover_shard(rig.shard, options).error();
    CHECK(error == errc::invalid_argument);
    return error.detail;
  };
  CHECK(rig.node(0).recover_shard(99).error() == errc::invalid_argument);
  rig.kill(rig.learner);
  rig.run_for(2s);
  CHECK_THAT(refusal({.give_up = true}), ContainsSubstring("has a majority"));
  rig.kill(rig.voter);
  rig.run_for(2s);
  CHECK_THAT(refusal({.survivor = rig.voter + 1}), ContainsSubstring("`survivor` must be"));
  CHECK(rig.node(0).recover_shard(rig.shard, {.dry_run = true}).value().survivor == rig.survivor + 1);

  REQUIRE(rig.node(0).add_user("guest", {}));
  const std::size_t follower = 1;
  Client guest = rig.connect("guest", {follower}).value();
  CHECK(guest.recover_shard(rig.shard).error() == errc::permission_denied);
  CHECK(rig.status().shards.at(2).leader == 0);
  CHECK(rig.add_client({follower}).recover_shard(rig.shard).error() == errc::ok);
  CHECK(rig.poll_until([&] { return rig.status().shards.at(2).leader != 0; }));
}

}  // namespace peerq::test
