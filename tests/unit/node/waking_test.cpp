// Who is woken, in virtual time: as many receivers as can get something (S22).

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

/// Receivers that ask again as soon as they were served, and delete what they got.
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

TEST_CASE("a FIFO group that can be given to one receiver does not wake all of them (S22, S43)") {
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.type = QueueType::fifo}).value();
  std::vector<Message> messages(500);
  for (auto& message : messages) message = {"x", {.group_id = "g"}};
  queue.send(messages).value();
  Receivers receivers(queue, 200);
  const auto before = sim.observer()->counter("log.bytes");
  sim.run_for(60s);
  CHECK(receivers.got == 500);
  CHECK((sim.observer()->counter("log.bytes") - before) / 500 < 1'500);
  receivers.open = false;
  REQUIRE(node.close());  // they are told so while they are there
}

TEST_CASE(
    "a receive that does not wait finds what is ready behind thousands that are past their time (S22)") {
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q").value();
  for (int i = 0; i < 5; ++i) {
    queue.send(std::vector<Message>(1'000, Message{"old", {.time_to_live = 1s}})).value();
  }
  queue.send("new").value();
  sim.clock()->advance_to(sim.clock()->steady() + 2s);
  const auto got = queue.receive().value();
  REQUIRE(got.size() == 1);
  CHECK(got[0].body() == "new");
}

TEST_CASE("as many receivers get a message in one entry as there are groups that give one (S22, S43)") {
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
  queue.send(messages).value();
  sim.run_for(1s);
  CHECK(served == 50);
  CHECK(sim.disk().facts().commits - before <= 8);
}

TEST_CASE("receivers that take out at once are all served from one group, in one entry (S22, S69)") {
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
  queue.send(messages).value();
  sim.run_for(1s);
  CHECK(served == 100);
  CHECK(sim.disk().facts().commits - before <= 4);
}

TEST_CASE("no receive waits beside a ready message, in any order of the calls in an entry (S22)") {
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

TEST_CASE("what one receiver has no room for wakes the next one (S22)") {
  Simulation sim;
  std::vector<std::size_t> served;
  auto node = open_node(sim).value();
  constexpr std::size_t size = 1024 * 1024;
  const auto queue = node.create_queue("q", {.max_message_size = size}).value();
  queue.send(std::vector<Message>(10, Message{std::string(size, 'x'), {.delay = 10s}})).value();
  for (int i = 0; i < 100; ++i) {
    queue.receive_async({.max_messages = 10, .wait = 1h}, [&](const Received& deliveries) {
      if (deliveries && !deliveries->empty()) served.push_back(deliveries->size());
    });
  }
  const auto before = sim.observer()->counter("log.bytes");
  sim.run_for(20s);
  CHECK(served == std::vector<std::size_t>{4, 4, 2});
  // The others are left alone.
  CHECK(sim.observer()->counter("log.bytes") - before < 5'000);
  served.clear();
  REQUIRE(node.close());
}

TEST_CASE("whoever waits for a queue's rate is served at that rate (S22, S30)") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    Simulation sim({.seed = seed});
    std::size_t served = 0;
    auto node = open_node(sim).value();
    const auto queue = node.create_queue("q", {.rate = {.per_second_thousandths = 1'000'000}}).value();
    queue.send(std::vector<Message>(1'000, Message{"burst", {}})).value();
    REQUIRE(queue.receive_and_delete({.max_messages = 1'000}).value().size() == 1'000);
    for (int i = 0; i < 500; ++i) {
      queue.receive_async({.wait = 1h}, [&](const Received& deliveries) {
        if (deliveries) served += deliveries->size();
      });
    }
    queue.send(std::vector<Message>(1'000, Message{"x", {}})).value();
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

TEST_CASE("whoever waits on a FIFO queue is woken as long as it has something to give (S22)") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    MixedReceivers life(seed);
    for (int i = 0; i < 300; ++i) {
      std::vector<Message> messages(1 + life.dice() % 5);
      for (auto& message : messages) message = {"x", {.group_id = std::to_string(life.dice() % 4)}};
      (life.dice() % 4 == 0 ? life.other : life.queue).send(messages).value();
      life.sim.run_for(std::chrono::microseconds(life.dice() % 5'000));
    }
    const auto left = [&](const Queue& queue) {
      const auto now = queue.statistics().value();
      return now.ready - now.held;
    };
    // Whatever is lost on the way comes back when its lease ends: then all is served at once.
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
