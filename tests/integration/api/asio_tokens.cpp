// The forms of the Asio calls: default options, default tokens, typed values and time limits.
// tests/release/platforms/other_boost.sh builds this file alone, against an installed peerq and the newest
// Boost.

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/io_context_strand.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/version.hpp>
#include <catch2/catch_test_macros.hpp>
#include <future>

#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::asio_tokens {

using namespace std::chrono_literals;
namespace asio = boost::asio;
using asio::use_awaitable;

struct Scene {
  TemporaryDirectory directory;
  Node node = Node::open({.data_dir = directory.inside("data")}).value();
  Topic topic = node.declare_topic("events").value();
  Queue queue = topic.subscribe("jobs").value();
  Queue full = node.create_queue("full", {.max_messages = 0, .overflow = Overflow::block}).value();
};

struct DecimalCodec {
  static std::string encode(int value) { return std::to_string(value); }
  static std::optional<int> decode(std::string_view body) { return std::stoi(std::string(body)); }
};

namespace {

void rethrow(const std::exception_ptr& failure) {
  if (failure) std::rethrow_exception(failure);
}

template <class Coroutine>
void run(Coroutine coroutine) {
  asio::io_context io;
  asio::co_spawn(io, coroutine(), rethrow);
  io.run();
}

/// A stalled machine may confirm a cancellation too late.
void check_cancelled(const Result<Sent>& sent) {
  CAPTURE(sent.error().text());
  CHECK((sent.error() == errc::cancelled || sent.error() == errc::outcome_unknown));
}

TEST_CASE("an Asio operation needs neither options nor a token", "[api][asio]") {
  Scene scene;
  const Queue& queue = scene.queue;
  const std::vector<Message> batch(1);
  const std::vector<WeightedQueue> queues{{queue}};
  const Transaction transaction = Transaction().send(queue, "");
  const RequestOptions patient{.timeout = 1h};
  run([&]() -> asio::awaitable<void> {
    const Sent request = (co_await async_send_request(queue, "question", patient)).value();
    auto got = (co_await async_receive(queue)).value();
    (co_await async_done(queue, got.at(0), "answer")).value();
    const auto outcome = co_await async_outcome(queue, request.id);
    CHECK(outcome.value().result == "answer");

    SendOptions urgent{.priority = 9};
    (co_await async_send(queue, "plain")).value();
    (co_await async_send(queue, "urgent", urgent)).value();
    (co_await async_send_each(queue, batch)).value();
    (co_await async_publish(scene.topic, "")).value();
    (co_await async_publish_each(scene.topic, batch)).value();
    (co_await async_transact(scene.node, transaction, {})).value();
    got = (co_await async_receive_and_delete(queue)).value();
    CHECK(got.at(0).body() == "urgent");
    got = (co_await async_receive_from(scene.node, queues)).value();
    (co_await async_nack(queue, got.at(0))).value();
    got = (co_await async_receive(queue)).value();
    (co_await async_reject(queue, got.at(0))).value();
    const auto statistics = co_await async_statistics(queue);
    CHECK(statistics.value().sent == 7);
  });
}

TEST_CASE("options may be temporaries in a co_await", "[api][asio]") {
  Scene scene;
  run([&]() -> asio::awaitable<void> {
    const std::string id(100, 'x');
    (co_await async_send(scene.queue, "hello", {.correlation_id = id}, use_awaitable)).value();
    (co_await async_publish(scene.topic, "hello", {}, use_awaitable)).value();
    const auto got = co_await async_receive(scene.queue, {.wait = 1s});
    CHECK(got.value().at(0).correlation_id() == id);
    (co_await async_nack(scene.queue, got.value().at(0), {}, use_awaitable)).value();
  });
  CHECK(scene.queue.statistics().value().sent == 2);
}

TEST_CASE("a deferred send starts each time that it gets a token", "[api][asio]") {
  asio::io_context io;
  const asio::io_context::strand strand(io);
  const Scene scene;
  const auto send = async_send(scene.queue, "again");
  CHECK(scene.queue.statistics().value().sent == 0);
  REQUIRE(send(asio::use_future).get());
  send(asio::bind_executor(strand, [&](const Result<Sent>&) { CHECK(strand.running_in_this_thread()); }));
  io.run();
  CHECK(scene.queue.peek(2).value().at(1).body == "again");
}

TEST_CASE("typed queues and topics send asynchronously", "[api][asio]") {
  std::promise<Error> sent;
  std::promise<Error> published;
  const Scene scene;
  const TypedQueue<int, DecimalCodec> queue(scene.queue);
  const TypedTopic<int, DecimalCodec> topic(scene.topic);
  queue.send_async(1, [&](const Result<Sent>& result) { sent.set_value(result.error()); });
  REQUIRE(sent.get_future().get() == errc::ok);
  topic.publish_async(2, [&](const Result<Published>& result) { published.set_value(result.error()); });
  REQUIRE(published.get_future().get() == errc::ok);
  REQUIRE(async_send(queue, 3, asio::use_future).get());
  REQUIRE(async_publish(topic, 4, asio::use_future).get());
  REQUIRE(async_send(queue, 0, {.priority = 9}, asio::use_future).get());
  for (int value = 0; value <= 4; ++value) CHECK(queue.receive().value().at(0).value == value);
}

TEST_CASE("a timer that wins against a send ends it (S115)", "[api][asio]") {
  using namespace asio::experimental::awaitable_operators;
  const Scene scene;
  const auto send = [&]() -> asio::awaitable<void> {
    check_cancelled(co_await async_send(scene.full, "late", use_awaitable));
  };
  run([&]() -> asio::awaitable<void> {
    asio::steady_timer timer(co_await asio::this_coro::executor, 20ms);
    const auto winner = co_await (send() || timer.async_wait(use_awaitable));
    CHECK(winner.index() == 1);
  });
}

#if BOOST_VERSION >= 108600

TEST_CASE("cancel_after and cancel_at end a send in a coroutine (S115)", "[api][asio]") {
  const Scene scene;
  const Queue& full = scene.full;
  run([&]() -> asio::awaitable<void> {
    asio::steady_timer timer(co_await asio::this_coro::executor);
    const auto soon = std::chrono::steady_clock::now() + 10ms;
    check_cancelled(co_await async_send(full, "", asio::cancel_at(soon)));
    check_cancelled(co_await async_send(full, "", asio::cancel_at(soon, use_awaitable)));
    check_cancelled(co_await async_send(full, "", asio::cancel_after(10ms)));
    check_cancelled(co_await async_send(full, "", {}, asio::cancel_after(10ms, use_awaitable)));
    check_cancelled(co_await async_send(full, "", asio::cancel_after(timer, 10ms)));
    check_cancelled(co_await async_send(full, "")(asio::cancel_after(10ms)));
    check_cancelled(std::get<0>(co_await async_send(full, "", asio::cancel_after(10ms, asio::as_tuple))));
    check_cancelled(std::get<0>(co_await async_send(full, "", asio::as_tuple(asio::cancel_after(10ms)))));

    (co_await async_send(scene.queue, "in time", asio::cancel_after(1h))).value();
    const auto got = co_await async_receive(scene.queue, asio::cancel_after(1h));
    (co_await async_erase(scene.queue, got.value().at(0), asio::cancel_after(0ms))).value();
  });
}

TEST_CASE("cancel_after ends a send whose handler has no executor (S115)", "[api][asio]") {
  const Scene scene;
  for (int i = 0; i < 100; ++i) {
    const std::chrono::microseconds limit(i);
    check_cancelled(async_send(scene.full, "", asio::cancel_after(limit, asio::use_future)).get());
    std::promise<Result<Sent>> promise;
    auto sent = promise.get_future();
    auto keep = [promise = std::move(promise)](const Result<Sent>& r) mutable { promise.set_value(r); };
    async_send(scene.full, "", asio::cancel_after(limit, std::move(keep)));
    check_cancelled(sent.get());
    CHECK(async_send(scene.queue, "")(asio::cancel_after(1h, asio::use_future)).get());
  }
}

TEST_CASE("the timer of cancel_after does not outlive the handler's io_context", "[api][asio]") {
  Scene scene;
  const auto alive = std::make_shared<int>();
  {
    asio::io_context io;
    async_send(scene.full, "",
               asio::cancel_after(1h, asio::bind_executor(io, [alive](const Result<Sent>&) {})));
    REQUIRE(scene.node.close());
  }
  CHECK(alive.use_count() == 1);
}

#endif

}  // namespace
}  // namespace peerq::test::asio_tokens
