// One corrupt body in the tables of a single node.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <optional>
#include <string>
#include <vector>

#include "harness/storage/damaged_files.hpp"
#include "integration/support/queues.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using OrderBodies = std::vector<std::string>;

/// The queue `orders` has the messages `first`, a corrupt one and `last`, and `mail` has one message.
struct CorruptOrder {
  explicit CorruptOrder(const QueueOptions& options = {}, std::size_t padding = 0) {
    {
      Node before = Node::open({.data_dir = directory}).value();
      before.create_queue("dead").value();
      before.create_queue("mail").value().send("letter").value();
      const Queue queue = before.create_queue("orders", options).value();
      const SendOptions send{.group_id = options.type == QueueType::fifo ? "group" : ""};
      queue.send("first", send).value();
      id = queue.send("the body to be damaged" + std::string(padding, '.'), send).value().id;
      queue.send("last", send).value();
      before.close().value();
    }
    flip_bit_in(directory + "/state/data.mdb", "the body to be damaged");
  }

  Queue open() {
    node.emplace(Node::open({.data_dir = directory}).value());
    return node->open_queue("orders").value();
  }
  void check_names_it(const Error& error) const {
    CHECK(error == errc::corrupt);
    CHECK_THAT(error.detail, Catch::Matchers::ContainsSubstring(to_string(id) + " of queue \"orders\""));
  }

  TemporaryDirectory temporary;
  std::string directory = temporary.inside("data");
  MessageId id;
  std::optional<Node> node;
};

}  // namespace

TEST_CASE("a corrupt message is named and set aside, and all others are served (S55)") {
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  CorruptOrder rig({.type = type, .poison = Poison::skip}, type == QueueType::fifo ? 20'000 : 0);
  const Inspection found = inspect(rig.directory, {.check = true}).value();
  REQUIRE(found.damage_count == 1);
  CHECK(found.damages[0].queue == "orders");
  CHECK(found.damages[0].message == rig.id);
  rig.check_names_it(backup(rig.directory, rig.temporary.inside("copy")).error());

  const Queue orders = rig.open();
  rig.check_names_it(orders.list({.with_body = true}).error());
  rig.check_names_it(orders.get(rig.id).error());
  rig.check_names_it(orders.receive({.max_messages = 10}).error());
  const auto rest = orders.receive({.max_messages = 10});
  REQUIRE(bodies_among(rest.value()) == OrderBodies{"first", "last"});
  CHECK(rest->front().receive_count() == 1);
  CHECK(orders.statistics().value().parked == 1);
  CHECK(bodies_among(rig.node->open_queue("mail").value().receive().value()) == OrderBodies{"letter"});
  CHECK(orders.send("new", {.group_id = "other"}));

  rig.check_names_it(rig.node->backup(rig.temporary.inside("copy")).error());
  CHECK_FALSE(orders.cancel(rig.id).value().already_gone);
  CHECK(eventually([&] { return rig.node->backup(rig.temporary.inside("copy")).has_value(); }));
}

TEST_CASE("a corrupt message parks its group if the queue asks for that") {
  CorruptOrder rig({.type = QueueType::fifo, .poison = Poison::park_group});
  const Queue orders = rig.open();
  rig.check_names_it(orders.receive({.max_messages = 10}).error());
  CHECK(orders.receive({.max_messages = 10}).value().empty());
  orders.cancel(rig.id).value();
  orders.resume_parked_group("group").value();
  CHECK(bodies_among(orders.receive({.max_messages = 10}).value()) == OrderBodies{"first", "last"});
}

TEST_CASE("a receive that deletes returns the intact messages beside a corrupt one") {
  CorruptOrder rig;
  CHECK(bodies_among(rig.open().receive_and_delete({.max_messages = 10}).value()) ==
        OrderBodies{"first", "last"});
}

TEST_CASE("a corrupt dead letter does not hold up the moves to another shard") {
  CorruptOrder rig({.durability = Durability::interval, .dead_letter_queue = "dead"});
  const Queue orders = rig.open();
  rig.check_names_it(orders.receive({.max_messages = 10}).error());
  orders.reject(orders.receive({.max_messages = 10}).value()).value();
  const Queue dead = rig.node->open_queue("dead").value();
  REQUIRE(eventually([&] { return dead.statistics().value().ready == 2; }));
  CHECK(orders.statistics().value().parked == 1);
  CHECK(bodies_among(dead.receive({.max_messages = 10}).value()) == OrderBodies{"first", "last"});
}

TEST_CASE("a consumer reports a corrupt message and continues") {
  CorruptOrder rig;
  std::atomic<int> handled{0};
  std::atomic<int> errors{0};
  Consumer consumer(rig.open(), {.on_error = [&](const Error& error) { errors += error == errc::corrupt; }},
                    [&](const Delivery&) { ++handled; });
  CHECK(eventually([&] { return handled == 2 && errors == 1; }));
  CHECK(consumer.status());
}

}  // namespace peerq::test
