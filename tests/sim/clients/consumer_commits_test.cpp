// A consumer settles and receives in one entry, and keeps its guarantees.

#include <algorithm>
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

/// Its handlers run on the simulation's thread.
class VirtualTimeConsumer {
 public:
  VirtualTimeConsumer(SimRig& rig, const Queue& queue, ConsumerOptions options,
                      std::function<void(const Delivery&)> handler)
      : rig_(rig) {
    options.executor = [&rig](Task task) { rig.after(rig.scheduler().draw({1us, 50us}), std::move(task)); };
    consumer_.emplace(queue, std::move(options), std::move(handler));
  }
  /// Also lets the calls finish that the handlers have started.
  ~VirtualTimeConsumer() {
    consumer_->stop_async(0ms, [](const Result<void>&) {});
    rig_.run_for(1s);
  }

  bool handle(std::uint64_t messages) {
    return rig_.run_until([&] { return consumer_->statistics().handled >= messages; });
  }

 private:
  SimRig& rig_;
  std::optional<Consumer> consumer_;
};

/// A peer on its own, whose queue has the messages "0", "1" and so on. With groups, it is a FIFO queue.
struct ConsumedBacklog : SimRig {
  static constexpr std::uint64_t messages = 320;

  ConsumedBacklog(std::uint64_t groups, bool uses_client)
      : SimRig({.peers = 1,
                .links = {.delay = {50us, 50us}},
                .disk = {.log_sync = {500us, 500us}},
                .full_stack = true}),
        local(create("q", {.type = groups == 0 ? QueueType::standard : QueueType::fifo})),
        consumed(uses_client ? client_queue("q") : local) {
    std::vector<Message> batch;
    for (std::uint64_t i = 0; i < messages; ++i)
      batch.push_back({std::to_string(i), {.group_id = groups == 0 ? "" : std::to_string(i % groups)}});
    send_all(local, batch);
    run_for(100ms);
  }

  std::uint64_t commits() const { return observer(0).counter("log.commits"); }

  Queue local;
  Queue consumed;
};

TEST_CASE("without a window, a consumer needs one commit for each message, which its handlers share") {
  const bool uses_client = GENERATE(false, true);
  const std::uint64_t groups = GENERATE(0U, 1U, 40U);
  const std::uint32_t concurrency = GENERATE(1U, 8U);
  CAPTURE(uses_client, groups, concurrency);
  ConsumedBacklog rig(groups, uses_client);
  const std::uint64_t before = rig.commits();
  std::map<std::string, std::vector<int>> handled;
  VirtualTimeConsumer consumer(
      rig, rig.consumed, {.concurrency = concurrency, .prefetch = 0}, [&](const Delivery& one) {
        handled[std::string(one.group_id())].push_back(std::stoi(std::string(one.body())));
      });
  REQUIRE(consumer.handle(ConsumedBacklog::messages));
  const std::uint64_t rounds = ConsumedBacklog::messages / (groups == 1 ? 1 : concurrency);
  // Separate receives, or handlers in two groups that take turns, would need twice as many.
  CHECK(rig.commits() - before <= rounds + (concurrency == 1 ? 2 : rounds / 4));
  rig.run_for(100ms);
  CHECK(rig.local.statistics().value().deleted == ConsumedBacklog::messages);
  CHECK(rig.local.statistics().value().received == ConsumedBacklog::messages);
  for (const auto& group : handled) CHECK((groups == 0 || std::ranges::is_sorted(group.second)));
}

TEST_CASE("a consumer leases and handles no more undeleted messages than its concurrency and prefetch") {
  const std::uint64_t groups = GENERATE(0U, 40U);
  const auto options =
      GENERATE(ConsumerOptions{.prefetch = 0}, ConsumerOptions{.concurrency = 4, .prefetch = 3});
  CAPTURE(groups, options.concurrency);
  ConsumedBacklog rig(groups, GENERATE(false, true));
  std::uint64_t started = 0;
  std::uint64_t leased_max = 0;
  std::uint64_t undeleted_max = 0;
  VirtualTimeConsumer consumer(rig, rig.consumed, options, [&](const Delivery&) {
    const auto note = [&, number = ++started](const Result<QueueStatistics>& now) {
      leased_max = std::max(leased_max, now.value().in_flight);
      undeleted_max = std::max(undeleted_max, number - std::min(number, now->deleted));
    };
    rig.local.statistics_async(note, RunOn::any_thread);
  });
  REQUIRE(consumer.handle(ConsumedBacklog::messages));
  CHECK(leased_max == options.concurrency + options.prefetch.value_or(0));
  CHECK(undeleted_max <= options.concurrency + options.prefetch.value_or(0));
}

TEST_CASE("a consumer's next handler waits for the previous delete, even if another part delivers first") {
  ThreeParts rig;
  const Queue queue = rig.queue("q");
  const ThreeParts::Logs before = rig.logs();
  REQUIRE(queue.send("first"));
  rig.run_for(20ms);
  const std::uint32_t shard = rig.busiest_since(before);
  int started = 0;
  VirtualTimeConsumer consumer(rig, queue, {.prefetch = 0}, [&](const Delivery&) {
    if (++started == 1) rig.drop_messages_of(ShardId(shard));
  });
  REQUIRE(consumer.handle(1));
  queue.send_each_async(one_per_group(12), {}, [](const auto&) {});
  rig.run_for(100ms);
  CHECK(started == 1);
  rig.drop_messages({});
  CHECK(consumer.handle(13));
}

}  // namespace
}  // namespace peerq::test
