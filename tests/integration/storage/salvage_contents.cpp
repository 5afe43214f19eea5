// A salvage keeps all that an export keeps.

#include <catch2/catch_test_macros.hpp>
#include <map>
#include <string>
#include <vector>

#include "integration/spread/spread.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// Replaces `node`, which runs on the folder `data`, with one on a salvage of it.
void continue_on_salvage(Node& node, const TemporaryDirectory& temporary) {
  node.close().value();
  const SalvageSummary summary = salvage(temporary.inside("data"), temporary.inside("saved")).value();
  for (const SalvageLoss& loss : summary.losses) FAIL_CHECK(loss.queue << ": " << loss.what);
  node = Node::open({.data_dir = temporary.inside("saved")}).value();
}

}  // namespace

TEST_CASE("salvage: parked messages stay parked, and dead letters can return to their source") {
  const TemporaryDirectory temporary;
  Node node = Node::open({.data_dir = temporary.inside("data")}).value();
  for (const Queue& queue : {node.create_queue("parking").value(),
                             node.create_queue("orders", {.dead_letter_queue = "dead"}).value()}) {
    queue.send("job").value();
    queue.receive().value().at(0).reject("no such customer").value();
  }
  const auto only_message = [&](const char* queue) {
    return node.open_queue(queue).value().list().value().messages.at(0);
  };
  const MessageSummary before = only_message("parking");
  continue_on_salvage(node, temporary);

  const MessageSummary parked = only_message("parking");
  CHECK(parked.status == MessageStatus::parked);
  CHECK(parked.sent_at == before.sent_at);
  CHECK(parked.receive_count == 1);
  CHECK(parked.failure.last_error == "no such customer");
  const MessageSummary letter = only_message("dead");
  CHECK(letter.is_dead_letter);
  CHECK(letter.failure.history.size() == 1);
  REQUIRE(letter.failure.source == "orders");
  node.open_queue("dead").value().redrive().value();
  CHECK(eventually([&] { return node.open_queue("orders").value().statistics().value().ready == 1; }));
}

TEST_CASE("salvage: groups keep their order while their queue is being spread (S86)") {
  const TemporaryDirectory temporary;
  Node node = Node::open({.data_dir = temporary.inside("data")}).value();
  // The new part of `jobs` then gets a shard with a lower id than the old one.
  node.create_queue("earlier", spread_over(limits::replicas_per_peer_default - 1)).value();
  const Queue queue = node.create_queue("jobs", spread_fifo(1)).value();
  const auto send_to_each_group = [&](const std::string& body) {
    std::vector<Message> messages = one_per_group(40);
    for (Message& message : messages) message.body = body;
    return parts_among(send_all(queue, messages));
  };
  send_to_each_group("1");
  node.spread_queue("jobs", {.shards = 2}).value();
  REQUIRE(eventually(
      [&] { return node.describe_queue("jobs").value().spreading->stage >= SpreadStage::forwarding; }));
  REQUIRE(send_to_each_group("2") == 2);
  continue_on_salvage(node, temporary);

  const Queue saved = node.open_queue("jobs").value();
  std::map<std::string, std::string> bodies;
  for (int count = 0; count < 80;) {
    const auto received = saved.receive({.max_messages = 80, .wait = Milliseconds(10'000)}).value();
    REQUIRE_FALSE(received.empty());
    for (const Delivery& delivery : received) {
      bodies[std::string(delivery.group_id())] += delivery.body();
      ++count;
    }
    saved.erase(received).value();
  }
  for (const auto& group : bodies) CHECK(group.second == "12");
}

TEST_CASE("salvage: spread queues stay spread, and beside each other") {
  const TemporaryDirectory temporary;
  Node node = Node::open({.data_dir = temporary.inside("data")}).value();
  node.create_queue("orders", spread_over(2, {.dead_letter_queue = "dead"})).value().send("job").value();
  node.create_queue("mail", {.partitions = 2, .beside = "orders"}).value();
  const auto before = node.list_queues().value();
  continue_on_salvage(node, temporary);
  for (const QueueDescription& queue : before)
    CHECK(node.describe_queue(queue.name).value().options == queue.options);
  CHECK(node.describe_queue("mail").value().family == node.describe_queue("orders").value().family);
  CHECK(node.open_queue("orders").value().statistics().value().ready == 1);
}

}  // namespace peerq::test
