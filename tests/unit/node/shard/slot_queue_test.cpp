#include "node/shard/slot_queue.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <deque>
#include <vector>

namespace peerq::node {
namespace {

TEST_CASE("a slot queue keeps its order while it grows, shifts its elements and becomes empty") {
  SlotQueue<int> queue;
  std::deque<int> expected;
  int next = 0;
  for (int round = 0; round < 300; ++round) {
    for (int i = 0; i < round % 23; ++i) expected.push_back(queue.append() = ++next);
    for (int i = 0; i < round % 29 && !expected.empty(); ++i) {
      queue.pop_front();
      expected.pop_front();
    }
    if (round % 5 == 0 && !expected.empty()) {
      queue.pop_back();
      expected.pop_back();
    }
    REQUIRE(std::equal(queue.begin(), queue.end(), expected.begin(), expected.end()));
  }
}

TEST_CASE("a slot queue of steady length reuses its slots and the memory that they own") {
  for (std::size_t length = 0; length < 10; ++length) {
    SlotQueue<std::vector<int>> queue;
    for (int i = 0; i < 300; ++i) {
      std::vector<int>& slot = queue.append();
      if (i >= 200) REQUIRE(slot.capacity() != 0);
      slot.assign(1, i);
      if (queue.size() > length) queue.pop_front();
    }
    CHECK(queue.capacity() <= 4 * (length + 1));
  }
}

TEST_CASE("a slot queue frees the slots of a burst when it becomes empty") {
  SlotQueue<int> queue;
  const auto capacity_after = [&queue](std::size_t burst) {
    while (queue.size() < burst) queue.append() = 1;
    while (!queue.empty()) queue.pop_front();
    return queue.capacity();
  };
  constexpr std::size_t kept = SlotQueue<int>::kept_slots_max;
  CHECK(capacity_after(kept) == kept);
  CHECK(capacity_after(kept + 1) == 0);
  CHECK(capacity_after(1) != 0);
}

}  // namespace
}  // namespace peerq::node
