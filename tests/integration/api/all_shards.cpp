// All shards of one node at work at once, on real threads, until it closes under that load.

#include <algorithm>
#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// The messages of one queue. They are numbered from 0, and every third is rejected.
struct NumberedFlow {
  static constexpr std::size_t body_bytes = 8 * 1024;
  static constexpr int batch = 10;

  std::string body_of(int number) const {
    std::string body = std::to_string(number) + " " + name + " ";
    body.resize(body_bytes, static_cast<char>('a' + number % 26));
    return body;
  }
  /// -1 if it is not the body of one of these messages.
  int number_of(const Delivery& delivery) const {
    const int number = std::stoi(std::string(delivery.body().substr(0, 10)));
    return delivery.body() == body_of(number) ? number : -1;
  }

  /// Returns the first error; ok after `count` messages.
  errc send(const Queue& queue) {
    for (int first = 0; count == 0 || first < count; first += batch) {
      std::vector<Message> messages;
      for (int i = 0; i < batch; ++i) messages.push_back({.body = body_of(first + i)});
      const auto results = queue.send_each(messages);
      if (!results) return results.error().code;
      int number = first;
      for (const auto& sent : *results) {
        if (!sent) return sent.error().code;
        acknowledged.push_back(number++);
      }
    }
    return errc::ok;
  }

  /// Receives once, and settles what it gets. There is no other receiver, so a lease may end before that
  /// (S32).
  errc consume(const Queue& queue, Milliseconds wait) {
    const auto deliveries = queue.receive({.max_messages = 2 * batch, .wait = wait});
    if (!deliveries) return deliveries.error().code;
    for (const bool rejects : {false, true}) {
      std::vector<Delivery> chosen;
      for (const Delivery& delivery : *deliveries) {
        if ((number_of(delivery) % 3 == 0) == rejects) chosen.push_back(delivery);
      }
      if (chosen.empty()) continue;
      const auto results = rejects ? queue.reject(chosen) : queue.erase(chosen);
      if (!results) return results.error().code;
      for (std::size_t i = 0; i < chosen.size(); ++i) {
        if (!(*results)[i]) return (*results)[i].error().code;
        if (!rejects) finished.push_back(number_of(chosen[i]));
        ++settled;
      }
    }
    return errc::ok;
  }

  std::string name;
  Durability durability = Durability::sync;
  std::string dead_letter_queue;
  /// How many are sent; 0 = until the node closes.
  int count = 0;
  /// The sender writes the first and the consumer the second: those that were deleted, here or as dead
  /// letters.
  std::vector<int> acknowledged = {};
  std::vector<int> finished = {};
  std::atomic<int> settled{0};
};

struct CheckpointCounter final : Observer {
  void event(NodeEvent kind, std::string_view subject, std::uint64_t) noexcept override {
    if (kind == NodeEvent::checkpoint_done && subject == "data") ++data;
    if (kind == NodeEvent::checkpoint_done && subject == "interval") ++interval;
  }

  std::atomic<int> data{0};
  std::atomic<int> interval{0};
};

/// Creates, uses and deletes queues of each durability in turn. Returns the first error.
errc churn_queues(Node& node, std::atomic<int>& rounds) {
  constexpr std::array durabilities{Durability::sync, Durability::interval, Durability::memory};
  for (;; ++rounds) {
    const auto queue = node.create_queue("brief", {.durability = durabilities.at(rounds % 3)});
    if (!queue) return queue.error().code;
    if (const auto sent = queue->send("body"); !sent) return sent.error().code;
    if (const auto deleted = node.delete_queue("brief"); !deleted) return deleted.error().code;
  }
}

bool has_no_messages(const Queue& queue) {
  const auto now = queue.statistics();
  return now && now->ready + now->delayed + now->in_flight + now->parked + now->moving == 0;
}

using NumberedFlows = std::array<NumberedFlow, 4>;

/// Sends and consumes all flows until each part of the node has had work, and closes it meanwhile.
void load_and_close(Node& node, NumberedFlows& flows, const CheckpointCounter& checkpoints) {
  std::vector<Queue> queues;
  for (const NumberedFlow& flow : flows) {
    const QueueOptions options{.durability = flow.durability,
                               .max_messages = 100,
                               .overflow = Overflow::block,
                               .visibility_timeout = 500ms,
                               .dead_letter_queue = flow.dead_letter_queue};
    queues.push_back(node.create_queue(flow.name, options).value());
  }
  std::atomic<int> rounds{0};
  std::vector<std::future<errc>> senders;
  std::vector<std::future<errc>> others;
  others.push_back(std::async(std::launch::async, [&] { return churn_queues(node, rounds); }));
  for (std::size_t i = 0; i < flows.size(); ++i) {
    senders.push_back(std::async(std::launch::async, [&, i] { return flows[i].send(queues[i]); }));
    others.push_back(std::async(std::launch::async, [&, i] {
      errc code = errc::ok;
      while (code == errc::ok) code = flows[i].consume(queues[i], 1s);
      return code;
    }));
  }
  // Nothing may throw before the close, which is what ends the threads.
  CHECK(eventually([&] { return rounds >= 6; }));
  CHECK(eventually([&] { return checkpoints.data >= 3; }));
  CHECK(eventually([&] { return checkpoints.interval >= 3; }));
  for (std::size_t i = 0; i < flows.size(); ++i) {
    CHECK(eventually([&] { return flows[i].settled >= std::max(flows[i].count, 100); }));
    if (flows[i].count != 0) CHECK(eventually([&] { return has_no_messages(queues[i]); }));
  }
  CHECK(node.close(wait_limit).error() == Error());
  for (std::size_t i = 0; i < flows.size(); ++i) {
    // The part of a batch that finds its queue full does not begin to wait while the node closes.
    const errc code = senders[i].get();
    const errc at_close = code == errc::queue_full ? errc::queue_full : errc::closed;
    CHECK(name_of(code) == name_of(flows[i].count == 0 ? at_close : errc::ok));
  }
  for (auto& other : others) CHECK(name_of(other.get()) == name_of(errc::closed));
}

/// Consumes what is left in the flows' queues, and then in their dead-letter queues.
void consume_rest(Node& node, NumberedFlows& flows) {
  for (NumberedFlow& flow : flows) {
    const Queue queue = node.open_queue(flow.name).value();
    REQUIRE(eventually([&] { return flow.consume(queue, 0ms) == errc::ok && has_no_messages(queue); }));
  }
  for (const char* name : {"dead_sync", "dead_interval"}) {
    const Queue queue = node.open_queue(name).value();
    while (!has_no_messages(queue)) {
      const auto deliveries = queue.receive_and_delete({.max_messages = 1'000}).value();
      REQUIRE_FALSE(deliveries.empty());
      for (const Delivery& delivery : deliveries) {
        const auto flow = std::ranges::find_if(flows, [&](const NumberedFlow& one) {
          return one.dead_letter_queue == name && one.number_of(delivery) % 3 == 0;
        });
        REQUIRE(flow != flows.end());
        flow->finished.push_back(flow->number_of(delivery));
      }
    }
  }
}

TEST_CASE("no acknowledged message is lost or duplicated when all shards work at once until a close") {
  const TemporaryDirectory directory;
  const auto checkpoints = std::make_shared<CheckpointCounter>();
  const NodeOptions options{.data_dir = directory.inside("data"),
                            .memory_budget = limits::memory_budget_min,
                            .observer = checkpoints};
  // A memory queue forgets its messages at the close. So one is empty by then, and one is still in use.
  NumberedFlows flows{{{"sync", Durability::sync, "dead_sync"},
                       {"interval", Durability::interval, "dead_sync"},
                       {"memory", Durability::memory, "dead_sync", 300},
                       {"forgotten", Durability::memory, "dead_interval"}}};
  {
    Node node = Node::open(options).value();
    // The dead letters stay until the end, and fill the memory budget again and again.
    node.create_queue("dead_sync").value();
    node.create_queue("dead_interval", {.durability = Durability::interval}).value();
    load_and_close(node, flows, *checkpoints);
  }
  Node node = Node::open(options).value();
  consume_rest(node, flows);
  for (NumberedFlow& flow : flows) {
    CAPTURE(flow.name);
    std::ranges::sort(flow.finished);
    if (flow.name == "forgotten") {
      CHECK(std::ranges::includes(flow.acknowledged, flow.finished));  // which counts duplicates
    } else {
      CHECK(flow.finished == flow.acknowledged);
    }
  }
  CHECK(node.close().error() == Error());
}

}  // namespace
}  // namespace peerq::test
