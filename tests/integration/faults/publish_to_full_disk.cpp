// Publishing on a real file system that is filled to the last block.

#include <fmt/format.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>
#include <set>

#include "harness/history/body.hpp"
#include "integration/support/queues.hpp"
#include "peerq/node.hpp"
#include "support/eventually.hpp"
#include "support/sandbox.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// Receives and deletes all messages, and returns their numbers.
std::set<std::uint64_t> drain_subscriber(const Queue& queue) {
  std::set<std::uint64_t> numbers;
  for (const std::string& body : drain_bodies(queue))
    CHECK(numbers.insert(history::read_body(as_bytes(body)).value().number).second);
  return numbers;
}

/// Publishes until that is refused, and returns the numbers that were acknowledged.
std::set<std::uint64_t> publish_until_full(const Topic& topic, std::uint64_t first) {
  std::set<std::uint64_t> published;
  for (std::uint64_t number = first;; ++number) {
    const auto result = topic.publish(history::make_body({1, number}, 10'000), {.timeout = wait_limit});
    if (!result) {
      INFO(result.error().text());
      CHECK(result.error() == errc::storage_full);
      return published;
    }
    published.insert(number);
  }
}

TEST_CASE("api node: a full disk refuses a publish whole, and publishing resumes (S101)", "[disk]") {
  const bool restarts = GENERATE(false, true);
  const TemporaryDirectory directory;
  const sandbox::SmallDisk disk(directory.inside("disk"), 8);
  auto node = Node::open({.data_dir = directory.inside("disk/data")}).value();
  auto topic = node.declare_topic("orders").value();
  constexpr std::uint32_t subscribers = 12;
  for (std::uint32_t i = 0; i < subscribers; ++i) REQUIRE(topic.subscribe(fmt::format("copy-{}", i)));
  auto published = publish_until_full(topic, 1);
  CHECK_FALSE(published.empty());
  if (restarts) {  // The last checkpoint needs room for every copy.
    node.close().value();
    node = Node::open({.data_dir = directory.inside("disk/data")}).value();
    topic = node.open_topic("orders").value();
  }
  disk.fill();
  published.merge(publish_until_full(topic, 200'000));
  CHECK(topic.statistics().value().published == published.size());

  for (const QueueDescription& subscriber : node.list_queues().value()) {
    // A worker that starts now subscribes again to get its handle.
    CHECK(drain_subscriber(topic.subscribe(subscriber.name).value()) == published);
  }
  disk.make_room();
  REQUIRE(eventually([&] { return topic.publish("resumed").has_value(); }));
  for (const QueueDescription& subscriber : node.list_queues().value())
    CHECK(node.open_queue(subscriber.name).value().statistics().value().ready == 1);
}

}  // namespace
}  // namespace peerq::test
