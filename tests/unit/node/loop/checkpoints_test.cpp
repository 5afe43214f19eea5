// Checkpoints of a whole node in virtual time: when they happen, and what they may block.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::open_node;
using testkit::Simulation;

namespace {

const QueueOptions kept_by_interval{.durability = Durability::interval, .sync_interval = 1s};
/// Small, so that a few thousand messages trigger a checkpoint.
const testkit::SimNodeOptions small_memory{.memory_budget = 2 << 20};

std::vector<Message> thousand() {
  return std::vector<Message>(1'000, Message{.body = std::string(100, 'x')});
}

}  // namespace

TEST_CASE("an interval queue is checkpointed under continuous sends (S82)") {
  Simulation sim;
  auto node = open_node(sim).value();
  auto queue = node.create_queue("i", kept_by_interval).value();
  const std::string body(200'000, 'x');
  // One send every 20 us, so that some writes are always in flight.
  int sent = 0;
  int sent_before_checkpoint = 0;
  const auto count = [&](const Result<Sent>& result) {
    sent += result.has_value();
    if (sim.observer()->times(NodeEvent::checkpoint_done) == 0) sent_before_checkpoint = sent;
  };
  for (int i = 0; i < 1'000; ++i) sim.scheduler().after(i * 20us, [&] { queue.send_async(body, {}, count); });
  sim.run_for(1s);
  CHECK(sent == 1'000);
  CHECK(sent_before_checkpoint < 100);
}

TEST_CASE("a shard whose checkpoint hits a corrupt page does not block other shards (S55)") {
  Simulation sim;
  auto node = open_node(sim, small_memory).value();
  const auto damaged = node.create_queue("i", kept_by_interval).value();
  const auto queue = node.create_queue("t").value();
  sim.disk().fail_next_checkpoint(errc::corrupt);
  while (damaged.send_each(thousand())) {
  }
  for (int i = 0; i < 200; ++i) REQUIRE(queue.send_each(thousand()));
  CHECK(sim.observer()->times(NodeEvent::checkpoint_done) > 1);
}

TEST_CASE("every checkpoint is measured, and a slow one is logged once a minute") {
  const auto duration = GENERATE(1'900ms, 2'100ms);
  Simulation sim({.disk = {.checkpoint = {duration, duration}}});
  auto node = open_node(sim, small_memory).value();
  const auto queue = node.create_queue("t").value();
  const auto checkpoints = [&] { return sim.observer()->times(NodeEvent::checkpoint_done); };
  while (checkpoints() < 3) REQUIRE(queue.send_each(thousand()));

  const LatencyHistogram measured = node.metrics().value().checkpoint_latency;
  CHECK(measured.count == checkpoints());
  CHECK(measured.sum >= measured.count * duration);
  const auto warnings = sim.observer()->lines(LogLevel::warning);
  REQUIRE(warnings.size() == (duration < 2s ? 0 : 1));
  for (const std::string& line : warnings) CHECK(line.starts_with("a checkpoint of shard data took 210"));
  sim.run_for(1min);
  const std::uint64_t before = checkpoints();
  while (checkpoints() == before) REQUIRE(queue.send_each(thousand()));
  CHECK(sim.observer()->lines(LogLevel::warning).size() == 2 * warnings.size());
  CHECK(node.close());
}

TEST_CASE("a node closes promptly even when many messages are due (S56)") {
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("t", {.delay = 1min}).value();
  for (int i = 0; i < 200; ++i) REQUIRE(queue.send_each(thousand()));
  sim.clock()->jump_wall(59s);
  sim.run_for(1s);
  const SteadyTime begin = sim.scheduler().now();
  REQUIRE(node.close());
  // Each entry sweeps a thousand messages and needs one sync.
  CHECK(sim.scheduler().now() - begin < 100ms);
}
