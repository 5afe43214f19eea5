// A consumer settles and receives in one entry, and keeps its guarantees.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/consumer.hpp"
#include "sim/spread/three_parts.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Its handlers run on the simulation's thread.
class VirtualTimeConsumer {
 public:
  VirtualTimeConsumer(testkit::SimScheduler& scheduler, const Queue& queue, ConsumerOptions options,
                      std::function<void(const Delivery&)> handler)
      : scheduler_(scheduler) {
    options.executor = [&scheduler](Task task) {
      scheduler.after(scheduler.draw({1us, 50us}), std::move(task));
    };
    consumer_.emplace(queue, std::move(options), std::move(handler));
  }
  /// Also lets the calls finish that the handlers have started.
  ~VirtualTimeConsumer() {
    consumer_->stop_async(0ms, [](const Result<void>&) {});
    scheduler_.run_for(1s);
  }

  bool handle(std::uint64_t messages) {
    return scheduler_.run_until([&] { return consumer_->statistics().handled >= messages; },
                                scheduler_.now() + 10s);
  }

 private:
  testkit::SimScheduler& scheduler_;
  std::optional<Consumer> consumer_;
};

/// A peer on its own, whose queue has the messages "0", "1" and so on. With groups, it is a FIFO queue.
struct ConsumedBacklog {
  static constexpr std::uint64_t messages = 320;

  ConsumedBacklog(std::uint64_t groups, bool uses_client) {
    REQUIRE(cluster.start(0));
    REQUIRE(cluster.leader());
    Node& node = cluster.node(0);
    REQUIRE(node.add_user("admin", {.administrator = true}));
    local = node.create_queue("q", {.type = groups == 0 ? QueueType::standard : QueueType::fifo}).value();
    std::vector<Message> batch;
    for (std::uint64_t i = 0; i < messages; ++i)
      batch.push_back({std::to_string(i), {.group_id = groups == 0 ? "" : std::to_string(i % groups)}});
    send_all(*local, batch);
    if (uses_client) client = cluster.connect("admin", {0}).value();
    queue = client ? client->open_queue("q").value() : *local;
    cluster.scheduler().run_for(100ms);
  }

  std::uint64_t commits() const { return cluster.observer(0).counter("log.commits"); }

  testkit::SimCluster cluster{{.peers = 1,
                               .links = {.delay = {50us, 50us}},
                               .disk = {.log_sync = {500us, 500us}},
                               .full_stack = true}};
  std::optional<Client> client;
  std::optional<Queue> local;
  std::optional<Queue> queue;
};

TEST_CASE("without a window, a consumer needs one commit for each message, which its handlers share") {
  const bool uses_client = GENERATE(false, true);
  const std::uint64_t groups = GENERATE(0U, 1U, 40U);
  const std::uint32_t concurrency = GENERATE(1U, 8U);
  CAPTURE(uses_client, groups, concurrency);
  ConsumedBacklog test(groups, uses_client);
  const std::uint64_t before = test.commits();
  std::map<std::string, std::vector<int>> handled;
  VirtualTimeConsumer consumer(
      test.cluster.scheduler(), *test.queue, {.concurrency = concurrency, .prefetch = 0},
      [&](const Delivery& one) {
        handled[std::string(one.group_id())].push_back(std::stoi(std::string(one.body())));
      });
  REQUIRE(consumer.handle(ConsumedBacklog::messages));
  const std::uint64_t rounds = ConsumedBacklog::messages / (groups == 1 ? 1 : concurrency);
  // Separate receives, or handlers in two groups that take turns, would need twice as many.
  CHECK(test.commits() - before <= rounds + (concurrency == 1 ? 2 : rounds / 4));
  test.cluster.scheduler().run_for(100ms);
  CHECK(test.local->statistics().value().deleted == ConsumedBacklog::messages);
  CHECK(test.local->statistics().value().received == ConsumedBacklog::messages);
  for (const auto& group : handled) CHECK((groups == 0 || std::ranges::is_sorted(group.second)));
}

TEST_CASE("a consumer leases and handles no more undeleted messages than its concurrency and prefetch") {
  const std::uint64_t groups = GENERATE(0U, 40U);
  const auto options =
      GENERATE(ConsumerOptions{.prefetch = 0}, ConsumerOptions{.concurrency = 4, .prefetch = 3});
  CAPTURE(groups, options.concurrency);
  ConsumedBacklog test(groups, GENERATE(false, true));
  std::uint64_t started = 0;
  std::uint64_t leased_max = 0;
  std::uint64_t undeleted_max = 0;
  VirtualTimeConsumer consumer(test.cluster.scheduler(), *test.queue, options, [&](const Delivery&) {
    const auto note = [&, number = ++started](const Result<QueueStatistics>& now) {
      leased_max = std::max(leased_max, now.value().in_flight);
      undeleted_max = std::max(undeleted_max, number - std::min(number, now->deleted));
    };
    test.local->statistics_async(note, RunOn::any_thread);
  });
  REQUIRE(consumer.handle(ConsumedBacklog::messages));
  CHECK(leased_max == options.concurrency + options.prefetch.value_or(0));
  CHECK(undeleted_max <= options.concurrency + options.prefetch.value_or(0));
}

TEST_CASE("a consumer's next handler waits for the previous delete, even if another part delivers first") {
  ThreeParts test;
  const Queue queue = test.node().open_queue("q").value();
  const ThreeParts::Logs before = test.logs();
  REQUIRE(queue.send("first"));
  test.run_for(20ms);
  const std::uint32_t shard = test.busiest_since(before);
  int started = 0;
  VirtualTimeConsumer consumer(test.cluster.scheduler(), queue, {.prefetch = 0}, [&](const Delivery&) {
    if (++started != 1) return;
    test.cluster.drop_messages([shard](std::size_t, std::size_t, const port::PeerEnvelope& sent) {
      return sent.shard.value == shard;
    });
  });
  REQUIRE(consumer.handle(1));
  queue.send_each_async(one_per_group(12), {}, [](const auto&) {});
  test.run_for(100ms);
  CHECK(started == 1);
  test.cluster.drop_messages({});
  CHECK(consumer.handle(13));
}

}  // namespace
}  // namespace peerq::test
