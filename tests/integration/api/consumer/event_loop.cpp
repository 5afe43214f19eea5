// Consumers in a program with a single-threaded event loop. The test's own thread ends every wait of the
// loop, so a deadlock fails within seconds.

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <future>
#include <optional>
#include <thread>

#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/asio.hpp"
#include "peerq/bridge.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

template <class T>
bool ends_within(const std::future<T>& future, Milliseconds limit) {
  return future.wait_for(limit) == std::future_status::ready;
}

struct LoopProgram {
  /// Runs `call` on the loop.
  template <class Call>
  auto on_loop(Call call) {
    return boost::asio::post(loop, boost::asio::use_future(std::move(call)));
  }
  std::function<void(Task)> executor() {
    return [this](Task task) { boost::asio::post(loop, std::move(task)); };
  }
  ConsumerOptions declared(ExecutorKind kind = ExecutorKind::event_loop) {
    return {.executor = executor(), .executor_kind = kind};
  }
  /// Returns when a handler has returned the future of `result`.
  void start_job(const ConsumerOptions& options) {
    jobs.send("job").value();
    consumer.emplace(jobs, options, [this](const Delivery&) {
      has_begun = true;
      return result.get_future();
    });
    wait_until("the job has begun", [this] { return has_begun.load(); });
  }
  bool logs(std::string_view text) const {
    return eventually([&] { return log->warnings().contains(text); });
  }
  bool deletes(std::uint64_t count) const {
    return eventually([&] { return jobs.statistics().value().deleted == count; });
  }

  std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();
  Node node = Node::open_in_memory({.observer = log}).value();
  Queue jobs = node.declare_queue("jobs", {.retry = {.base = 1h}}).value();
  boost::asio::thread_pool loop{1};
  std::atomic<bool> has_begun = false;
  std::optional<Consumer> consumer;
  std::promise<void> result;
};

TEST_CASE_METHOD(LoopProgram, "event loop: futures overlap, and the loop runs while they are pending") {
  const TypedQueue<std::string, StringCodec> names(jobs);
  const std::string good(100, 'g');
  for (const auto& name : {good, good, std::string("bad")}) REQUIRE(names.send(name));
  const std::shared_future<void> gate = result.get_future().share();
  std::atomic<int> begun = 0;
  const auto start = [&](const std::string& name) {
    ++begun;
    return std::async(std::launch::async, [&name, &good, gate] {
      gate.wait();
      return name == good;  // the argument is still valid
    });
  };
  ConsumerOptions options = declared();
  options.concurrency = 3;
  const auto coroutine = [&](const std::string& name) -> boost::asio::awaitable<std::future<bool>> {
    co_return start(name);
  };
  std::optional<Consumer> worker;
  SECTION("a future") { worker.emplace(names.consume(options, start)); }
  SECTION("in an optional") {
    worker.emplace(
        names.consume(options, [&](const std::string& name) { return std::optional(start(name)); }));
  }
  SECTION("from a coroutine") { worker.emplace(names.consume(options, coroutine)); }
  CHECK(eventually([&] { return begun == 3; }, 3s));
  CHECK(ends_within(on_loop([] {}), 3s));
  CHECK(jobs.statistics().value().in_flight == 3);
  result.set_value();
  CHECK(eventually([&] { return jobs.statistics().value().delayed == 1; }));
  CHECK(deletes(2));
}

TEST_CASE_METHOD(LoopProgram, "event loop: a deferred future runs on the loop, and a broken one fails") {
  for (const char* body : {"deferred", "broken"}) REQUIRE(jobs.send(body));
  std::optional<std::promise<bool>> dropped(std::in_place);
  auto broken = dropped->get_future();
  consumer.emplace(jobs, declared(), [&](const Delivery& job) {
    const auto is_on_loop = [this] { return loop.get_executor().running_in_this_thread(); };
    if (job.body() == "deferred") return std::async(std::launch::deferred, is_on_loop);
    has_begun = true;
    return std::move(broken);
  });
  CHECK(eventually([&] { return has_begun.load(); }));
  CHECK(ends_within(on_loop([] {}), 3s));
  dropped.reset();
  CHECK(logs("promise"));
  CHECK(deletes(1));
}

TEST_CASE_METHOD(LoopProgram, "event loop: stop on the loop returns, and the job ends afterwards") {
  start_job(declared());
  CHECK(ends_within(on_loop([this] { consumer->stop(); }), 3s));
  CHECK(jobs.statistics().value().in_flight == 1);
  result.set_value();
  CHECK(deletes(1));
}

TEST_CASE_METHOD(LoopProgram, "event loop: stop_within on the loop names the job that it cannot wait for") {
  start_job(declared());
  auto stopped = on_loop([this] { return consumer->stop_within(50ms); });
  CHECK(ends_within(stopped, 3s));
  result.set_value();
  CHECK(stopped.get().error().detail.ends_with("is still running"));
}

TEST_CASE_METHOD(LoopProgram, "event loop: the destructor and close give up on a pending future") {
  const bool closes = GENERATE(false, true);
  const Queue queue = jobs;
  start_job(declared());
  auto ended = on_loop([&] {
    if (closes) return node.close(1h);
    consumer.reset();
    return Result<void>();
  });
  CHECK(ends_within(ended, 4s));
  CHECK(logs("call stop_async"));
  if (!closes) {
    CHECK(queue.statistics().value().ready == 1);
    CHECK(on_loop([this] { return node.close(); }).get());
  }
  result.set_value();
  CHECK(ended.get());
}

TEST_CASE_METHOD(LoopProgram, "event loop: a job that ends before or by the stop is deleted") {
  start_job(declared());
  const bool destroys = GENERATE(false, true);
  auto ended = on_loop([&] {
    if (!destroys) return consumer->stop_within(1min);
    result.set_value();
    consumer.reset();
    return Result<void>();
  });
  if (!destroys) {
    CHECK_FALSE(ends_within(ended, 500ms));
    result.set_value();
  }
  CHECK(ended.get());
  CHECK(jobs.statistics().value().deleted == 1);
  CHECK(log->warnings().empty());
}

TEST_CASE_METHOD(LoopProgram, "event loop: a handler that returns a future needs the kind of its executor") {
  REQUIRE(jobs.send("job"));
  const TypedQueue<std::string, StringCodec> names(jobs);
  const ConsumerOptions options{.executor = executor()};
  const auto start = [](const auto&) { return std::async(std::launch::deferred, [] {}); };
  const auto coroutine = [&](const Delivery& job) -> boost::asio::awaitable<std::future<void>> {
    co_return start(job);
  };
  SECTION("a future") {
    consumer.emplace(jobs, options, [&](const Delivery& job) { return start(job); });
  }
  SECTION("of a typed queue") {
    consumer.emplace(names.consume(options, [&](const std::string& name) { return start(name); }));
  }
  SECTION("in an optional") {
    consumer.emplace(jobs, options, [&](const Delivery& job) { return std::optional(start(job)); });
  }
  SECTION("from a coroutine") { consumer.emplace(jobs, options, coroutine); }
  const Error error = consumer->status().error();
  consumer.reset();
  CHECK(error.code == errc::invalid_argument);
  for (const char* word : {"`executor_kind`", "::pool", "::event_loop"}) CHECK(error.detail.contains(word));
  CHECK(jobs.statistics().value().ready == 1);
}

TEST_CASE_METHOD(LoopProgram, "event loop: the kind of an executor needs an executor") {
  ConsumerOptions options = declared(GENERATE(ExecutorKind::pool, ExecutorKind::event_loop));
  options.executor = nullptr;
  consumer.emplace(jobs, options, [](const Delivery&) {});
  CHECK(consumer->status().error().detail == "`executor_kind` is set, but `executor` is not");
}

TEST_CASE_METHOD(LoopProgram, "event loop: a stop that waits for a future of an unknown thread says so") {
  start_job({});
  const auto stopped = on_loop([this] { consumer->stop(); });
  CHECK(logs("call stop_async"));
  result.set_value();
  stopped.wait();
  CHECK(jobs.statistics().value().deleted == 1);
}

TEST_CASE_METHOD(LoopProgram, "event loop: the loop cannot wait until its own queue is empty") {
  REQUIRE(jobs.send("job"));
  ConsumerOptions options = declared();
  if (GENERATE(false, true)) options.executor_kind.reset();
  consumer.emplace(jobs, options, [](const Delivery&) {});
  REQUIRE(deletes(1));
  const bool drains = GENERATE(false, true);
  const auto wait = [&] {
    jobs.send("another").value();
    return drains ? consumer->drain({.timeout = 2s}) : jobs.wait_until_empty({.timeout = 2s});
  };
  CHECK(on_loop(wait).get().error().code == errc::invalid_argument);
  CHECK(consumer->drain({.timeout = 10s}));
}

TEST_CASE_METHOD(LoopProgram, "event loop: a pool waits for its job, although one thread has run all tasks") {
  start_job(declared(ExecutorKind::pool));
  std::future<bool> ended;
  const auto call_on_pool = [&](auto call) {
    ended = on_loop([this, call] { return call() && jobs.statistics().value().deleted == 1; });
  };
  SECTION("drain") {
    call_on_pool([this] { return consumer->drain().has_value(); });
  }
  SECTION("stop") {
    call_on_pool([this] {
      consumer->stop();
      return true;
    });
  }
  SECTION("the destructor") {
    call_on_pool([this] {
      consumer.reset();
      return true;
    });
    CHECK(logs("call stop_async"));
  }
  CHECK_FALSE(ends_within(ended, 700ms));
  result.set_value();
  CHECK(ended.get());
  consumer.reset();
}

TEST_CASE_METHOD(LoopProgram, "event loop: a pool waits for a coroutine, except in that coroutine") {
  REQUIRE(jobs.send("job"));
  boost::asio::thread_pool other{1};
  ConsumerOptions options = declared(ExecutorKind::pool);
  options.executor = [&](Task task) { boost::asio::post(has_begun ? other : loop, std::move(task)); };
  const bool stops_itself = GENERATE(false, true);
  std::promise<void> created;
  consumer.emplace(jobs, options, [&](const Delivery&) -> boost::asio::awaitable<Outcome> {
    co_await boost::asio::this_coro::reset_cancellation_state(boost::asio::disable_cancellation());
    created.get_future().wait();
    has_begun = true;
    co_await boost::asio::post(boost::asio::use_awaitable);
    if (stops_itself) consumer->stop();
    result.get_future().wait();
    co_return done;
  });
  created.set_value();
  wait_until("the job has begun", [this] { return has_begun.load(); });
  std::future<void> destroyed;
  if (!stops_itself) {
    destroyed = on_loop([this] { consumer.reset(); });
    CHECK_FALSE(ends_within(destroyed, 300ms));
  }
  result.set_value();
  CHECK(deletes(1));
  if (destroyed.valid()) destroyed.get();
  consumer.reset();
}

TEST_CASE_METHOD(LoopProgram, "event loop: a loop that has never run a handler is reported") {
  const auto blocked = on_loop([this] { result.get_future().wait(); });
  REQUIRE(jobs.send("job"));
  consumer.emplace(jobs, ConsumerOptions{.executor = executor()}, [](const Delivery&) {});
  CHECK(logs("executor has run no task"));
  result.set_value();
  CHECK(deletes(1));
}

TEST_CASE_METHOD(LoopProgram, "event loop: stop on the loop outlasts an executor that waits for the loop") {
  REQUIRE(jobs.send("job"));
  std::atomic<int> calls = 0;
  const auto post_and_wait = [&](Task task) {
    ++calls;
    const auto posted = on_loop([shared = std::make_shared<Task>(std::move(task))] { (*shared)(); });
    posted.wait_for(12s);
  };
  consumer.emplace(jobs, ConsumerOptions{.executor = post_and_wait}, [](const Delivery&) {});
  REQUIRE(deletes(1));
  const auto stopped = on_loop([&] {
    jobs.send("another").value();
    wait_until("the executor is called", [&] { return calls == 2; });
    consumer->stop();
  });
  CHECK(ends_within(stopped, 9s));
  consumer->stop();
  CHECK(jobs.statistics().value().ready == 1);
}

TEST_CASE_METHOD(LoopProgram, "event loop: a bridge's destructor says that it waits for the function") {
  REQUIRE(jobs.send("job"));
  const auto send = [this](std::span<const BridgeMessage>) {
    has_begun = true;
    result.get_future().wait();
    return std::vector<BridgeVerdict>();
  };
  std::optional<Bridge> bridge(std::in_place, jobs, BridgeOptions{.send = send});
  REQUIRE(eventually([&] { return has_begun.load(); }));
  const auto destroyed = on_loop([&] { bridge.reset(); });
  CHECK(logs("until its function returns"));
  result.set_value();
  destroyed.wait();
}

TEST_CASE("event loop: a blocking call ends on the loop that runs its node") {
  const TemporaryDirectory directory;
  boost::asio::io_context io;
  boost::asio::thread_pool blocking(3);
  auto work = boost::asio::make_work_guard(io);
  std::jthread loop([&io] { io.run(); });
  const auto executor = make_asio_executor(io.get_executor(), blocking.get_executor());
  Node node = Node::open({.data_dir = directory.inside("data"), .executor = executor}).value();
  const Queue queue = node.create_queue("jobs").value();
  const bool has_run_timer = GENERATE(false, true);
  if (has_run_timer) REQUIRE(queue.receive({.wait = 10ms}));
  const auto calls = [&] {
    queue.send("later", {.delay = 50ms}).value();
    queue.receive({.wait = 10s}).value().at(0).erase().value();
    const Queue spread = node.create_queue("spread", {.placement = QueuePlacement::spread}).value();
    spread.send("later", {.delay = 50ms}).value();
    return std::string(spread.receive({.wait = 10s}).value().at(0).body());
  };
  auto body = boost::asio::post(io, boost::asio::use_future(calls));
  CHECK(ends_within(body, 10s));
  std::jthread rescue([&io] { io.run(); });
  CHECK_NOTHROW(body.get());
  CHECK(node.close());
  io.stop();
}

}  // namespace
}  // namespace peerq::test
