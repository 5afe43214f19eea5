// Stopping a consumer from user code; and user code that blocks or throws.

#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <future>
#include <optional>
#include <thread>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/latch.hpp"

namespace peerq::test {
namespace {

/// A handler that works until its token is stopped.
struct UntilStopped {
  std::atomic<int> begun = 0;
  std::atomic<int> ended = 0;

  Outcome operator()(const Delivery&, const std::stop_token& stop) {
    ++begun;
    await_stop(stop);
    ++ended;
    return retry_in(1h);
  }
};

TEST_CASE("leases are extended and tokens stopped while a callback blocks (S65)", "[api][consumer][ways]") {
  Opened opened;
  const QueueOptions options{.visibility_timeout = stall_proof_lease,
                             .max_lease_time = stall_proof_lease + 1s};
  auto queue = opened.create("jobs", options);
  std::atomic<bool> begun = false;
  std::atomic<bool> extended = false;
  std::atomic<bool> told = false;
  Consumer consumer(queue, [&](const Delivery& delivery, const std::stop_token& stop) {
    if (begun.exchange(true)) return done;
    const auto first_end = std::chrono::steady_clock::now() + delivery.lease_left();
    extended = eventually([&] {
      const auto now = std::chrono::steady_clock::now();
      const Milliseconds left = delivery.lease_left();
      return left > 0ms && now + left > first_end + 100ms;
    });
    told = await_stop(stop);
    return done;
  });
  REQUIRE(queue.send("slow"));
  REQUIRE(eventually([&] { return begun.load(); }));
  const auto blocked = block_callbacks(queue);
  CHECK(eventually([&] { return told.load(); }));
  CHECK(extended);
  CHECK(eventually([&] { return queue.statistics().value().deleted == 1; }));
}

TEST_CASE("a stop callback that blocks does not delay another handler's token", "[api][consumer]") {
  Opened opened;
  auto queue = opened.create("jobs", {.visibility_timeout = 500ms});
  for (const char* body : {"1", "2"}) REQUIRE(queue.send(body));
  std::atomic<int> told = 0;
  std::atomic<int> met = 0;
  const Consumer consumer(queue, {.concurrency = 2, .extend = false},
                          [&](const Delivery&, const std::stop_token& stop) {
                            std::promise<void> returned;
                            const std::stop_callback on_stop(stop, [&] {
                              ++told;
                              met += eventually([&] { return told >= 2; }) ? 1 : 0;
                              returned.set_value();
                            });
                            returned.get_future().wait();
                            return done;
                          });
  CHECK(eventually([&] { return met >= 2; }));
}

TEST_CASE("a consumer stops while a callback blocks", "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs");
  const auto blocked = block_callbacks(queue);
  Consumer consumer(queue, [](const Delivery&) {});
  REQUIRE(queue.send("job"));
  CHECK(eventually([&] { return queue.statistics().value().deleted == 1; }));
  consumer.stop();
}

TEST_CASE("a callback may stop or destroy a consumer", "[api][consumer][ways]") {
  const RunOn where = GENERATE(RunOn::callback_lane, RunOn::any_thread);
  const bool destroys = GENERATE(false, true);
  Opened opened;
  auto queue = opened.create("jobs");
  auto other = opened.create("other");
  for (const char* body : {"1", "2", "3"}) REQUIRE(queue.send(body));
  UntilStopped handler;
  std::optional<Consumer> consumer(std::in_place, queue, ConsumerOptions{.prefetch = 4}, std::ref(handler));
  REQUIRE(eventually([&] { return handler.begun == 1; }));
  std::promise<int> ended;
  const auto stop = [&](const auto&) {
    if (destroys) {
      consumer.reset();
    } else {
      consumer->stop(10ms);
    }
    ended.set_value(handler.ended);
  };
  other.receive_async({.wait = 5ms}, stop, where);
  const int ended_on_return = ended.get_future().get();
  if (destroys) CHECK(ended_on_return == 1);
  CHECK(eventually([&] { return queue.statistics().value().in_flight == 0; }));
  CHECK(queue.statistics().value().ready == 2);
}

TEST_CASE("on_error may stop or destroy its consumer", "[api][consumer][ways]") {
  const bool destroys = GENERATE(false, true);
  Opened opened;
  auto queue = opened.create("jobs");
  std::promise<void> returned;
  std::optional<Consumer> consumer;
  Latch constructed(1);
  const auto stop = [&](const Error&) {
    constructed.wait();
    if (destroys) {
      consumer.reset();
    } else {
      consumer->stop();
    }
    returned.set_value();
  };
  consumer.emplace(queue, ConsumerOptions{.concurrency = 2, .on_error = stop},
                   [](const Delivery&) { return retry_in(Milliseconds::max()); });
  constructed.count_down();
  REQUIRE(queue.send("its delay is refused"));
  returned.get_future().wait();
}

TEST_CASE("a handler may stop or destroy its consumer", "[api][consumer][ways]") {
  const bool destroys = GENERATE(false, true);
  Opened opened;
  auto queue = opened.create("jobs");
  std::atomic<std::uint64_t> in_flight = 0;
  std::optional<Consumer> consumer;
  Latch constructed(1);
  for (const char* body : {"1", "2", "3"}) REQUIRE(queue.send(body));
  consumer.emplace(queue, ConsumerOptions{.prefetch = 4}, [&](const Delivery&) {
    constructed.wait();
    if (destroys) {
      consumer.reset();
    } else {
      consumer->stop();
    }
    in_flight = queue.statistics().value().in_flight;
  });
  constructed.count_down();
  REQUIRE(eventually([&] { return in_flight > 0 && queue.statistics().value().deleted == 1; }));
  CHECK(in_flight == 1);
  CHECK(queue.statistics().value().ready == 2);
}

TEST_CASE("handlers of two consumers may stop each other's", "[api][consumer]") {
  Opened opened;
  auto queue = opened.create("jobs");
  Latch ready(3);
  std::array<std::optional<Consumer>, 2> consumers;
  for (std::size_t i = 0; i < 2; ++i) {
    consumers.at(i).emplace(queue, [&, i](const Delivery&) {
      ready.arrive_and_wait();
      consumers.at(1 - i)->stop();
    });
    REQUIRE(queue.send("job"));
  }
  ready.count_down();
  CHECK(eventually([&] { return queue.statistics().value().deleted == 2; }));
}

TEST_CASE("api node: a handler may close its node", "[api][consumer]") {
  Opened opened;
  auto queue = opened.create("jobs");
  std::promise<bool> closed;
  const Consumer consumer(queue, [&](const Delivery&) { closed.set_value(bool(opened.node.close(1h))); });
  (void)queue.send("job");
  CHECK(closed.get_future().get());
}

TEST_CASE("stopping does not wait for tasks that the executor has not run", "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  std::promise<Task> queued;
  bool handled = false;
  Task task;
  {
    const Consumer consumer(queue, {.executor = [&](Task one) { queued.set_value(std::move(one)); }},
                            [&](const Delivery&) { handled = true; });
    task = queued.get_future().get();
  }
  task();
  CHECK_FALSE(handled);
  CHECK(queue.statistics().value().ready == 1);
}

TEST_CASE("stop returns after messages that were just arriving are released", "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs", {.durability = Durability::memory});
  REQUIRE(queue.send_each(std::vector<Message>(100, Message{"job", {}})));
  for (int round = 0; round < 40; ++round) {
    Consumer consumer(queue, {.prefetch = 99}, [](const Delivery&) { return release; });
    std::this_thread::sleep_for(std::chrono::microseconds(round * 25));
    consumer.stop();
    REQUIRE(queue.statistics().value().in_flight == 0);
  }
}

TEST_CASE("a consumer survives an exception from on_error, and ends on one from its executor",
          "[api][consumer]") {
  Opened opened;
  auto queue = opened.create("jobs");
  for (const char* body : {"bad", "good"}) REQUIRE(queue.send(body));
  std::atomic<int> errors = 0;
  const auto throws = [&](const auto&) {
    ++errors;
    throw std::runtime_error("boom");
  };
  Consumer consumer(queue, {.on_error = throws}, [](const Delivery& d) {
    return d.body() == "bad" ? retry_in(Milliseconds::max()) : done;
  });
  CHECK(eventually([&] { return errors == 1 && queue.statistics().value().deleted == 1; }));
  CHECK(consumer.status());
  consumer.stop();

  REQUIRE(queue.send("refused"));
  Consumer refused(queue, {.executor = throws}, [](const Delivery&) {});
  REQUIRE(eventually([&] { return !refused.status(); }));
  refused.stop();
  CHECK(refused.status().error().detail == "the consumer's executor refused a task: boom");
  CHECK(queue.statistics().value().ready == 1);
}

}  // namespace
}  // namespace peerq::test
