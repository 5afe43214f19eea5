#include "keyed_load.hpp"

#include <fmt/format.h>

#include <chrono>
#include <set>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace peerq::upgrade {

namespace {

constexpr std::uint64_t key_count = 5;

/// Empties the queue. Throws unless it had each number from `first` to `end` once, and no other.
void expect_numbers(const Queue& queue, std::uint64_t first, std::uint64_t end) {
  std::multiset<std::uint64_t> found;
  for (;;) {
    const std::vector<Delivery> batch = queue.receive({.max_messages = 100}).value();
    if (batch.empty()) break;
    for (const Delivery& one : batch) found.insert(std::stoull(std::string(one.body())));
    queue.erase(batch).value();
  }
  std::multiset<std::uint64_t> expected;
  for (std::uint64_t number = first; number < end; ++number) expected.insert(number);
  if (found == expected) return;
  throw std::runtime_error(fmt::format("{} has {} messages, which are not the numbers from {} to {}",
                                       queue.name(), found.size(), first, end - 1));
}

}  // namespace

KeyedLoad::KeyedLoad(Client client)
    : client_(std::move(client)),
      topic_(client_.declare_topic("feed").value()),
      all_(topic_.subscribe("feed.all").value()),
      latest_(topic_.subscribe("feed.keyed", {.queue = {.deduplication_mode = DeduplicationMode::keep_last}})
                  .value()),
      repeated_(client_.declare_queue("repeated", {.deduplication_window = std::chrono::hours(1)}).value()),
      published_(std::async(std::launch::async, [this] { return publish_until_stopped(); })) {}

std::uint64_t KeyedLoad::publish_until_stopped() {
  std::uint64_t number = 0;
  for (; !is_stopped_ || number < key_count; ++number) {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    const std::lock_guard lock(publishing_);
    const std::string text = std::to_string(number);
    SendOptions options;
    options.unique_key = "key" + std::to_string(number % key_count);
    topic_.publish(text, options).value();
    for (int copy = 0; copy < 2; ++copy) repeated_.send(text, {.deduplication_id = text}).value();
  }
  return number;
}

std::uint64_t KeyedLoad::finish() {
  is_stopped_ = true;
  const std::uint64_t count = published_.get();
  if (const std::uint64_t counted = repeated_.duplicates().value(); counted != count)
    throw std::runtime_error(fmt::format("the queue has counted {} of {} duplicates", counted, count));
  expect_numbers(repeated_, 0, count);
  expect_numbers(all_, 0, count);
  expect_numbers(latest_, count - key_count, count);
  client_.close().value();
  return count;
}

}  // namespace peerq::upgrade
