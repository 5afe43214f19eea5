// The priority of consumers over producers: the pacer alone, and in a node in virtual time.

#include "shard/waiting/send_pacer.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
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
  SteadyTime now() const { return simulation.clock()->steady(); }
  void advance(std::chrono::nanoseconds time) const { simulation.clock()->advance_to(now() + time); }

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
    pacer.end_step(now(), finished, done);
    return done.size() - before;
  }
  /// A delivery, and the next receive after `pause`.
  std::size_t deliver(std::uint64_t messages, std::uint64_t backlog = SendPacer::backlog_min,
                      std::chrono::nanoseconds pause = 0ms) {
    pacer.note_delivery(paced_queue, messages, backlog);
    const std::size_t completed = step();
    advance(pause);
    pacer.note_receive(paced_queue, now());
    return completed;
  }
  /// Starts the pacing with batches of 100, and leaves 225 of 300 sends waiting.
  void hold() {
    deliver(100);
    finish(300);
    REQUIRE(step() == 75);
  }

  testkit::Simulation simulation;
  SendPacer pacer{*simulation.clock()};
  Done finished;
  Done done;
  std::uint64_t next_number = 0;
};

TEST_CASE("pacer: each delivery lets sends complete in order, for three quarters of its messages") {
  PacerRig rig;
  rig.hold();
  CHECK(rig.step() == 0);
  CHECK(rig.deliver(100) == 75);
  rig.finish(10);
  CHECK(rig.deliver(100) == 75);
  CHECK(rig.deliver(100, SendPacer::backlog_min - 1) == 85);
  CHECK(std::ranges::is_sorted(rig.done, {}, &Request::call_number));
  CHECK(rig.pacer.next_deadline() == SteadyTime::never());
}

TEST_CASE("pacer: sends complete when a remote consumer returns, or when it has been absent too long") {
  PacerRig rig;
  rig.hold();
  rig.pacer.note_delivery(paced_queue, 100, SendPacer::backlog_min, true);
  CHECK(rig.step() == 0);
  rig.advance(SendPacer::remote_patience - 1ns);
  CHECK(rig.step() == 0);
  SECTION("the consumer returns") {
    rig.pacer.note_receive(paced_queue, rig.now());
    CHECK(rig.step() == 75);
  }
  SECTION("the consumer stays absent") {
    rig.advance(1ns);
    CHECK(rig.step() == 225);
  }
}

TEST_CASE("pacer: nothing waits for consumers that pause, take small batches or have a short backlog") {
  const auto completed_after = [](std::uint64_t batch, std::uint64_t backlog,
                                  std::chrono::nanoseconds pause) {
    PacerRig rig;
    rig.deliver(batch, backlog, pause);
    rig.finish(100);
    return rig.step();
  };
  CHECK(completed_after(SendPacer::batch_min, SendPacer::backlog_min, SendPacer::patience) == 24);
  CHECK(completed_after(SendPacer::batch_min - 1, SendPacer::backlog_min, 0ms) == 100);
  CHECK(completed_after(SendPacer::batch_min, SendPacer::backlog_min - 1, 0ms) == 100);
  CHECK(completed_after(SendPacer::batch_min, SendPacer::backlog_min, SendPacer::patience + 1ns) == 100);
}

TEST_CASE("pacer: few sends, those beyond four batches, and other queues and requests do not wait") {
  PacerRig rig;
  rig.deliver(100);
  rig.finish(75);
  REQUIRE(rig.step() == 75);
  rig.finish(SendPacer::held_min);
  CHECK(rig.step() == SendPacer::held_min);
  rig.finish(SendPacer::held_min + 1);
  CHECK(rig.step() == 0);
  rig.finish(100, 10);
  CHECK(rig.step() == SendPacer::held_min + 1 + 60);

  rig.finish(100);
  rig.step();
  rig.finish(100, 1, QueueId(2));
  rig.finished.push_back(std::make_shared<SettleRequest>());
  rig.finished.back()->queue = paced_queue;
  CHECK(rig.step() == 101);
}

TEST_CASE("pacer: all sends complete when the consumers do not come back") {
  PacerRig rig;
  rig.hold();
  rig.pacer.note_delivery(paced_queue, 100, SendPacer::backlog_min);
  REQUIRE(rig.step() == 75);
  CHECK(rig.pacer.next_deadline() == rig.now() + SendPacer::patience);
  rig.advance(SendPacer::patience - 1ns);
  CHECK(rig.step() == 0);
  rig.advance(1ns);
  CHECK(rig.step() == 150);
}

TEST_CASE("pacer: a pause ends the pacing even if the shard has no step meanwhile") {
  PacerRig rig;
  rig.deliver(100);
  rig.deliver(100, SendPacer::backlog_min, 2 * SendPacer::patience);
  rig.finish(300);
  CHECK(rig.step() == 300);
}

TEST_CASE("pacer: receives that get nothing do not prolong the pacing") {
  PacerRig rig;
  rig.hold();
  rig.advance(SendPacer::held_time_max - 1ms);
  rig.pacer.note_receive(paced_queue, rig.now());
  rig.finish(100);
  CHECK(rig.step() == 0);
  rig.advance(1ms);
  CHECK(rig.step() == 325);
}

TEST_CASE("pacer: no send waits longer than its limit, however slow the deliveries are") {
  PacerRig rig;
  rig.hold();
  const SteadyTime limit = rig.now() + SendPacer::held_time_max;
  rig.advance(15ms);
  REQUIRE(rig.deliver(100) == 75);
  rig.finish(100);
  REQUIRE(rig.step() == 0);
  CHECK(rig.pacer.next_deadline() == limit);
  rig.simulation.clock()->advance_to(limit);
  CHECK(rig.step() == 150);
}

TEST_CASE("pacer: a blocking send or one with a near deadline ends the pacing, and so does closing") {
  PacerRig rig;
  rig.hold();
  SECTION("deadline") {
    rig.finish(1);
    rig.finished.back()->deadline = rig.now() + 5ms;
    CHECK(rig.step() == 226);
  }
  SECTION("blocking") {
    rig.finish(1);
    rig.finished.back()->holds_caller = true;
    CHECK(rig.step() == 226);
  }
  SECTION("closing") {
    rig.pacer.release_all(rig.done);
    CHECK(rig.done.size() == 300);
  }
  CHECK(rig.pacer.next_deadline() == SteadyTime::never());
}

/// A producer with 256 sends outstanding, and a consumer that takes 100 messages at a time.
struct PacedTraffic {
  explicit PacedTraffic(const Queue& to) : queue(to) {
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
    queue.receive_and_delete_async({.max_messages = 100, .wait = 1h},
                                   [this](const Result<std::vector<Delivery>>& deliveries) {
                                     received += deliveries ? deliveries->size() : 0;
                                     if (deliveries && is_running) receive();
                                   });
  }

  const Queue& queue;
  bool is_running = true;
  std::uint64_t started = 0;
  std::uint64_t acknowledged = 0;
  std::uint64_t received = 0;
  /// The numbers of the sends, in the order of their completions.
  std::vector<std::uint64_t> completed;
};

TEST_CASE("a consumer that is limited only by the node keeps up with a producer that has a larger window") {
  testkit::Simulation simulation;
  auto node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("q").value();
  PacedTraffic traffic(queue);
  for (int round = 0; round < 100'000 && traffic.received < 10'000; ++round) simulation.run_for(100us);
  CHECK(traffic.received >= 10'000);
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
