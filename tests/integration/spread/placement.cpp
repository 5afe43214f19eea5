// Which shards a queue is created on, and what one shard of spread queues does (S84).

#include <catch2/matchers/catch_matchers_string.hpp>
#include <filesystem>

#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {

using Catch::Matchers::ContainsSubstring;

TEST_CASE("a spread queue keeps its messages on a shard of its own through a restart (S84)", "[ways]") {
  Opened opened;
  CHECK(opened.node.cluster_status().value().shards.empty());
  const auto shared_bytes = opened.node.statistics().value().state_bytes;
  REQUIRE(opened.node.create_queue("jobs", spread_over(1)).value().send("one"));
  CHECK(opened.node.statistics().value().state_bytes > shared_bytes);
  opened.reopen();
  const Queue queue = opened.node.open_queue("jobs").value();
  CHECK(queue.options().value() == spread_over(1));
  const auto shards = opened.node.cluster_status().value().shards;
  REQUIRE(shards.size() == 1);
  CHECK(shards[0].id == 4);
  CHECK(shards[0].queues == 1);
  CHECK(shards[0].leader == shards[0].replicas.at(0).peer);
  CHECK(drain_bodies(queue) == std::vector<std::string>{"one"});

  REQUIRE(opened.node.delete_queue("jobs"));
  CHECK(queue.send("late").error() == errc::queue_deleted);
  CHECK(eventually([&] { return opened.node.cluster_status().value().shards.at(0).queues == 0; }));
}

TEST_CASE("new spread queues get new shards up to the target, and then the least used (S84)", "[ways]") {
  Opened opened;
  REQUIRE(opened.node.configure_shards({.replicas_per_peer = 3}));
  for (int i = 0; i < 7; ++i) REQUIRE(opened.node.create_queue("q" + std::to_string(i), spread_over(1)));
  std::vector<std::uint64_t> queues;
  const ClusterStatus status = opened.node.cluster_status().value();
  for (const ShardSummary& shard : status.shards) queues.push_back(shard.queues);
  CHECK(queues == std::vector<std::uint64_t>{3, 2, 2});
  CHECK(status.shard_options.replicas_per_peer == 3);
}

TEST_CASE("one setting spreads the new sync queues whose placement is unset (S84)", "[ways][not_spread]") {
  Opened opened;
  const auto placement_of = [&](const char* name, const QueueOptions& options) {
    return opened.node.create_queue(name, options).value().options().value().placement;
  };
  CHECK(placement_of("before", {}) == QueuePlacement::unset);
  REQUIRE(opened.node.configure_shards({.spread_by_default = true}));
  CHECK(placement_of("after", {}) == QueuePlacement::spread);
  CHECK(placement_of("before", {}) == QueuePlacement::unset);
  CHECK(placement_of("shared", {.placement = QueuePlacement::shared}) == QueuePlacement::unset);
  CHECK(placement_of("cache", {.durability = Durability::memory}) == QueuePlacement::unset);
  CHECK(placement_of("near", {.beside = "before"}) == QueuePlacement::unset);
  REQUIRE(opened.node.update_queue("after", QueueOptions{.max_receives = 3}));
  CHECK(placement_of("after", {.max_receives = 3}) == QueuePlacement::spread);
}

TEST_CASE("a placement that cannot work is refused with the reason (S84)", "[ways]") {
  Opened opened;
  REQUIRE(opened.node.create_queue("wide", spread_over(4)));
  const auto refusal = [&](const QueueOptions& options) {
    const auto created = opened.node.create_queue("new", options);
    CHECK(created.error() == errc::invalid_argument);
    return created.error().detail;
  };
  CHECK_THAT(refusal(spread_over(1, {.durability = Durability::memory})),
             ContainsSubstring("require `durability` sync"));
  CHECK_THAT(refusal(spread_over(2, {.type = QueueType::fifo})),
             ContainsSubstring("`deduplication_scope` group"));
  CHECK_THAT(refusal({.beside = "none"}), ContainsSubstring("does not exist"));
  CHECK_THAT(refusal({.beside = "wide"}), ContainsSubstring("has 4 partitions"));
  CHECK_THAT(refusal({.dead_letter_queue = "wide"}), ContainsSubstring("is on several shards"));
  CHECK(opened.node.configure_shards({.replicas = 4}).error() == errc::invalid_argument);
  CHECK(opened.node.configure_shards({.replicas_per_peer = 65}).error() == errc::invalid_argument);
  CHECK(opened.node.update_queue("wide", spread_over(4, {.content_based_deduplication = true})).error() ==
        errc::invalid_argument);
  CHECK(opened.node.cluster_status().value().shards.size() == 4);
}

TEST_CASE("a transaction needs queues that were placed together, even on one shard (S76, S84)", "[ways]") {
  Opened opened;
  REQUIRE(opened.node.configure_shards({.replicas_per_peer = 1}));
  const Queue in = opened.create("in", spread_over(1));
  const Queue out = opened.create("out", {.beside = "in"});
  const Queue unrelated = opened.create("unrelated", spread_over(1));
  const Queue shared = opened.create("shared");
  REQUIRE(in.send("job"));
  const Delivery job = in.receive().value().at(0);
  for (const Queue& other : {unrelated, shared}) {
    const auto refused = opened.node.transact(Transaction().send(other, "result").erase(job));
    CHECK(refused.error() == errc::cross_shard);
    CHECK_THAT(refused.error().detail, ContainsSubstring("with beside = "));
    CHECK(other.statistics().value().sent == 0);
  }
  REQUIRE(opened.node.transact(Transaction().erase(job).send(out, "result")));
  CHECK(in.statistics().value().deleted == 1);
  CHECK(drain_bodies(out) == std::vector<std::string>{"result"});
}

TEST_CASE("a session's request takes effect once on a spread shard, and not after the session (S18)",
          "[ways]") {
  Opened opened;
  const SessionId id = opened.node.open_session().value().id();
  const MessageId first = opened.create("jobs", spread_over(1)).in({id, 1}).send("once").value().id;
  opened.reopen();
  const Queue queue = opened.node.open_queue("jobs").value();
  CHECK(queue.in({id, 1}).send("once").value().id == first);
  REQUIRE(queue.in({id, 2}).receive({.bind_to_session = true}).value().size() == 1);

  REQUIRE(opened.node.open_session(id).value().close());
  CHECK(await_delivery(queue).id() == first);  // the lease has ended with the session
  CHECK(queue.in({id, 1}).send("once").error() == errc::session_expired);
  CHECK(queue.statistics().value().sent == 1);
}

TEST_CASE("dead letters and redrives cross between shards in both directions (S41)", "[ways]") {
  Opened opened;
  const QueueOptions failing{.max_receives = 1, .dead_letter_queue = "dead"};
  for (const auto& [source_options, dead_options] :
       {std::pair(spread_over(1, failing), spread_over(1)),
        std::pair(spread_over(3, failing), QueueOptions()), std::pair(failing, spread_over(1))}) {
    const Queue dead = opened.create("dead", dead_options);
    const Queue source = opened.create("source", source_options);
    const auto ids = send_all(source, one_per_group(150));
    for (auto got = source.receive({.max_messages = 150}).value(); !got.empty();
         got = source.receive({.max_messages = 150}).value())
      REQUIRE(source.reject(got, "no"));
    REQUIRE(eventually([&] { return source.statistics().value().dead_lettered == 150; }));
    CHECK(dead.statistics().value().ready == 150);
    CHECK(dead.get(ids[7]).value().failure.source == "source");
    CHECK(dead.redrive_dry_run().value() == 150);
    REQUIRE(dead.redrive());
    REQUIRE(eventually([&] { return dead.statistics().value().redriven == 150; }));
    CHECK(drain_bodies(source).size() == 150);
    REQUIRE(opened.node.delete_queue("source"));
    REQUIRE(opened.node.delete_queue("dead"));
  }
}

TEST_CASE("one receive waits for spread and shared queues at once (S27)", "[ways]") {
  Opened opened;
  const std::vector<WeightedQueue> queues{
      {opened.create("a", spread_over(1))}, {opened.create("b", spread_over(3))}, {opened.create("c")}};
  CHECK(opened.node.receive_from(queues).value().empty());
  for (const WeightedQueue& one : queues) {
    auto sent = soon([&one] { return one.queue.send("wake"); });
    const auto got = opened.node.receive_from(queues, {.wait = wait_limit}).value();
    REQUIRE(got.size() == 1);
    CHECK(got[0].queue_name() == one.queue.name());
    CHECK(got[0].erase());
    CHECK(sent.get());
  }
}

TEST_CASE("a replica whose directory is missing is not created again empty (S84)") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  {
    Node node = Node::open(options).value();
    REQUIRE(node.create_queue("lost", spread_over(1)).value().send("gone"));
    REQUIRE(node.create_queue("kept", spread_over(1)).value().send("here"));
    REQUIRE(node.close());
  }
  std::filesystem::rename(options.data_dir + "/shards/4-1", directory.inside("away"));
  {
    Node node = Node::open(options).value();
    const auto sent = node.open_queue("lost").value().send("more");
    CHECK(sent.error() == errc::corrupt);
    CHECK_THAT(sent.error().detail, ContainsSubstring("shards/4-1 is missing"));
    CHECK(drain_bodies(node.open_queue("kept").value()) == std::vector<std::string>{"here"});
    REQUIRE(node.close());
  }
  std::filesystem::rename(directory.inside("away"), options.data_dir + "/shards/4-1");
  Node node = Node::open(options).value();
  CHECK(drain_bodies(node.open_queue("lost").value()) == std::vector<std::string>{"gone"});
}

}  // namespace peerq::test
