// How a flooded queue and a light one share a shard, in virtual time.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "api/node_state.hpp"
#include "node/shard/intake/queue_loads.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

TEST_CASE("a queue is heavy above a minimum and a quarter of the busiest queue's bytes") {
  QueueLoads loads;
  CHECK_FALSE(loads.add(QueueId(1), QueueLoads::heavy_bytes_min));
  CHECK(loads.add(QueueId(1), 1));
  CHECK(loads.add(QueueId(2), 1U << 20));
  CHECK_FALSE(loads.is_heavy(QueueId(1)));
  CHECK_FALSE(loads.add(QueueId(3), 1U << 18));
  CHECK(loads.add(QueueId(3), 1));
  CHECK_FALSE(loads.is_heavy(QueueId(4)));
}

TEST_CASE("a queue's load fades as others add theirs") {
  QueueLoads loads;
  for (int i = 0; i < 100; ++i) loads.add(QueueId(1), 1U << 20);
  for (int i = 0; i < 16; ++i) loads.add(QueueId(2), 1U << 20);
  CHECK(loads.is_heavy(QueueId(2)));
  CHECK_FALSE(loads.is_heavy(QueueId(1)));
}

struct FloodedNode {
  static constexpr std::size_t body_bytes = std::size_t{32} << 10;

  explicit FloodedNode(std::size_t memory_budget = limits::memory_budget_default)
      : node(testkit::open_node(simulation, {.memory_budget = memory_budget}).value()) {
    REQUIRE(light.send("first"));
  }
  ~FloodedNode() { CHECK(node.close()); }

  void note_answer(std::size_t number, const Result<Sent>& sent) {
    if (!sent) return errors.push_back(sent.error().code);
    stored.push_back(number);
    ids.push_back(sent->id);
    bytes_by_commit[simulation.observer()->counter("log.commits")] += body_bytes;
  }
  void flood(std::size_t sends, Milliseconds timeout = 1min) {
    for (std::size_t i = 0; i < sends; ++i) {
      const auto answer = [this, number = started++](const Result<Sent>& sent) { note_answer(number, sent); };
      flooded.send_async(body, {.timeout = timeout}, answer, RunOn::any_thread);
    }
  }
  /// Submits the sends as a server does for one of its clients.
  void flood_as_another_caller(std::size_t sends) {
    const detail::QueueHandle& queue = *detail::Access::handle(flooded);
    for (std::size_t i = 0; i < sends; ++i) {
      auto send = std::make_shared<SendRequest>();
      detail::address(*send, queue);
      send->caller = 1;
      send->items.push_back({.payload = as_bytes(body), .counted_bytes = body_bytes});
      send->payload_bytes = body_bytes;
      send->inline_done = true;
      send->on_done = [this, number = started++](Request& ended) {
        if (ended.error != errc::ok) return note_answer(number, ended.error);
        note_answer(number, Sent{.id = ended.reply.items[0].id});
      };
      queue.node->core().submit(std::move(send));
    }
  }
  /// Sends, receives and deletes on the light queue until `end`. Blocking calls would return only after a
  /// simulated checkpoint.
  void use_light(SteadyTime end) {
    if (now() >= end) return;
    const auto erased = [this, end, start = now()](const Result<std::vector<Result<Deleted>>>& result) {
      CHECK(all_succeeded(result));
      cycles.push_back(now() - start);
      simulation.scheduler().after(5ms, [this, end] { use_light(end); });
    };
    const auto received = [this, erased](const Result<std::vector<Delivery>>& got) {
      if (got) light.erase_async(*got, erased, RunOn::any_thread);
    };
    const auto sent = [this, received](const auto&) { light.receive_async({}, received, RunOn::any_thread); };
    light.send_async("x", {}, sent, RunOn::any_thread);
  }
  SteadyTime now() { return simulation.scheduler().now(); }
  void finish_flood() {
    const auto has_ended = [this] { return stored.size() + errors.size() == started; };
    REQUIRE(simulation.scheduler().run_until(has_ended, now() + 1min));
  }

  const std::string body = std::string(body_bytes, 'x');
  std::size_t started = 0;
  /// The flood's results, in the order of their completions.
  std::vector<std::size_t> stored;
  std::vector<MessageId> ids;
  std::vector<errc> errors;
  std::map<std::uint64_t, std::size_t> bytes_by_commit;
  std::vector<std::chrono::nanoseconds> cycles;

  testkit::Simulation simulation{{.disk = {.log_sync = {200us, 200us}, .checkpoint = {200ms, 200ms}}}};
  Node node;
  Queue flooded = node.create_queue("flooded").value();
  Queue light = node.create_queue("light").value();
};

TEST_CASE("a light queue does not wait for the checkpoints of a flood, which is held and keeps its order") {
  const Milliseconds light_after = GENERATE(0ms, 50ms);
  const std::size_t memory_budget =
      GENERATE(limits::memory_budget_default / 4, limits::memory_budget_default);
  CAPTURE(light_after.count(), memory_budget);
  FloodedNode test(memory_budget);
  test.simulation.run_for(2s);
  test.flood_as_another_caller(memory_budget * 5 / 4 / FloodedNode::body_bytes);
  std::size_t stored_meanwhile = 0;
  test.simulation.scheduler().after(light_after, [&test] { test.use_light(test.now() + 500ms); });
  test.simulation.scheduler().after(500ms, [&] { stored_meanwhile = test.stored.size(); });
  test.finish_flood();
  CHECK(stored_meanwhile > 0);
  CHECK(stored_meanwhile < test.started);
  REQUIRE(test.cycles.size() > 50);
  // Each of the three calls waits for the commit in progress and for its own.
  CHECK(std::ranges::max(test.cycles) < 3 * 2 * 300us);
  CHECK(test.errors.empty());
  CHECK(std::ranges::is_sorted(test.stored));
  CHECK(std::ranges::is_sorted(test.ids));
}

TEST_CASE("a flood adds at most 2 MiB to a commit, and 128 KiB beside a light queue") {
  const bool has_neighbour = GENERATE(false, true);
  CAPTURE(has_neighbour);
  FloodedNode test;
  test.flood(8);
  test.simulation.run_for(2s);
  test.bytes_by_commit.clear();
  if (has_neighbour) REQUIRE(test.light.send("x"));
  test.flood(has_neighbour ? 20 : 200);
  test.finish_flood();
  std::size_t largest = 0;
  for (const auto& commit : test.bytes_by_commit) largest = std::max(largest, commit.second);
  const std::size_t limit = has_neighbour ? 128U << 10 : 2U << 20;
  CHECK(largest == limit);
}

TEST_CASE("a delete is durable only after its caller's earlier sends to a flooded queue") {
  const bool is_same_caller = GENERATE(true, false);
  CAPTURE(is_same_caller);
  FloodedNode test;
  const Delivery delivery = test.light.receive().value().at(0);
  if (is_same_caller) {
    std::thread([&] { test.flood(100); }).join();  // the simulation is not running meanwhile
  } else {
    test.flood_as_another_caller(100);
  }
  std::size_t stored_before = 0;
  const auto erased = [&](const Result<Deleted>& result) {
    CHECK(result);
    stored_before = test.stored.size();
  };
  test.light.erase_async(delivery, erased, RunOn::any_thread);
  test.finish_flood();
  test.simulation.run_for(1s);
  CHECK((stored_before == 100) == is_same_caller);
}

TEST_CASE("a long nack and a flood of another queue both advance with every commit") {
  constexpr std::size_t groups = 40;
  constexpr std::uint32_t depth = limits::followers_per_paced_entry / 2 + 1;
  FloodedNode test;
  const Queue deep = test.node.create_queue("deep", {.type = QueueType::fifo}).value();
  std::vector<Delivery> heads;
  for (std::size_t group = 0; group < groups; ++group) {
    REQUIRE(deep.send_all(std::vector<Message>(depth, {"x", {.group_id = std::to_string(group)}})));
    heads.push_back(deep.receive({.max_messages = depth}).value().at(0));
  }
  test.flood(100);
  test.finish_flood();
  test.simulation.run_for(2s);
  test.bytes_by_commit.clear();
  std::size_t stored_before = 0;
  const auto returned = [&](const Result<std::vector<Result<Returned>>>& results) {
    CHECK(all_succeeded(results));
    stored_before = test.stored.size();
  };
  deep.nack_async(heads, {.delay = 0ms}, returned, RunOn::any_thread);
  test.flood_as_another_caller(24);
  test.simulation.run_for(5s);
  CHECK(stored_before == test.started);
  CHECK(test.bytes_by_commit.size() <= 8);  // at least 128 KiB each, while the nack takes 20 commits
  CHECK(deep.statistics().value().in_flight == 0);
}

TEST_CASE("sends that time out in a backlog are not stored, and later ones are") {
  FloodedNode test(limits::memory_budget_default / 4);
  test.flood(400, 50ms);
  test.flood(1);
  test.finish_flood();
  CHECK_FALSE(test.errors.empty());
  CHECK(test.errors == std::vector<errc>(test.errors.size(), errc::timeout));
  CHECK(test.stored.back() == 400);
  CHECK(test.flooded.statistics().value().sent == test.stored.size());
}

}  // namespace
}  // namespace peerq::node
