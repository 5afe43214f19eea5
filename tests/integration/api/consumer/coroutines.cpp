// Asio coroutines as a consumer's handlers.

#include <atomic>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>
#include <catch2/catch_test_macros.hpp>
#include <future>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <thread>

#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/latch.hpp"

namespace peerq::test {
namespace {

namespace asio = boost::asio;

asio::awaitable<void> suspend_for(Milliseconds time) {
  asio::steady_timer timer(co_await asio::this_coro::executor, time);
  co_await timer.async_wait(asio::use_awaitable);
}

TEST_CASE("S127 S128 a coroutine returns sends, and keeps its batch while it is suspended",
          "[api][consumer][asio]") {
  Opened opened;
  const Queue jobs = opened.create("jobs");
  const Queue rows = opened.create("rows", {.max_messages = 3, .overflow = Overflow::block});
  const Queue results = opened.create("results");
  for (const char* body : {"a", "b", "c", "d", "e"}) REQUIRE(jobs.send(body));
  Consumer first(jobs, [&](const Delivery& job) -> asio::awaitable<Outcome> {
    co_await suspend_for(1ms);
    co_return done_and(Transaction().send(rows, std::string(job.body())));
  });
  const auto join_rows = [&](std::span<const Delivery> batch) -> asio::awaitable<Outcome> {
    co_await suspend_for(1ms);
    std::string joined;
    for (const Delivery& row : batch) joined += row.body();
    co_return done_and(Transaction().send(results, joined));
  };
  const Consumer second = consume_batches(rows, {.batch_size = 2, .batch_wait = 1h}, join_rows);
  REQUIRE(first.drain({.timeout = wait_limit}));
  for (const char* joined : {"ab", "cd"})
    CHECK(results.receive({.wait = wait_limit}).value().at(0).body() == joined);
}

TEST_CASE("a coroutine handler is run and awaited", "[api][consumer][asio][ways]") {
  Opened opened;
  auto queue = opened.create("jobs", {.retry = {.base = 1h}});
  auto results = opened.create("results");
  for (const char* body : {"good", "retry", "throw", "reject"}) REQUIRE(queue.send(body));
  Consumer consumer(queue, {.concurrency = 2}, [&](const Delivery& delivery) -> asio::awaitable<Outcome> {
    const SendOptions options;
    const std::string body(delivery.body());
    (co_await async_send(results, body, options, asio::use_awaitable)).value();
    if (delivery.body() == "throw") throw std::runtime_error("boom");
    if (delivery.body() == "retry") co_return retry();
    if (delivery.body() == "reject") co_return reject();
    co_return done;
  });
  REQUIRE(eventually([&] { return consumer.statistics().handled == 4; }));
  CHECK(async_stop(consumer, wait_limit, asio::use_future).get());
  const auto statistics = queue.statistics().value();
  CHECK(statistics.deleted == 1);
  CHECK(statistics.delayed == 2);
  CHECK(statistics.parked == 1);
  CHECK(results.statistics().value().ready == 4);
}

TEST_CASE("typed coroutine handlers overlap on one bound thread, which runs until they are stopped",
          "[api][consumer][asio][ways]") {
  Opened opened;
  const TypedQueue<std::string, StringCodec> names(opened.create("names", {.retry = {.base = 1h}}));
  const std::string good(100, 'g');
  for (const auto& name : {good, good, std::string("bad")}) REQUIRE(names.send(name));
  asio::io_context io;
  std::set<std::thread::id> threads;
  int begun = 0;
  bool stopped = false;
  std::optional<Consumer> consumer;
  const auto handler = [&](const std::string& name) -> asio::awaitable<bool> {
    if (++begun == 3) {
      async_stop(*consumer, wait_limit,
                 asio::bind_executor(io, [&](const Result<void>& r) { stopped = bool(r); }));
    }
    do {
      co_await suspend_for(1ms);
    } while (begun < 3);
    threads.insert(std::this_thread::get_id());
    co_return name == good;
  };
  consumer.emplace(names.consume({.concurrency = 3}, asio::bind_executor(io, handler)));
  io.run();
  CHECK(stopped);
  CHECK(threads == std::set{std::this_thread::get_id()});
  CHECK(names.queue().statistics().value().deleted == 2);
  CHECK(names.queue().statistics().value().delayed == 1);
}

TEST_CASE("a coroutine handler runs on the consumer's executor", "[api][consumer][asio]") {
  Opened opened;
  auto queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  asio::thread_pool pool(1);
  std::atomic<bool> on_pool = false;
  const Consumer consumer(queue, {.executor = [&](Task task) { asio::post(pool, std::move(task)); }},
                          [&](const Delivery&) -> asio::awaitable<void> {
                            co_await suspend_for(1ms);
                            on_pool = pool.get_executor().running_in_this_thread();
                          });
  REQUIRE(eventually([&] { return queue.statistics().value().deleted == 1; }));
  CHECK(on_pool);
}

TEST_CASE("a coroutine handler on the consumer's executor can close the node", "[api][consumer][asio]") {
  Opened opened;
  auto queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  std::promise<errc> closed;
  asio::thread_pool pool(1);
  const Consumer consumer(queue, {.executor = [&](Task task) { asio::post(pool, std::move(task)); }},
                          [&](const Delivery&) -> asio::awaitable<void> {
                            closed.set_value(opened.node.close(wait_limit).error().code);
                            co_return;
                          });
  CHECK(closed.get_future().get() == errc::ok);
}

TEST_CASE("an asynchronous stop cancels a coroutine after the grace period and keeps its message",
          "[api][consumer][asio][ways]") {
  Opened opened;
  auto queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  std::atomic<bool> begun = false;
  Consumer consumer(queue, [&](const Delivery&) -> asio::awaitable<void> {
    begun = true;
    co_await suspend_for(1h);
  });
  REQUIRE(eventually([&] { return begun.load(); }));
  CHECK(async_stop(consumer, 10ms, asio::use_future).get());
  const auto again = queue.receive().value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().receive_count() == 1);
  CHECK(async_stop(consumer, 10ms, asio::use_future).get());
}

TEST_CASE("a stopped coroutine that returns false uses no attempt if it takes the token (S94)",
          "[api][consumer][asio]") {
  Opened opened;
  auto queue = opened.create("jobs", {.retry = {.base = 10ms}});
  REQUIRE(queue.send("job"));
  std::atomic<bool> begun = false;
  const auto work = [&](const Delivery&) -> asio::awaitable<bool> {
    begun = true;
    asio::steady_timer timer(co_await asio::this_coro::executor, 1h);
    const auto [error] = co_await timer.async_wait(asio::as_tuple(asio::use_awaitable));
    co_return !error;
  };
  std::optional<Consumer> consumer;
  std::uint32_t next_count = 1;
  SECTION("with the token") {
    consumer.emplace(queue, [&](const Delivery& job, const std::stop_token&) { return work(job); });
  }
  SECTION("without it") {
    consumer.emplace(queue, work);
    next_count = 2;
  }
  REQUIRE(eventually([&] { return begun.load(); }));
  consumer->stop(0ms);
  CHECK(await_delivery(queue).receive_count() == next_count);
}

TEST_CASE("a consumer is destroyed while its coroutine cannot resume", "[api][consumer][asio][ways]") {
  Opened opened;
  auto queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  asio::io_context io;
  std::optional<Consumer> consumer;
  std::function<void()> meanwhile = [&] { io.stop(); };
  const auto handler = [&](const Delivery&) -> asio::awaitable<void> {
    asio::post(io, meanwhile);
    co_await suspend_for(1h);
  };
  consumer.emplace(queue, asio::bind_executor(io, handler));
  SECTION("on the executor's thread") {
    meanwhile = [&] { consumer.reset(); };
    io.run();
  }
  SECTION("after the executor was stopped") {
    std::thread([&] { io.run(); }).join();
    consumer->stop();
    consumer.reset();
  }
  const auto again = queue.receive({.wait = wait_limit}).value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().receive_count() == 1);
}

TEST_CASE("a consumer of coroutines with invalid options says so and can be stopped",
          "[api][consumer][asio]") {
  Opened opened;
  Consumer consumer(opened.create("jobs"), {.concurrency = 0},
                    [](const Delivery&) { return suspend_for(1ms); });
  CHECK(consumer.status().error() == errc::invalid_argument);
  CHECK(async_stop(consumer, wait_limit, asio::use_future).get());
}

TEST_CASE("a consumer that stops while the start of a coroutine is queued frees its node", "[api][asio]") {
  auto observer = std::make_shared<RecordedLog>();
  const std::weak_ptr<Observer> held_by_node = observer;
  {
    Node node = Node::open_in_memory({.observer = std::move(observer)}).value();
    const Queue queue = node.declare_queue("jobs").value();
    std::promise<asio::any_io_executor> loop;
    Latch is_blocked(1);
    Latch may_go_on(1);
    Consumer consumer(queue, [&](const Delivery&) -> asio::awaitable<void> {
      loop.set_value(co_await asio::this_coro::executor);
    });
    queue.send("runs").value();
    REQUIRE(queue.wait_until_empty());
    asio::post(std::exchange(loop, {}).get_future().get(), [&] {
      is_blocked.count_down();
      may_go_on.wait();
    });
    is_blocked.wait();
    queue.send("is queued").value();
    CHECK(eventually([&] { return queue.statistics().value().in_flight == 1; }));
    std::this_thread::sleep_for(100ms);  // Nothing shows when the start has been queued.
    consumer.stop_async(1min, [](const Result<void>&) {});
    may_go_on.count_down();
  }
  CHECK(eventually([&] { return held_by_node.expired(); }, 5s));
}

}  // namespace
}  // namespace peerq::test
