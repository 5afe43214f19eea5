// What it costs to log the messages that fail on their last attempt.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S125 a burst of nacks reads the queue's max_receives once, and each of them is logged") {
  constexpr std::size_t count = 50;
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  queue.send_all(std::vector<Message>(count, Message{.body = "job"})).value();
  const auto deliveries = queue.receive({.max_messages = count}).value();
  REQUIRE(deliveries.size() == count);
  node.update_queue("jobs", {.max_receives = 1}).value();
  simulation.run_for(2s);

  const std::uint64_t before = node.metrics().value().usage.requests;
  for (const Delivery& job : deliveries)
    queue.nack_async(job, {}, [](const Result<Returned>& nacked) { CHECK(nacked); });
  simulation.run_for(1s);
  CHECK(node.metrics().value().usage.requests - before == count + 1);
  const auto is_last_attempt = [](const std::string& line) {
    return line.find("has used its last attempt") != std::string::npos;
  };
  CHECK(std::ranges::count_if(simulation.observer()->lines(LogLevel::warning), is_last_attempt) ==
        std::ssize(deliveries));
}

}  // namespace
}  // namespace peerq::test
