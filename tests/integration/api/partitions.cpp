// What a queue with several partitions promises (S80), whether they share a shard or not.

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <map>
#include <string>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/engine/commands/partition.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

constexpr std::uint32_t partition_count = 8;

std::uint32_t partition_of_name(const std::string& name) {
  return static_cast<std::uint32_t>(engine::partition_hash(as_bytes(name)) % partition_count);
}

/// A name of the same partition as `name`, or of another one.
std::string other_name(const std::string& name, bool same_partition) {
  for (int i = 0;; ++i) {
    std::string other = "name " + std::to_string(i);
    if ((partition_of_name(other) == partition_of_name(name)) == same_partition) return other;
  }
}

TEST_CASE("S80 partitions are fixed at creation and shown; another number is another queue", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.node.create_queue("orders", {.partitions = partition_count}).value();
  CHECK(queue.options().value().partitions == partition_count);
  CHECK(opened.node.create_queue("orders", {.partitions = partition_count}));
  const Error other = opened.node.create_queue("orders", {.partitions = 4}).error();
  CHECK(other == errc::queue_exists);
  CHECK_THAT(other.text(), ContainsSubstring("`partitions` is 8, not 4"));
  CHECK_THAT(opened.node.update_queue("orders", QueueOptions{.partitions = 4}).error().text(),
             ContainsSubstring("`partitions` is 8, not 4"));
  for (const std::uint32_t bad : {0U, 65U}) {
    const Error refused = opened.node.create_queue("new", {.partitions = bad}).error();
    CHECK(refused == errc::invalid_argument);
    CHECK_THAT(refused.text(), ContainsSubstring("`partitions` is " + std::to_string(bad)));
  }
}

TEST_CASE("S80 over all partitions each group keeps its order and each deduplication id counts",
          "[api][ways]") {
  Opened opened;
  const Queue queue = opened.create("lines", {.type = QueueType::fifo, .partitions = partition_count});
  std::vector<Message> steps;
  for (int i = 0; i < 200; ++i) {
    const std::string number = std::to_string(i);
    steps.push_back({number, {.group_id = "group " + std::to_string(i % 20), .deduplication_id = number}});
  }
  for (const auto& sent : queue.send_each(steps).value()) CHECK_FALSE(sent.value().deduplicated);
  for (auto& step : steps) step.options.group_id = "another one";
  for (const auto& sent : queue.send_each(steps).value()) CHECK(sent.value().deduplicated);
  std::map<std::string, int, std::less<>> last;
  int received = 0;
  for (auto got = queue.receive({.max_messages = 7}).value(); !got.empty();
       got = queue.receive({.max_messages = 7}).value()) {
    for (const auto& delivery : got) {
      const int number = std::stoi(std::string(delivery.body()));
      const auto before = last.try_emplace(std::string(delivery.group_id()), -1).first;
      CHECK(before->second < number);
      before->second = number;
      ++received;
    }
    REQUIRE(queue.erase(got));
  }
  CHECK(received == 200);
}

TEST_CASE("S80 an atomic batch over several partitions is cross_shard and says which two", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.create("orders", {.partitions = partition_count});
  const std::string near = other_name("a", true);
  const std::string far = other_name("a", false);
  const std::vector<Message> apart{{"1", {}}, {"2", {.group_id = "a"}}, {"3", {.group_id = far}}};
  const Error refused = queue.send_each(apart, {.atomic = true}).error();
  CHECK(refused == errc::cross_shard);
  CHECK_THAT(refused.text(), ContainsSubstring("messages 1 and 2 to queue \"orders\" belong to partitions " +
                                               std::to_string(partition_of_name("a")) + " and " +
                                               std::to_string(partition_of_name(far))));
  const std::vector<Message> by_id{{"1", {.group_id = "a"}}, {"2", {.deduplication_id = far}}};
  CHECK(queue.send_each(by_id, {.atomic = true}).error() == errc::cross_shard);
  CHECK(queue.statistics().value().sent == 0);
  const std::vector<Message> together{{"1", {.group_id = "a"}}, {"2", {}}, {"3", {.group_id = near}}};
  CHECK(queue.send_each(together, {.atomic = true}));
  CHECK(queue.send_each(apart));  // one after the other
  const Queue whole = opened.create("whole");
  CHECK(whole.send_each(apart, {.atomic = true}));
}

TEST_CASE("S80 by content, different bodies are of different partitions too", "[api][ways]") {
  Opened opened;
  const Queue queue = opened.create("orders", {.partitions = 64, .content_based_deduplication = true});
  const std::vector<Message> bodies{{"a", {}}, {"b", {}}, {"c", {}}, {"d", {}}};
  CHECK(queue.send_each(bodies, {.atomic = true}).error() == errc::cross_shard);
  CHECK(queue.send_each(std::vector<Message>(2, bodies[0]), {.atomic = true}));
}

TEST_CASE("S80 a transaction over several partitions of a queue is cross_shard", "[api][ways][not_spread]") {
  Opened opened;
  const Queue queue = opened.create("orders", {.partitions = partition_count});
  const Queue bills = opened.create("bills");
  const std::string far = other_name("a", false);
  const auto both = [&](const std::string& second) {
    return Transaction()
        .send(bills, "bill", {.group_id = far})
        .send(queue, "1", {.group_id = "a"})
        .send(queue, "2", {.group_id = second});
  };
  const Error refused = opened.node.transact(both(far)).error();
  CHECK(refused == errc::cross_shard);
  CHECK_THAT(refused.text(), ContainsSubstring("queue \"orders\""));
  CHECK(bills.statistics().value().sent == 0);
  CHECK(opened.node.transact(both("a")));
}

}  // namespace
}  // namespace peerq::test
