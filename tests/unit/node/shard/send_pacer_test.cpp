// The priority of consumers over producers: the pacer alone, and in a node in virtual time.

#include "node/shard/waiting/send_pacer.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <numeric>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;
constexpr QueueId paced_queue{1};

struct PacerRig {
  /// Finishes sends, which are numbered from 0 in `call_number`.
  void finish(std::size_t sends, std::size_t messages = 1, QueueId queue = paced_queue) {
    for (std::size_t i = 0; i < sends; ++i) {
      auto send = std::make_shared<SendRequest>();
      send->queue = queue;
      send->items.resize(messages);
      send->call_number = next_number++;
      finished.push_back(std::move(send));
    }
  }
  /// Returns how many requests the step completes.
  std::size_t step() {
    const std::size_t before = done.size();
    pacer.end_step(now, finished, done);
    return done.size() - before;
  }
  std::size_t deliver(std::uint64_t messages, std::uint64_t backlog = SendPacer::backlog_min) {
    pacer.note_delivery(paced_queue, now, messages, backlog);
    return step();
  }
  /// Delivers 1,000 messages, and leaves 225 sends waiting.
  void hold() {
    deliver(900);
    finish(675);
    REQUIRE(step() == 675);
    deliver(100);
    finish(300);
    REQUIRE(step() == 75);
    done.clear();
  }

  SteadyTime now = SteadyTime() + 1s;
  SendPacer pacer;
  Done finished;
  Done done;
  std::uint64_t next_number = 0;
};

TEST_CASE("pacer: deliveries of any size let sends complete in order, for three quarters of their messages") {
  PacerRig rig;
  rig.hold();
  CHECK(rig.step() == 0);
  CHECK(rig.deliver(100) == 75);
  rig.finish(10);
  for (const std::size_t completed : {0U, 1U, 1U, 1U}) CHECK(rig.deliver(1) == completed);
  CHECK(rig.deliver(1, SendPacer::backlog_min - 1) == 157);
  CHECK(std::ranges::is_sorted(rig.done, {}, &Request::call_number));
  CHECK(rig.pacer.next_deadline() == SteadyTime::never());
}

TEST_CASE("pacer: sends complete when a remote consumer returns") {
  PacerRig rig;
  rig.hold();
  rig.pacer.note_delivery(paced_queue, rig.now, 100, SendPacer::backlog_min, true);
  CHECK(rig.step() == 0);
  rig.pacer.note_receive(paced_queue);
  CHECK(rig.step() == 75);
  rig.pacer.note_receive(paced_queue);
  CHECK(rig.step() == 0);
}

TEST_CASE("pacer: at most half as many messages wait as were just delivered, and none at a short backlog") {
  const auto waiting_after = [](std::uint64_t delivered, std::uint64_t backlog, std::size_t batch) {
    PacerRig rig;
    rig.deliver(delivered, backlog);
    rig.finish(1'000, batch);
    return (1'000 - rig.step()) * batch;
  };
  CHECK(waiting_after(400, SendPacer::backlog_min, 1) == 200);
  CHECK(waiting_after(400, SendPacer::backlog_min, 10) == 200);
  CHECK(waiting_after(1, SendPacer::backlog_min, 1) == 0);
  CHECK(waiting_after(400, SendPacer::backlog_min - 1, 1) == 0);
}

TEST_CASE("pacer: few sends, and other queues and requests do not wait") {
  PacerRig rig;
  rig.deliver(400);
  rig.finish(300);
  REQUIRE(rig.step() == 300);
  rig.finish(SendPacer::held_min);
  CHECK(rig.step() == SendPacer::held_min);
  rig.finish(SendPacer::held_min + 1);
  CHECK(rig.step() == 0);
  rig.finish(100, 1, QueueId(2));
  rig.finished.push_back(std::make_shared<SettleRequest>());
  rig.finished.back()->queue = paced_queue;
  CHECK(rig.step() == 101);
}

TEST_CASE("pacer: all sends complete after a window without deliveries") {
  PacerRig rig;
  rig.hold();
  CHECK(rig.pacer.next_deadline() == rig.now + SendPacer::window);
  rig.now = rig.now + SendPacer::window;
  rig.finish(100);
  CHECK(rig.step() == 0);
  CHECK(rig.pacer.next_deadline() == rig.now + SendPacer::window);
  rig.now = rig.now + SendPacer::window;
  CHECK(rig.step() == 325);
}

TEST_CASE("pacer: a pause ends the pacing even if the shard has no step meanwhile") {
  PacerRig rig;
  rig.deliver(400);
  rig.now = rig.now + 2 * SendPacer::window;
  rig.finish(1'000);
  CHECK(rig.step() == 1'000);
}

TEST_CASE("pacer: no send waits longer than its limit") {
  PacerRig rig;
  rig.hold();
  const SteadyTime limit = rig.now + SendPacer::held_time_max;
  rig.now = rig.now + 15ms;
  rig.pacer.note_delivery(paced_queue, rig.now, 1'000, SendPacer::backlog_min, true);
  rig.finish(100);
  REQUIRE(rig.step() == 0);
  CHECK(rig.pacer.next_deadline() == limit);
  rig.now = limit;
  CHECK(rig.step() == 225);
}

TEST_CASE("pacer: a blocking send or one with a near deadline ends the pacing, and so does closing") {
  PacerRig rig;
  rig.hold();
  SECTION("deadline") {
    rig.finish(1);
    rig.finished.back()->deadline = rig.now + 5ms;
    CHECK(rig.step() == 226);
  }
  SECTION("blocking") {
    rig.finish(1);
    rig.finished.back()->holds_caller = true;
    CHECK(rig.step() == 226);
  }
  SECTION("closing") {
    rig.pacer.release_all(rig.done);
    CHECK(rig.done.size() == 225);
  }
  CHECK(rig.pacer.next_deadline() == SteadyTime::never());
}

/// A producer with 256 sends outstanding, and a consumer.
struct PacedTraffic {
  struct Shape {
    std::uint32_t batch = 0;
    /// It deletes in a call of its own, and waits for that before it receives again.
    bool awaits_delete = false;
  };

  PacedTraffic(const Queue& to, Shape of) : queue(to), shape(of) {
    for (int i = 0; i < 256; ++i) send();
    receive();
  }
  void send() {
    queue.send_async("x", {}, [this, number = started++](const Result<Sent>& sent) {
      completed.push_back(number);
      acknowledged += sent ? 1U : 0U;
      if (sent && is_running) send();
    });
  }
  void receive() {
    const auto then = [this](const Result<std::vector<Delivery>>& deliveries) {
      received += deliveries ? deliveries->size() : 0;
      if (!deliveries || !is_running) return;
      if (shape.awaits_delete) {
        queue.erase_async(*deliveries, [this](const auto&) { receive(); });
      } else {
        receive();
      }
    };
    const ReceiveOptions options{.max_messages = shape.batch, .wait = 1h};
    if (shape.awaits_delete) {
      queue.receive_async(options, then);
    } else {
      queue.receive_and_delete_async(options, then);
    }
  }

  const Queue& queue;
  const Shape shape;
  bool is_running = true;
  std::uint64_t started = 0;
  std::uint64_t acknowledged = 0;
  std::uint64_t received = 0;
  /// The numbers of the sends, in the order of their completions.
  std::vector<std::uint64_t> completed;
};

TEST_CASE("a consumer that is limited only by the node keeps up with a producer that has a larger window") {
  using Shape = PacedTraffic::Shape;
  const Shape shape = GENERATE(Shape{100, false}, Shape{24, false}, Shape{100, true});
  CAPTURE(shape.batch, shape.awaits_delete);
  testkit::Simulation simulation({.disk = {.log_sync = {100us, 100us}}});
  auto node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("q").value();
  PacedTraffic traffic(queue, shape);
  for (int round = 0; round < 100'000 && traffic.received < 10'000; ++round) simulation.run_for(100us);
  CHECK(traffic.received >= 10'000);
  // Without pacing, the producer adds 256 messages for each commit.
  CHECK(traffic.started - traffic.received < 2 * SendPacer::backlog_min);

  traffic.is_running = false;
  REQUIRE(node.close());
  CHECK(traffic.acknowledged > traffic.received);
  std::vector<std::uint64_t> all(traffic.started);
  std::iota(all.begin(), all.end(), 0);
  std::ranges::sort(traffic.completed);
  CHECK(traffic.completed == all);
}

}  // namespace
}  // namespace peerq::node
