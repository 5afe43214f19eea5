#pragma once
// A steady load of grouped messages, and the check that all of them arrived in order.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "integration/spread/spread.hpp"

namespace peerq::test {

/// Sends numbers to a few groups, one after the other, until it is destroyed.
class GroupSender {
 public:
  explicit GroupSender(Queue queue)
      : thread_([this, queue = std::move(queue)](const std::stop_token& stop) {
          for (; !stop.stop_requested(); ++sent_) {
            const auto sent = queue.send(std::to_string(sent_), {.group_id = std::to_string(sent_ % groups)});
            if (!sent) errors_.push_back(sent.error().text());
            std::this_thread::sleep_for(std::chrono::milliseconds(2));
          }
        }) {}

  /// Stops, and checks that the queue has every number once and each group in order.
  void check(const Queue& queue) {
    thread_ = {};
    CHECK(errors_ == std::vector<std::string>());
    std::vector<int> expected(groups);
    for (int group = 0; group < groups; ++group) expected[static_cast<std::size_t>(group)] = group;
    // While a queue is spread, a group may be held back for a moment after its older messages have gone.
    std::vector<std::string> bodies;
    CHECK(eventually([&] {
      for (std::string& body : drain_bodies(queue)) bodies.push_back(std::move(body));
      return queue.statistics().value().ready == 0;
    }));
    for (const std::string& body : bodies) {
      int& next = expected[static_cast<std::size_t>(std::stoi(body) % groups)];
      REQUIRE(std::stoi(body) == std::exchange(next, next + groups));
    }
    CHECK(bodies.size() == static_cast<std::size_t>(sent_));
    CHECK(sent_ > 0);
  }

 private:
  static constexpr int groups = 16;
  int sent_ = 0;
  std::vector<std::string> errors_;
  std::jthread thread_;
};

}  // namespace peerq::test
