// Whichever allocation fails, a node goes on or says that it has failed, closes, and loses nothing.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>
#include <optional>
#include <thread>

#include "adapters/runtime/thread_pool.hpp"
#include "properties/allocations/sweep.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// With the smallest memory budget, two of these cause a checkpoint.
constexpr std::size_t large_message_bytes = 600'000;

/// The second node reads payloads from the disk, and is destroyed without a close.
void use_two_nodes(AllocationTrial& trial, const QueueOptions& options, std::shared_ptr<HostExecutor> host) {
  if (auto node = trial.open(host)) {
    if (const auto queue = trial.create(*node, options)) {
      trial.send(*queue);
      trial.send_async(*queue, RunOn::callback_lane);
      trial.send_async(*queue, RunOn::any_thread);
      trial.receive_and_settle(*queue);
      for (int i = 0; i < 2; ++i) trial.send(*queue, large_message_bytes);
      (void)trial.value_of([&] { return node->metrics(); });
      trial.check_readiness(*node, *queue);
    }
    trial.close(*node);
  }
  if (FailingAllocations::has_failed()) return;
  if (auto node = trial.open(std::move(host))) {
    if (const auto queue = trial.value_of([&] { return node->open_queue("orders"); })) {
      trial.await_answer([&](const auto& handler) { queue->receive_async({.max_messages = 10}, handler); });
      trial.check_readiness(*node, *queue);
    }
  }
}

void use_plain_queue(AllocationTrial& trial) { use_two_nodes(trial, {}, nullptr); }

void use_spread_queue(AllocationTrial& trial) {
  QueueOptions options;
  options.partitions = 2;
  options.placement = QueuePlacement::spread;
  use_two_nodes(trial, options, nullptr);
}

/// The router's own requests get the payloads, each of which keeps a replica's files open.
void read_spread_queue(AllocationTrial& trial) {
  auto node = trial.reopen_undisturbed({.partitions = 2, .placement = QueuePlacement::spread});
  const auto queue = trial.value_of([&] { return node->open_queue("orders"); });
  if (!queue) return;
  (void)trial.value_of([&] { return queue->peek(1); });
  (void)trial.value_of([&] { return queue->receive({}); });
}

void use_host_executor(AllocationTrial& trial) {
  // It lives as long as the process, because a destroyed node may still be ending.
  static std::shared_ptr<HostExecutor> pool;
  if (AllocationTrial::attempt([] { pool = runtime::make_thread_pool(nullptr); }))
    use_two_nodes(trial, {}, pool);
}

/// Calls of several steps, and a call that is still waiting when the node closes.
void use_waiting_calls(AllocationTrial& trial) {
  auto node = trial.open_undisturbed();
  const auto queue = trial.value_of([&] { return node->open_queue("orders"); });
  if (!queue) return;
  QueueOptions in_memory;
  in_memory.durability = Durability::memory;
  const auto other = trial.value_of([&] { return node->create_queue("other", in_memory); });
  if (!other) return;
  const std::array both{WeightedQueue{*queue}, WeightedQueue{*other}};
  (void)trial.value_of([&] { return node->receive_from(both, {.wait = 2ms}); });
  trial.await_answer([&](const auto& handler) { node->receive_from_async(both, {.wait = 2ms}, handler); });
  trial.await_answer([&](const auto& handler) {
    other->request_async("question", {.timeout = 1h}, handler);
    trial.send(*queue);
    trial.check_readiness(*node, *queue);
    trial.close(*node);
  });
}

void use_consumer(AllocationTrial& trial) {
  auto node = trial.open_undisturbed();
  const auto queue = trial.value_of([&] { return node->open_queue("orders"); });
  if (!queue) return;
  constexpr int messages = 3;
  for (int i = 0; i < messages; ++i) trial.send(*queue);
  std::atomic<int> handled{0};
  AllocationTrial::attempt([&] {
    Consumer consumer(*queue, {.concurrency = 2}, [&](const Delivery& delivery) {
      trial.may_delete(delivery.body());
      return ++handled != 1;
    });
    while (handled < messages && !FailingAllocations::has_failed()) std::this_thread::sleep_for(1ms);
    consumer.stop(wait_limit);
    trial.check(consumer.status().error());
  });
  trial.check_readiness(*node, *queue);
  trial.close(*node);
}

/// The jobs are enough to open the window, so allocations also fail while deletes wait for their batch.
void use_window(AllocationTrial& trial) {
  auto node = trial.open_undisturbed();
  const auto queue = trial.value_of([&] { return node->open_queue("orders"); });
  if (!queue) return;
  constexpr int messages = 60;
  {
    const FailingAllocations::Exempt exempt;
    for (int i = 0; i < messages; ++i) trial.send(*queue);
  }
  std::atomic<int> handled{0};
  AllocationTrial::attempt([&] {
    Consumer consumer(*queue, [&](const Delivery& delivery) {
      trial.may_delete(delivery.body());
      ++handled;
    });
    while (handled < messages && !FailingAllocations::has_failed()) std::this_thread::sleep_for(1ms);
    consumer.stop(wait_limit);
    trial.check(consumer.status().error());
  });
  trial.check_readiness(*node, *queue);
  trial.close(*node);
}

TEST_CASE("allocations: a node works or fails, whichever allocation fails") {
  CHECK(sweep_allocations(use_plain_queue, 1, 60) == "");
}

TEST_CASE("allocations: a node fails and closes without any memory") {
  CHECK(sweep_allocations(use_plain_queue, FailingAllocations::all, 40) == "");
}

TEST_CASE("allocations: a node with a spread queue works or fails") {
  CHECK(sweep_allocations(use_spread_queue, GENERATE(std::int64_t{1}, FailingAllocations::all), 20) == "");
}

// The sweeps try only a sample. This test tries each of the early allocations, which include those of the
// constructors of the node's parts. Trying the later ones, of the recovery, would take minutes.
TEST_CASE("allocations: a failure in a constructor does not end the process") {
  constexpr std::int64_t early_allocations = 2'000;
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  REQUIRE(Node::open(options));
  for (std::int64_t successes = 0; successes < early_allocations; ++successes) {
    const FailingAllocations failing(successes);
    AllocationTrial::attempt([&] { (void)Node::open(options); });
  }
  CHECK(Node::open(options));
}

TEST_CASE("allocations: a read from a spread queue leaves no replica open") {
  CHECK(sweep_allocations(read_spread_queue, 1, 60) == "");
}

TEST_CASE("allocations: a node on a host's executor works or fails") {
  CHECK(sweep_allocations(use_host_executor, 1, 30) == "");
}

TEST_CASE("allocations: calls of several steps are answered once") {
  CHECK(sweep_allocations(use_waiting_calls, GENERATE(std::int64_t{1}, FailingAllocations::all), 20) == "");
}

TEST_CASE("allocations: a consumer stops, whichever allocation fails") {
  CHECK(sweep_allocations(use_consumer, GENERATE(std::int64_t{1}, FailingAllocations::all), 20) == "");
}

TEST_CASE("allocations: a consumer with unsent deletes stops, and loses nothing (S126)") {
  CHECK(sweep_allocations(use_window, GENERATE(std::int64_t{1}, FailingAllocations::all), 20) == "");
}

TEST_CASE("allocations: a consumer returns a failed message or reports an error") {
  const std::int64_t successes = GENERATE(0, 1, 2);
  const TemporaryDirectory directory;
  Node node = Node::open({.data_dir = directory.inside("data")}).value();
  QueueOptions options;
  options.max_receives = 2;
  const Queue queue = node.create_queue("orders", options).value();
  REQUIRE(queue.send("fails once"));
  std::optional<FailingAllocations> failing;
  const Consumer consumer(queue, {.concurrency = 2}, [&](const Delivery& delivery) {
    if (delivery.receive_count() == 2) return done;
    std::this_thread::sleep_for(50ms);  // the other threads become idle
    failing.emplace(successes);
    return retry_in(0ms);
  });
  const FailingAllocations::Exempt exempt;
  CHECK(eventually([&] { return consumer.statistics().handled == 2 || !consumer.status(); }));
}

}  // namespace
}  // namespace peerq::test
