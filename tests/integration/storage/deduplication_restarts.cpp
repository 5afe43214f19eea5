// Deduplication ids and groups that have reached the disk, through the public API.

#include <catch2/catch_test_macros.hpp>
#include <map>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

constexpr std::size_t restart_groups = 3'000;

/// Sends the messages with these numbers to groups in a scattered order. Returns their replies.
std::vector<Sent> send_numbered_ids(const Queue& queue, std::size_t begin, std::size_t end) {
  std::vector<Sent> replies;
  for (std::size_t number = begin; number < end;) {
    std::vector<Message> batch;
    for (; number < end && batch.size() < 500; ++number) {
      Message& message = batch.emplace_back(Message{.body = std::to_string(number)});
      message.options.deduplication_id = message.body;
      message.options.group_id = std::to_string(number * 7'919 % restart_groups);
    }
    const auto results = queue.send_each(batch).value();
    for (const auto& result : results) replies.push_back(result.value());
  }
  return replies;
}

TEST_CASE("api node: deduplication ids and FIFO groups stay exact over many checkpoints and restarts") {
  constexpr std::size_t per_start = 5'000;
  TemporaryDirectory temporary;
  const NodeOptions options{.data_dir = temporary.inside("data"), .memory_budget = limits::memory_budget_min};
  std::vector<MessageId> ids;
  std::map<std::string, std::size_t> last_of_group;
  std::size_t received = 0;
  for (std::size_t start = 0; start < 4; ++start) {
    auto node = Node::open(options).value();
    const Queue queue =
        node.create_queue("steps", {.type = QueueType::fifo, .deduplication_window = std::chrono::hours(1)})
            .value();
    const std::size_t known = ids.size();
    const std::vector<Sent> replies = send_numbered_ids(queue, 0, known + per_start);
    std::size_t wrong = 0;
    for (std::size_t number = 0; number < replies.size(); ++number) {
      if (number >= known) ids.push_back(replies[number].id);
      if (replies[number].deduplicated != (number < known) || replies[number].id != ids[number]) ++wrong;
    }
    while (received < (start == 3 ? ids.size() : ids.size() / 2)) {
      const auto deliveries = queue.receive({.max_messages = 500}).value();
      REQUIRE_FALSE(deliveries.empty());
      for (const Delivery& delivery : deliveries) {
        const std::size_t number = std::stoul(std::string(delivery.body()));
        const auto [last, is_first] = last_of_group.try_emplace(std::string(delivery.group_id()), number);
        if (!is_first && std::exchange(last->second, number) + restart_groups != number) ++wrong;
      }
      REQUIRE(queue.erase(deliveries).has_value());
      received += deliveries.size();
    }
    CHECK(wrong == 0);
    CHECK(queue.statistics().value().ready == ids.size() - received);
  }
}

}  // namespace
}  // namespace peerq::test
