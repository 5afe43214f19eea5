#include "spread_queue.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <stdexcept>
#include <string>
#include <vector>

#include "stage.hpp"

namespace peerq::upgrade {

namespace {

constexpr const char* spread_queue = "spread";
constexpr std::size_t spread_groups = 16;
constexpr std::size_t numbers_per_group = 20;

Result<Queue> create_spread_queue(Client& client) {
  return client.create_queue(spread_queue, {.type = QueueType::fifo,
                                            .partitions = 4,
                                            .deduplication_scope = DeduplicationScope::group,
                                            .placement = QueuePlacement::spread});
}

}  // namespace

void fill_spread_queue(Client client) {
  wait_until(
      "a spread queue can be created", [&] { return create_spread_queue(client).has_value(); }, 2min,
      costly_pause);
  if (client.cluster_status().value().shards.size() < 2)
    throw std::runtime_error("the spread queue is not on several shards");
  const Queue queue = client.open_queue(spread_queue).value();
  for (std::size_t number = 0; number < spread_groups * numbers_per_group; ++number)
    queue.send(std::to_string(number), {.group_id = std::to_string(number % spread_groups)}).value();
}

void check_spread_queue(Client client) {
  const Queue queue = client.open_queue(spread_queue).value();
  std::array<std::size_t, spread_groups> delivered{};
  // Leaders move back to a peer that has just returned. A client repeats a receive and a delete then, but
  // not `receive_and_delete` (S69).
  while (true) {
    const std::vector<Delivery> batch = queue.receive({.max_messages = 100}).value();
    if (batch.empty()) break;
    for (const Delivery& delivery : batch) {
      const std::size_t number = std::stoul(std::string(delivery.body()));
      if (number / spread_groups != delivered.at(number % spread_groups)++)
        throw std::runtime_error(fmt::format("the spread queue delivered {} out of order", number));
    }
    all_succeeded(queue.erase(batch)).value();
  }
  if (std::ranges::count(delivered, numbers_per_group) != std::ssize(delivered))
    throw std::runtime_error("the spread queue has lost messages");
}

}  // namespace peerq::upgrade
