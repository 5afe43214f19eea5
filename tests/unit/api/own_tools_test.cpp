// The calls with which an application checks its settings, imports messages or runs a worker of its own.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <optional>
#include <stop_token>
#include <vector>

#include "peerq/import.hpp"
#include "peerq/node_access.hpp"
#include "peerq/testkit/node.hpp"
#include "peerq/validate.hpp"

namespace peerq::test {

TEST_CASE("validating without a node gives the error of the call, which marks the wrong option first") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const QueueOptions small{.max_bytes = 1};
  CHECK(validate_queue("jobs", small).error().detail ==
        "`max_bytes` is 1 byte, but must be between `max_message_size` (256 KiB) and 1 PiB");
  CHECK(validate_queue("jobs", small).error() == node.create_queue("jobs", small).error());
  CHECK(validate_queue("jobs", {.windows = {{.zone = "utc"}}}).value().windows.at(0).zone == "UTC");

  const TopicOptions wide{.partitions = 65};
  CHECK(validate_topic("news", wide).error().detail.starts_with("`partitions` is 65"));
  CHECK(validate_topic("news", wide).error() == node.declare_topic("news", wide).error());
  CHECK(validate_subscription("a b", {}).error() == errc::invalid_name);
  CHECK(validate_subscription("jobs", {"paid."}).has_value());

  const ScheduleOptions often{.specification = "often"};
  CHECK(validate_schedule("s", often).error() == errc::invalid_argument);
  CHECK(validate_schedule("s", often).error() ==
        node.create_queue("jobs").value().put_schedule("s", often).error());

  CHECK(validate_shared_options({.unique_key = "k"}, 1).has_value());
  CHECK(validate_shared_options({.unique_key = "k"}, 2).error().detail.starts_with("one `unique_key` is"));
}

TEST_CASE("Node::validate marks the wrong option") {
  CHECK(Node::validate({.data_dir = "absent"}).has_value());
  CHECK(Node::validate({.data_dir = "absent", .memory_budget = 1}).error().detail ==
        "`memory_budget` is 1 byte, but must be at least 4 MiB");
  CHECK(Node::validate({}).error().detail == "`data_dir` is empty; it must name a directory");
}

TEST_CASE("an import with too few pasts is refused, and stores nothing") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  const std::vector<Message> messages(2);
  CHECK(send_with_pasts(queue, messages, std::vector<MessagePast>(1)).error() == errc::invalid_argument);
  CHECK(queue.statistics().value().ready == 0);
}

TEST_CASE("a message that is released unseen is not redelivered, but delivered (S110)") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  REQUIRE(queue.send("job"));
  std::optional<bool> has_returned;
  queue.release_unseen_async(queue.receive().value(), [&](const Result<std::vector<Result<Returned>>>& all) {
    has_returned = all && all->at(0).has_value();
  });
  simulation.run_for(std::chrono::seconds(1));
  CHECK(has_returned == true);
  CHECK(queue.receive().value().at(0).receive_count() == 1);
  CHECK(queue.statistics().value().redelivered == 0);
}

TEST_CASE("a watch stops its token when the access key is removed, or if the node is closed") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  REQUIRE(node.add_user("ann"));
  const AccessKey key = node.add_access_key("ann").value();
  const NodeAccess access(node);
  const std::stop_source removed;
  const auto watch = access.watch_access_key(key, removed);
  CHECK_FALSE(removed.stop_requested());
  REQUIRE(node.remove_access_key("ann", key.id));
  simulation.run_for(std::chrono::seconds(1));
  CHECK(removed.stop_requested());

  const AccessKey kept = node.add_access_key("ann").value();
  REQUIRE(node.close());
  const std::stop_source closed;
  CHECK(access.watch_access_key(kept, closed) == nullptr);
  CHECK(closed.stop_requested());
}

}  // namespace peerq::test
