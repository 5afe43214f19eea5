// The topics suite: publishes beside transactions and RabbitMQ, a paused subscriber, and `keep_last`.
//
// - In `paused/`, four subscribers are consumed, while a fifth is paused and holds a million messages. In the
//   floor, the fifth is consumed too (`against-running`), or is paused but begins each round empty
//   (`against-empty`).
// - In `keep_last/`, each send has a new id or replaces one of 1,000 holders. The floor sends new ids to a
//   queue with a deduplication window.
// - `unused/instructions` compares `counts/instructions` of the suite `first` with the count without topics
//   and deduplication modes.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <csignal>
#include <functional>
#include <future>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/rounds.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/peers/call_window.hpp"
#include "benchmarks/peers/workloads.hpp"
#include "benchmarks/support/varied.hpp"
#include "peerq/version.hpp"

namespace peerq::bench::topics {

namespace {

using everyday::CountedNode;
using everyday::Sample;
using peers::Traffic;

constexpr const char* suite_name = "topics";
constexpr std::array<std::size_t, 3> subscriber_counts{1, 5, 20};
/// The time that a system gets for its background work after a round, so that it does not slow the other.
constexpr std::chrono::milliseconds cleanup_limit{500};

/// A topic and its subscribers.
class PeerqFanOut final : public peers::FanOut {
 public:
  /// `transaction` bypasses the topic, and sends to each queue.
  enum class Call : std::uint8_t { publish, transaction };

  explicit PeerqFanOut(QueueService& service, Call call = Call::publish)
      : service_(service), call_(call), topic_(service.declare_topic("events").value()) {}

  std::span<const Queue> queues() const noexcept { return queues_; }
  std::string version() override { return PEERQ_VERSION_STRING; }

  void subscribe(std::size_t count) override {
    while (queues_.size() < count)
      queues_.push_back(topic_.subscribe(fmt::format("subscriber-{}", queues_.size())).value());
  }

  void produce(Traffic& traffic) override {
    peers::CallWindow window(peers::send_window);
    const auto on_stored = [&](const auto& result) {
      if (!result) traffic.fail(result.error().text());
      window.release();
    };
    while (traffic.sending()) {
      window.acquire();
      const std::string_view body = traffic.next_body();
      if (call_ == Call::publish) {
        topic_.publish_async(body, {}, on_stored, RunOn::any_thread);
      } else {
        Transaction transaction;
        for (const Queue& queue : queues_) transaction.send(queue, std::string(body));
        service_.transact_async(transaction, {}, on_stored, RunOn::any_thread);
      }
    }
  }

  std::vector<std::uint64_t> purge() override {
    std::vector<std::uint64_t> counts;
    for (const Queue& queue : queues_) counts.push_back(queue.purge().value());
    return counts;
  }

 private:
  QueueService& service_;
  Call call_;
  Topic topic_;
  std::vector<Queue> queues_;
};

void expect_copies(std::uint64_t copies, std::uint64_t expected) {
  if (copies != expected) throw CannotMeasure(fmt::format("a queue got {} of {} messages", copies, expected));
}

Sample measure_publishes(peers::FanOut& system, double seconds) {
  Traffic traffic(peers::default_body_bytes, seconds);
  system.produce(traffic);
  traffic.finish_sending();
  const double rate = traffic.send_rate();
  for (const std::uint64_t copies : system.purge()) expect_copies(copies, traffic.sent());
  peers::await_idle_machine(cleanup_limit);
  return {rate};
}

void compare_fan_outs(Session& session, const Case& of, std::size_t subscribers, peers::FanOut& ours,
                      peers::FanOut& floor) {
  ours.subscribe(subscribers);
  floor.subscribe(subscribers);
  everyday::compare(
      session, of, Kind::rate, [&](double seconds) { return measure_publishes(ours, seconds); },
      [&](double seconds) { return measure_publishes(floor, seconds); });
}

void run_transaction_cases(Session& session) {
  for (const std::size_t count : subscriber_counts) {
    const Case of{suite_name, fmt::format("transaction/subscribers-{}", count), "publishes/s",
                  "a transaction with a send to each queue", 0.9};
    if (!session.begins(of.name)) continue;
    CountedNode own_node(session.settings(), "topic");
    CountedNode floor_node(session.settings(), "floor");
    PeerqFanOut ours(own_node.node);
    PeerqFanOut floor(floor_node.node, PeerqFanOut::Call::transaction);
    compare_fan_outs(session, of, count, ours, floor);
  }
}

void run_rabbitmq_cases(Session& session) {
  std::unique_ptr<peers::FanOut> theirs;
  for (const std::size_t count : subscriber_counts) {
    Case of{suite_name, fmt::format("rabbitmq/subscribers-{}", count), "publishes/s",
            "RabbitMQ (fanout to quorum queues)", 3};
    if (!session.begins(of.name)) continue;
    if (!theirs) theirs = peers::start_rabbitmq_fan_out(session.settings());
    peers::RemoteNodes cluster(session.settings(), 3, everyday::tool_command);
    std::optional<PeerqFanOut> ours;
    // The cluster may still be starting.
    cluster.servers.retry([&] { ours.emplace(*cluster.client); });
    of.versions = {{"version", ours->version()}, {"floor_version", theirs->version()}};
    compare_fan_outs(session, of, count, *ours, *theirs);
  }
}

/// Receives and deletes `total` messages, and returns the time of the last delete. The producer lowers
/// `total` when it has finished.
Clock::time_point consume_copies(const Queue& queue, const std::atomic<std::uint64_t>& total) {
  Clock::time_point last_delete = Clock::now();
  std::uint64_t copies = 0;
  while (copies < total && Clock::now() < last_delete + peers::stall_limit) {
    const auto batch =
        queue.receive({.max_messages = peers::receive_batch, .wait = peers::receive_wait}).value();
    if (batch.empty()) continue;
    all_succeeded(queue.erase(batch)).value();
    copies += batch.size();
    last_delete = Clock::now();
  }
  expect_copies(copies, total);
  return last_delete;
}

/// The rate of publishes, until a thread for each of `consumed` has deleted them all.
Sample measure_deliveries(PeerqFanOut& topic, std::span<const Queue> consumed, double seconds) {
  std::atomic<std::uint64_t> total = std::numeric_limits<std::uint64_t>::max();
  std::vector<std::future<Clock::time_point>> consumers;
  for (const Queue& queue : consumed)
    consumers.push_back(std::async(std::launch::async, consume_copies, queue, std::cref(total)));
  const Clock::time_point begin = Clock::now();
  Traffic traffic(peers::default_body_bytes, seconds);
  topic.produce(traffic);
  traffic.finish_sending();
  total = traffic.sent();
  const double publish_rate = traffic.send_rate();
  Clock::time_point end = begin;
  for (auto& consumer : consumers) end = std::max(end, consumer.get());
  peers::await_idle_machine(cleanup_limit);
  return {static_cast<double>(traffic.sent()) / std::chrono::duration<double>(end - begin).count(),
          {{"publisher_per_s", publish_rate}}};
}

void pause_with_backlog(const Queue& queue) {
  queue.pause().value();
  const std::vector<Message> thousand(1'000, {peers::random_body(peers::default_body_bytes)});
  for (int batch = 0; batch < 1'000; ++batch) queue.send_all(thousand).value();
  peers::await_idle_machine(std::chrono::seconds(10));
}

void run_paused_cases(Session& session) {
  const Case running{suite_name, "paused/against-running", "publishes/s", "all five are consumed", 0.9};
  const Case empty{suite_name, "paused/against-empty", "publishes/s", "paused without a backlog", 0.9};
  const bool wants_running = session.begins(running.name);
  const bool wants_empty = session.begins(empty.name);
  if (!wants_running && !wants_empty) return;
  CountedNode own_node(session.settings(), "topic");
  CountedNode floor_node(session.settings(), "floor");
  PeerqFanOut ours(own_node.node);
  PeerqFanOut floor(floor_node.node);
  ours.subscribe(5);
  floor.subscribe(5);
  pause_with_backlog(ours.queues().front());
  const auto others = [&](double seconds) {
    return measure_deliveries(ours, ours.queues().last(4), seconds);
  };
  if (wants_running) {
    everyday::compare(session, running, Kind::rate, others,
                      [&](double seconds) { return measure_deliveries(floor, floor.queues(), seconds); });
  }
  if (!wants_empty) return;
  floor.queues().front().pause().value();
  everyday::compare(session, empty, Kind::rate, others, [&](double seconds) {
    floor.purge();
    peers::await_idle_machine(cleanup_limit);
    return measure_deliveries(floor, floor.queues().last(4), seconds);
  });
}

constexpr std::uint64_t unlimited_ids = std::numeric_limits<std::uint64_t>::max();

/// Sends with `ids` different deduplication ids in turn. Each round has a new node, because a purge would
/// leave the ids of a window behind.
Sample measure_sends_with_ids(const Settings& settings, DeduplicationMode mode, std::uint64_t ids,
                              double seconds) {
  CountedNode embedded(settings, "unique");
  peers::PeerqContender contender(embedded.node.create_queue("jobs", {.deduplication_mode = mode}).value(),
                                  [ids](std::uint64_t number, SendOptions& options) {
                                    write_id(number % ids, options.deduplication_id);
                                  });
  Traffic traffic(peers::default_body_bytes, seconds);
  contender.produce(traffic);
  traffic.finish_sending();
  const double rate = traffic.send_rate();
  expect_copies(contender.depth(), std::min(ids, traffic.sent()));
  return {rate};
}

void run_keep_last_cases(Session& session) {
  const Settings& settings = session.settings();
  for (const std::uint64_t ids : {unlimited_ids, std::uint64_t{1'000}}) {
    const Case of{suite_name, ids == unlimited_ids ? "keep_last/new-ids" : "keep_last/replacements",
                  "messages/s", "new ids in a deduplication window", 0.7};
    if (!session.begins(of.name)) continue;
    everyday::compare(
        session, of, Kind::rate,
        std::bind_front(measure_sends_with_ids, settings, DeduplicationMode::keep_last, ids),
        std::bind_front(measure_sends_with_ids, settings, DeduplicationMode::window, unlimited_ids));
  }
}

void run_unused_case(Session& session) {
  // Counted at commit 292606aa, which has neither feature, with the preset `release` on Debian 12 for x86-64.
  constexpr double without_features = 19'387;
  const Case of{suite_name, "unused/instructions", "instructions", "without these features", 0.99};
  if (!session.begins(of.name)) return;
  Rounds rounds(Kind::latency);
  rounds.add(first::count_life_cycle("instructions"), without_features);
  session.report(of, rounds);
}

}  // namespace

}  // namespace peerq::bench::topics

namespace peerq::bench {

void run_topics_suite(Session& session) {
  std::signal(SIGPIPE, SIG_IGN);  // A write to a server that has died must fail, not end this process.
  everyday::run_groups(session, {{"transaction", topics::run_transaction_cases},
                                 {"keep_last", topics::run_keep_last_cases},
                                 {"paused", topics::run_paused_cases},
                                 {"RabbitMQ", topics::run_rabbitmq_cases},
                                 {"unused", topics::run_unused_case}});
}

}  // namespace peerq::bench
