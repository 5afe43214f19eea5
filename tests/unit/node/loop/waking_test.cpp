// Waking receivers, in virtual time: only as many are woken as can get a message (S22).

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <random>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;
using Received = Result<std::vector<Delivery>>;

/// Receivers that delete their messages and receive again as soon as they are served.
struct Receivers {
  std::uint64_t got = 0;
  bool open = true;
  const Queue& queue;

  Receivers(const Queue& from, std::size_t count) : queue(from) {
    for (std::size_t i = 0; i < count; ++i) ask();
  }
  void ask() {
    queue.receive_async({.wait = 1h}, [this](const Received& deliveries) {
      if (!open || !deliveries || deliveries->empty()) return;
      got += deliveries->size();
      for (const auto& delivery : *deliveries) queue.erase_async(delivery, [](const auto&) {});
      ask();
    });
  }
};

TEST_CASE("a FIFO group that only one receiver can lease does not wake all receivers (S22, S43)") {
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.type = QueueType::fifo}).value();
  std::vector<Message> messages(500);
  for (auto& message : messages) message = {"x", {.group_id = "g"}};
  queue.send_each(messages).value();
  Receivers receivers(queue, 200);
  const auto before = sim.observer()->counter("log.bytes");
  sim.run_for(60s);
  CHECK(receivers.got == 500);
  CHECK((sim.observer()->counter("log.bytes") - before) / 500 < 1'500);
  receivers.open = false;
  REQUIRE(node.close());  // completes the receives while `receivers` still exists
}

TEST_CASE("a receive without a wait finds a ready message behind thousands of expired ones (S22)") {
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q").value();
  for (int i = 0; i < 5; ++i) {
    queue.send_each(std::vector<Message>(1'000, Message{"old", {.time_to_live = 1s}})).value();
  }
  queue.send("new").value();
  sim.clock()->advance_to(sim.clock()->steady() + 2s);
  const auto got = queue.receive().value();
  REQUIRE(got.size() == 1);
  CHECK(got[0].body() == "new");
}

TEST_CASE("a batch for many FIFO groups serves one waiter per group in a few commits (S22, S43)") {
  Simulation sim;
  std::size_t served = 0;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.type = QueueType::fifo}).value();
  for (int i = 0; i < 100; ++i) {
    queue.receive_async({.wait = 1h}, [&](const Received& deliveries) {
      if (deliveries && !deliveries->empty()) ++served;
    });
  }
  sim.run_for(1s);
  std::vector<Message> messages(150);
  for (std::size_t i = 0; i < messages.size(); ++i) {
    messages[i] = {"x", {.group_id = std::to_string(i % 50)}};
  }
  const auto before = sim.disk().facts().commits;
  queue.send_each(messages).value();
  sim.run_for(1s);
  CHECK(served == 50);
  CHECK(sim.disk().facts().commits - before <= 8);
}

TEST_CASE("one FIFO group serves all receive-and-delete waiters in a few commits (S22, S69)") {
  Simulation sim;
  std::size_t served = 0;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.type = QueueType::fifo}).value();
  for (int i = 0; i < 100; ++i) {
    queue.receive_and_delete_async({.wait = 1h}, [&](const Received& deliveries) {
      if (deliveries) served += deliveries->size();
    });
  }
  sim.run_for(1s);
  std::vector<Message> messages(100);
  for (auto& message : messages) message = {"x", {.group_id = "g"}};
  const auto before = sim.disk().facts().commits;
  queue.send_each(messages).value();
  sim.run_for(1s);
  CHECK(served == 100);
  CHECK(sim.disk().facts().commits - before <= 4);
}

TEST_CASE("no receive waits while a message is ready, in any order of the calls in an entry (S22)") {
  constexpr unsigned calls = 5;
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  const unsigned sends_mask = GENERATE(range(0U, 1U << calls));
  CAPTURE(type, sends_mask);
  Simulation sim;
  unsigned served = 0;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.type = type}).value();
  // Every receive sees this message and is proposed, but only the first gets it.
  queue.send("x", {.group_id = "first"}).value();
  // The calls gather in one entry while this is committed.
  node.create_queue("other").value().send_async("x", {}, [](const auto&) {});
  unsigned sends = 0;
  for (unsigned call = 0; call < calls; ++call) {
    if (((sends_mask >> call) & 1U) != 0) {
      queue.send_async("x", {.group_id = std::to_string(++sends)}, [](const auto&) {});
    } else {
      queue.receive_async({.wait = 1h},
                          [&](const Received& got) { served += got && !got->empty() ? 1U : 0U; });
    }
  }
  sim.run_for(1s);
  CHECK(served == std::min(sends + 1, calls - sends));
  REQUIRE(node.close());
}

TEST_CASE("messages beyond one receive's size limit wake the next receiver (S22)") {
  Simulation sim;
  std::vector<std::size_t> served;
  auto node = open_node(sim).value();
  constexpr std::size_t size = 1024 * 1024;
  const auto queue = node.create_queue("q", {.max_message_size = size}).value();
  queue.send_each(std::vector<Message>(10, Message{std::string(size, 'x'), {.delay = 10s}})).value();
  for (int i = 0; i < 100; ++i) {
    queue.receive_async({.max_messages = 10, .wait = 1h}, [&](const Received& deliveries) {
      if (deliveries && !deliveries->empty()) served.push_back(deliveries->size());
    });
  }
  const auto before = sim.observer()->counter("log.bytes");
  sim.run_for(20s);
  CHECK(served == std::vector<std::size_t>{4, 4, 2});
  // The other receivers are not woken.
  CHECK(sim.observer()->counter("log.bytes") - before < 5'000);
  served.clear();
  REQUIRE(node.close());
}

TEST_CASE("receivers waiting on a rate-limited queue are served at that rate (S22, S30)") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    Simulation sim({.seed = seed});
    std::size_t served = 0;
    auto node = open_node(sim).value();
    const auto queue = node.create_queue("q", {.rate = {.per_second_thousandths = 1'000'000}}).value();
    queue.send_each(std::vector<Message>(1'000, Message{"burst", {}})).value();
    REQUIRE(queue.receive_and_delete({.max_messages = 1'000}).value().size() == 1'000);
    for (int i = 0; i < 500; ++i) {
      queue.receive_async({.wait = 1h}, [&](const Received& deliveries) {
        if (deliveries) served += deliveries->size();
      });
    }
    queue.send_each(std::vector<Message>(1'000, Message{"x", {}})).value();
    const auto before = sim.observer()->counter("log.bytes");
    sim.run_for(600ms);
    CHECK(served == 500);
    CHECK((sim.observer()->counter("log.bytes") - before) / 500 < 500);
  }
}

/// Receivers of every kind on a FIFO queue.
struct MixedReceivers {
  std::minstd_rand dice;
  Simulation sim;
  Node node = open_node(sim).value();
  QueueOptions fifo{.type = QueueType::fifo, .visibility_timeout = 1s};
  Queue queue = node.create_queue("q", fifo).value();
  Queue other = node.create_queue("other", fifo).value();
  bool open = true;

  explicit MixedReceivers(std::uint64_t seed) : dice(static_cast<unsigned>(seed)), sim({.seed = seed}) {
    for (int i = 0; i < 30; ++i) ask(i);
  }
  ~MixedReceivers() { open = false; }
  void ask(int who) {
    const auto most = static_cast<std::uint32_t>(who % 3 == 0 ? 5 : 1);
    auto done = [this, who](const Received& deliveries) {
      if (!open || !deliveries) return;
      for (const auto& delivery : *deliveries) settle(delivery, who);
      ask(who);
    };
    const auto wait = std::chrono::milliseconds(500 + dice() % 3'000);
    if (who % 5 == 0) return queue.receive_and_delete_async({.max_messages = most, .wait = wait}, done);
    if (who % 7 == 0) {
      const std::vector<WeightedQueue> both{{queue, 1}, {other, 1}};
      return node.receive_from_async(both, {.max_messages = most, .wait = wait}, done);
    }
    queue.receive_async({.max_messages = most, .wait = wait}, done);
  }
  void settle(const Delivery& delivery, int who) {
    if (who % 5 == 0) return;
    if (dice() % 10 == 0) {
      delivery.nack({.delay = std::chrono::milliseconds(dice() % 100)}).value();
    } else if (dice() % 20 != 0) {
      const Queue& from = delivery.queue_name() == "q" ? queue : other;
      from.erase_async(delivery, [](const auto&) {});
    }
  }
};

TEST_CASE("waiters on a FIFO queue are woken as long as it has deliverable messages (S22)") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    MixedReceivers life(seed);
    for (int i = 0; i < 300; ++i) {
      std::vector<Message> messages(1 + life.dice() % 5);
      for (auto& message : messages) message = {"x", {.group_id = std::to_string(life.dice() % 4)}};
      (life.dice() % 4 == 0 ? life.other : life.queue).send_each(messages).value();
      life.sim.run_for(std::chrono::microseconds(life.dice() % 5'000));
    }
    const auto left = [&](const Queue& queue) {
      const auto now = queue.statistics().value();
      return now.ready - now.held;
    };
    // A message that is never settled returns when its lease expires, and is then delivered immediately.
    for (int i = 0; i < 200; ++i) {
      life.sim.run_for(1s);
      CHECK(left(life.queue) == 0);
    }
    CHECK(life.queue.statistics().value().ready == 0);
    CHECK(life.other.statistics().value().ready == 0);
  }
}

}  // namespace
}  // namespace peerq::testkit
