// What holds while a queue is spread after its creation, and afterwards (S86), in virtual time.
#include <algorithm>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <string>
#include <vector>

#include "sim/spread/spreading_cluster.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

/// Either a shared queue, or one on two shards that gets two more.
QueueOptions before_spreading(bool is_shared, QueueOptions options = {}) {
  options.deduplication_scope = DeduplicationScope::group;
  return is_shared ? options : spread_over(2, options);
}

/// Sends `body` to the groups "0" to `groups - 1`, in two batches.
std::vector<MessageId> send_to_groups(const Queue& queue, int groups, const std::string& body) {
  std::vector<Message> messages = one_per_group(groups);
  for (Message& message : messages) message.body = body;
  const auto middle = messages.begin() + groups / 2;
  std::vector<MessageId> ids = send_all(queue, {messages.begin(), middle});
  for (const MessageId id : send_all(queue, {middle, messages.end()})) ids.push_back(id);
  return ids;
}

}  // namespace

TEST_CASE("a shared queue is spread with its messages, leases, handles and options (S86)") {
  SpreadingCluster rig;
  Client& client = rig.add_client();
  const Queue queue = client.open_queue("q").value();
  const auto old_ids = send_all(queue, std::vector<Message>(10, {.body = "old"}));
  const auto leased = queue.receive({.max_messages = 2}).value();
  rig.spread(SpreadStage::draining);
  CHECK(rig.spreading() == SpreadStatus{"q", SpreadStage::draining, 4, 10, 0});
  CHECK(client.cluster_status().value().spreading == std::vector{rig.spreading()});
  CHECK(client.describe_queue("q").value().spreading == rig.spreading());

  const auto new_ids = send_all(queue, std::vector<Message>(64, {.body = "new"}));
  CHECK(parts_among(new_ids) == 4);
  CHECK(queue.statistics().value().ready == 72);
  CHECK(queue.get(old_ids.back()).value().body == "old");
  CHECK(listed_bodies(queue).size() == 74);
  CHECK(queue.extend(leased[0].receipt(), 1min));
  for (const Delivery& delivery : leased) CHECK_FALSE(delivery.erase().value().already_gone);
  const Bodies bodies = drain_bodies(queue);
  REQUIRE(bodies.size() == 72);
  CHECK(Bodies(bodies.begin(), bodies.begin() + 8) == Bodies(8, "old"));
  rig.await(SpreadStage::complete);
  CHECK(client.cluster_status().value().spreading.empty());

  // The application starts again as it always did, and the operator repeats the command.
  CHECK(client.create_queue("q"));
  CHECK(client.update_queue("q", QueueOptions{.max_receives = 3}));
  CHECK(queue.options().value().partitions == 64);
  CHECK(client.spread_queue("q"));
  CHECK(rig.spreading() == SpreadStatus{"q", SpreadStage::complete, 4, 0, 0});
  REQUIRE(client.delete_queue("q"));
  CHECK(queue.send("late").error() == errc::queue_deleted);
  rig.run_for(1s);
  for (const ShardSummary& shard : client.cluster_status().value().shards) CHECK(shard.queues == 0);
}

TEST_CASE("a group waits for its own older messages, and for no other group's (S86)") {
  const bool is_shared = GENERATE(true, false);
  CAPTURE(is_shared);
  SpreadingCluster rig(before_spreading(is_shared, {.type = QueueType::fifo, .visibility_timeout = 10min}));
  const Queue queue = rig.queue("q");
  send_to_groups(queue, 1'200, "first");  // more than one page
  std::vector<Delivery> held;
  while (held.size() < 1'200) {
    for (Delivery& delivery : queue.receive({.max_messages = 1'000}).value())
      held.push_back(std::move(delivery));
  }
  rig.spread(SpreadStage::draining);
  const auto second = send_to_groups(queue, 1'250, "second");
  CHECK(parts_among(second) == 4);
  CHECK(queue.explain(second[0]).value().holds.size() >= 1);
  CHECK(queue.list_groups({.max_groups = 1}).value().groups.at(0).messages == 2);
  rig.run_for(3s);
  CHECK(drain_bodies(queue).size() == 50);
  CHECK(rig.spreading().groups_left >= (is_shared ? 1'200 : 500));

  const std::span<const Delivery> all(held);
  REQUIRE(all_succeeded(queue.erase(all.first(1'000))));
  rig.run_for(3s);
  CHECK(drain_bodies(queue) == Bodies(1'000, "second"));
  REQUIRE(all_succeeded(queue.release(all.last(200))));
  const auto rest = drain_groups(queue);
  CHECK(rest.size() == 200);
  for (const auto& [group, bodies] : rest) CHECK(bodies == Bodies{"first", "second"});
  rig.await(SpreadStage::complete);
}

TEST_CASE("deduplication ids from before the spreading hold to the end of their window (S86)") {
  const bool is_shared = GENERATE(true, false);
  CAPTURE(is_shared);
  SpreadingCluster rig(before_spreading(is_shared, {.deduplication_window = 20s}));
  const Queue queue = rig.client_queue("q");
  std::vector<Message> batch(40);
  for (std::size_t i = 0; i < batch.size(); ++i) batch[i].options.deduplication_id = std::to_string(i);
  const auto first = queue.send_each(std::span(batch).first(20)).value();
  rig.spread(SpreadStage::forwarding);
  rig.run_for(5s);
  CHECK(rig.spreading().stage == SpreadStage::forwarding);

  const auto second = queue.send_each(batch).value();
  for (std::size_t i = 0; i < batch.size(); ++i) {
    CHECK(second[i].value().deduplicated == (i < 20));
    if (i < 20) CHECK(second[i]->id == first[i]->id);
  }
  rig.await(SpreadStage::draining);
  const auto third = queue.send_each(batch).value();
  for (std::size_t i = 0; i < batch.size(); ++i) CHECK(third[i].value().deduplicated == (i >= 20));
  CHECK(queue.statistics().value().ready == 60);
}

TEST_CASE("a session's calls are applied once, whenever they are made and repeated (S86)") {
  const bool is_shared = GENERATE(true, false);
  CAPTURE(is_shared);
  SpreadingCluster rig(before_spreading(is_shared, {.deduplication_window = 10s}));
  const Queue queue = rig.queue("q");
  const Session session = rig.leading().open_session().value();
  std::vector<Message> batch = one_per_group(30);
  batch.resize(70);
  std::map<std::uint64_t, std::vector<MessageId>> stored;
  // Number 2 stays unused until it lies below the session's mark.
  const auto repeat_all_and_send = [&](std::uint64_t number) {
    for (const auto& [used, ids] : stored) CHECK(send_all(queue.in(session.request(used)), batch) == ids);
    stored[number] = send_all(queue.in(session.request(number)), batch);
  };
  REQUIRE(queue.in(session.request(1)).purge());
  repeat_all_and_send(3);
  REQUIRE(queue.send("keeps the stage forwarding", {.deduplication_id = "a"}));
  REQUIRE(queue.send("in both parts", {.deduplication_id = "b"}));
  rig.spread(SpreadStage::forwarding, {.shards = 3});
  repeat_all_and_send(4);
  rig.await(SpreadStage::draining);
  repeat_all_and_send(5);
  repeat_all_and_send(2);
  CHECK(queue.in(session.request(1)).purge().error() == errc::outcome_unknown);
  CHECK(drain_bodies(queue).size() == 4 * batch.size() + 2);
  rig.await(SpreadStage::complete);

  rig.spread(SpreadStage::complete);
  repeat_all_and_send(6);
  repeat_all_and_send(7);
  CHECK(parts_among(stored[7]) == 4);
  CHECK(queue.statistics().value().ready == 2 * batch.size());
}

TEST_CASE("a receive that waits from before the spreading gets a message of a new part (S86)") {
  const bool is_shared = GENERATE(true, false);
  CAPTURE(is_shared);
  SpreadingCluster rig(before_spreading(is_shared));
  const Queue queue = rig.client_queue("q");
  std::vector<Delivery> received;
  for (int i = 0; i < 30; ++i) {
    queue.receive_async({.wait = 20s}, [&received](Result<std::vector<Delivery>> got) {
      for (Delivery& delivery : got.value()) received.push_back(std::move(delivery));
    });
  }
  rig.spread(SpreadStage::complete);
  CHECK(parts_among(send_all(rig.queue("q"), one_per_group(30))) == 4);
  rig.run_for(1s);
  REQUIRE(received.size() == 30);
  CHECK(all_succeeded(queue.erase(received)));
  CHECK(queue.statistics().value().deleted == 30);
}

TEST_CASE("paused groups stay paused, and redrives, kicks and schedules follow their groups (S86)") {
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  CAPTURE(type);
  SpreadingCluster rig(before_spreading(true, {.type = type, .poison = Poison::skip}));
  const Queue queue = rig.queue("q");
  const auto reject_new = [&queue](const std::string& group) {
    const MessageId id = queue.send(group, {.group_id = group}).value().id;
    REQUIRE(queue.receive().value().at(0).reject());
    return id;
  };
  const MessageId parked = reject_new("kicked");
  REQUIRE(rig.leading().edit_queue("q", [](QueueOptions& options) { options.dead_letter_queue = "dead"; }));
  reject_new("redriven");
  REQUIRE(queue.pause_group("paused"));
  REQUIRE(queue.put_schedule("tick",
                             {.specification = "every 10s", .body = "run", .message = {.group_id = "s"}}));
  rig.spread(SpreadStage::draining);
  reject_new("dead in a new part");
  REQUIRE(queue.send("paused", {.group_id = "paused"}));
  rig.run_for(1s);
  const Queue dead = rig.queue("dead");
  CHECK(dead.redrive_dry_run().value() == 2);
  REQUIRE(dead.redrive());
  CHECK(queue.kick(std::span(&parked, 1)).value() == 1);
  rig.run_for(10s);

  CHECK(std::ranges::is_permutation(drain_bodies(queue),
                                    Bodies{"kicked", "redriven", "dead in a new part", "run"}));
  CHECK(queue.statistics().value().redriven == 3);  // passed on by the old part
  CHECK(rig.spreading() == SpreadStatus{"q", SpreadStage::draining, 4, 0, 1});
  REQUIRE(queue.resume_group("paused"));
  rig.await(SpreadStage::complete);
  CHECK(drain_bodies(queue) == Bodies{"paused"});
}

TEST_CASE("an old part keeps its depth limit until it has no more than its new share (S86)") {
  SpreadingCluster rig(spread_over(2, {.max_messages = 200, .overflow = Overflow::drop_oldest}));
  const Queue queue = rig.queue("q");
  send_all(queue, std::vector<Message>(160));
  rig.spread(SpreadStage::draining);
  CHECK(rig.spreading().messages_left == 60);
  send_all(queue, std::vector<Message>(64));
  CHECK(queue.statistics().value().dropped == 0);
  CHECK(drain_bodies(queue).size() == 224);
  rig.await(SpreadStage::complete);
  rig.run_for(1s);
  for (int i = 0; i < 5; ++i) send_all(queue, std::vector<Message>(64));
  CHECK(queue.statistics().value().ready == 200);
}

TEST_CASE("a peer that has not learned of the new parts gives no wrong answer (S86)") {
  SpreadingCluster rig;
  rig.run_for(1s);
  const Queue stale = rig.queue_at(rig.follower, "q");
  rig.drop_catalog_messages_to(rig.follower);
  rig.spread(SpreadStage::complete);
  REQUIRE(rig.queue("q").send("new"));

  CHECK_THAT(stale.send("refused").error().detail, ContainsSubstring("has not learned"));
  CHECK(stale.purge().error() == errc::timeout);
  CHECK(stale.statistics().error() == errc::timeout);
  const Delivery delivery = stale.receive().value().at(0);
  CHECK(delivery.body() == "new");
  CHECK(delivery.erase().error() == errc::timeout);
  rig.drop_messages({});
  rig.run_for(3s);
  CHECK_FALSE(delivery.erase().value().already_gone);
  CHECK(stale.send("stored"));
}

TEST_CASE("a transaction's retry gets its result, and a new one stores nothing in a sealed part (S86)") {
  SpreadingCluster rig({.deduplication_window = 10s});
  const Queue queue = rig.queue("q");
  const Queue other = rig.create("other");
  const Session session = rig.leading().open_session().value();
  Transaction both;
  both.send(queue, "a", {.deduplication_id = "a"});
  both.send(other, "b");
  const auto transact = [&](std::uint64_t number) {
    return rig.leading().transact(both, {.request = session.request(number)});
  };
  const MessageId first = transact(1).value().at(0).id;
  rig.spread(SpreadStage::forwarding);
  CHECK(transact(1).value().at(0).id == first);
  CHECK_THAT(transact(2).error().detail, ContainsSubstring("is being spread"));
  rig.await(SpreadStage::draining);
  CHECK(transact(1).value().at(0).id == first);
  CHECK(transact(3).error() == errc::cross_shard);
  CHECK(other.statistics().value().ready == 1);

  Transaction alone;
  alone.send(queue, "c");
  CHECK(rig.leading().transact(alone).value().at(0).id.incarnation != first.incarnation);
}

TEST_CASE("a queue that cannot be spread is refused with the reason (S86)") {
  SpreadingCluster rig({.type = QueueType::fifo, .dead_letter_queue = "dead"});
  Node& node = rig.leading();
  REQUIRE(node.create_queue("cache", {.durability = Durability::memory}));
  REQUIRE(node.create_queue("left", spread_over(2)));
  REQUIRE(node.create_queue("right", {.partitions = 2, .beside = "left"}));
  const auto reason = [&node](std::string_view name, const SpreadOptions& options = {}) {
    return node.spread_queue(name, options).error().text();
  };
  CHECK(node.spread_queue("missing").error() == errc::queue_not_found);
  CHECK_THAT(reason("cache"), ContainsSubstring("its durability is not sync"));
  CHECK_THAT(reason("dead", {.shards = 1}), ContainsSubstring("it is the dead-letter queue of \"q\""));
  CHECK_THAT(reason("left"), ContainsSubstring("it must stay beside \"right\""));
  CHECK_THAT(reason("left", {.shards = 1}), ContainsSubstring("is on 2 shards, and never gets fewer"));
  CHECK_THAT(reason("q"), ContainsSubstring("deduplicate_by_group"));
  CHECK_THAT(reason("q", {.shards = 5, .deduplicate_by_group = true}), ContainsSubstring("at most 4"));
  const MessageId delayed = rig.queue("q").send("later", {.delay = 1h, .group_id = "g"}).value().id;
  CHECK_THAT(reason("q", {.shards = 1}), ContainsSubstring("it has delayed messages (1)"));
  CHECK_FALSE(node.describe_queue("q").value().spreading);
  REQUIRE(rig.queue("q").cancel(delayed));

  REQUIRE(node.spread_queue("q", {.shards = 1}));
  const MessageId meanwhile = rig.queue("q").send("later", {.delay = 1h, .group_id = "g"}).value().id;
  CHECK(node.spread_queue("q", {.shards = 1}));
  REQUIRE(rig.queue("q").cancel(meanwhile));
  CHECK_THAT(reason("q", {.deduplicate_by_group = true}), ContainsSubstring("still being spread"));
  rig.await(SpreadStage::complete);
  CHECK(rig.queue("q").options().value().partitions == 1);
  CHECK_THAT(node.create_queue("near", {.beside = "q"}).error().detail, ContainsSubstring("spread after"));
  rig.spread(SpreadStage::complete, {.deduplicate_by_group = true});
  CHECK(rig.spreading().shards == 3);
  CHECK(node.create_queue("q", {.type = QueueType::fifo, .dead_letter_queue = "dead"}));
}

}  // namespace peerq::test
