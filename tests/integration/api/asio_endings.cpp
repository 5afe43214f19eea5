// A program can end its Asio context, its node or client, a consumer and a bridge in any order (S115).

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/io_context_strand.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <memory>
#include <optional>
#include <thread>

#include "integration/support/awaited.hpp"
#include "integration/support/opened.hpp"
#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test::asio_endings {
namespace {

using Catch::Matchers::ContainsSubstring;
namespace asio = boost::asio;

/// Each handler holds a copy, so the use count tells how many of them exist.
using Witness = std::shared_ptr<int>;

asio::awaitable<void> sleep_long() {
  asio::steady_timer timer(co_await asio::this_coro::executor, 1h);
  co_await timer.async_wait(asio::use_awaitable);
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the frame must own them
asio::awaitable<void> await_message(Queue queue, [[maybe_unused]] Witness witness) {
  const ReceiveOptions options{.wait = 1h};
  const auto received = co_await async_receive(queue, options, asio::use_awaitable);
}

// NOLINTNEXTLINE(performance-unnecessary-value-param)
asio::awaitable<void> race_with_timer(Queue queue, Witness witness) {
  using namespace asio::experimental::awaitable_operators;
  co_await (await_message(queue, witness) || sleep_long());
}

/// Checks that the queue's only message is available, and has used no attempt.
void check_returned(const Queue& queue) {
  const auto again = queue.receive({.wait = wait_limit}).value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().receive_count() == 1);
}

enum class Part : std::uint8_t { context, service, consumer, bridge };

/// A program in which every part is busy, and every kind of operation is pending.
class Program {
 public:
  Program() {
    REQUIRE(idle_.send("held"));
    held_ = idle_.receive({.wait = wait_limit}).value();
    start_waiting_operations();
    REQUIRE(jobs_.send("job"));
    REQUIRE(outbox_.send("outgoing"));
    const auto handler = [this, witness = witness_](const Delivery&) -> asio::awaitable<void> {
      is_handling_ = true;
      co_await await_message(idle_, witness);
    };
    consumer_.emplace(jobs_, asio::bind_executor(asio::make_strand(*io_), handler));
    bridge_.emplace(outbox_,
                    BridgeOptions{.send = [](BridgeFunction::Batch) { return BridgeFunction::Verdicts(); }});
    loop_ = std::thread([this] { io_->run(); });
    CHECK(eventually([this] { return is_handling_.load(); }));
  }
  ~Program() { stop_context(); }

  void stop(Part part) {
    switch (part) {
      case Part::context: return stop_context();
      case Part::service: return close_service();
      case Part::consumer: async_stop(*consumer_, 1h, token()); return consumer_->stop(0ms);
      case Part::bridge: CHECK(bridge_->stop(wait_limit));
    }
  }

  void destroy(Part part) {
    switch (part) {
      case Part::context: return destroy_context();
      case Part::service: return destroy_service();
      case Part::consumer: return consumer_.reset();
      case Part::bridge: return bridge_.reset();
    }
  }

 private:
  struct Handler {
    void operator()(const auto& /*result*/) const {}
    Witness witness;
  };
  using Token = asio::executor_binder<Handler, asio::io_context::executor_type>;

  Token token() { return asio::bind_executor(*io_, Handler{witness_}); }

  void start_waiting_operations() {
    const ReceiveOptions waiting{.wait = 1h};
    const std::vector<Message> batch(1);
    asio::co_spawn(*io_, await_message(idle_, witness_), asio::detached);
    asio::co_spawn(asio::make_strand(*io_), race_with_timer(idle_, witness_), asio::detached);
    async_receive(empty_, waiting, token());
    async_receive(empty_, waiting, asio::bind_executor(asio::io_context::strand(*io_), Handler{witness_}));
    async_receive_and_delete(empty_, waiting, token());
    async_receive_from(opened_.node, {{empty_}}, waiting, token());
    async_send(full_, "", token());
    async_send_each(full_, batch, token());
    async_send_request(full_, "", {.timeout = 30s}, token());
    async_transact(opened_.node, Transaction().send(full_, ""), {.wait_for_room = true}, token());
    async_request(questions_, "", {.timeout = 1h}, token());
    async_outcome(questions_, questions_.send_request("", {.timeout = 1h}).value().id, token());
  }

  /// These never wait, so they are started just before the context ends.
  void start_brief_operations() {
    const Delivery& held = held_.at(0);
    async_publish(topic_, "", token());
    async_publish_each(topic_, std::vector<Message>(1), token());
    async_statistics(idle_, token());
    async_statistics(opened_.node, token());
    async_extend(idle_, held, 1h, token());
    async_done(idle_, held, "", token());
    async_erase(idle_, held, token());
    async_nack(idle_, held, token());
    async_release(idle_, held, token());
    async_reject(idle_, held, token());
  }

  void stop_context() {
    if (!loop_.joinable()) return;
    io_->stop();
    loop_.join();
  }

  void destroy_context() {
    stop_context();
    start_brief_operations();
    io_.reset();
    CHECK(witness_.use_count() == 1);
    if (!is_open_) return;
    if (consumer_) CHECK(consumer_->status().error() == errc::closed);
    check_returned(jobs_);
  }

  /// The handler and the sends never finish, so the close may use all its time.
  void close_service() {
    const errc code = opened_.node.close(50ms).error().code;
    CAPTURE(name_of(code));
    CHECK((code == errc::ok || code == errc::timeout));
    is_open_ = false;
  }

  void destroy_service() {
    const Reached destroyed = std::move(opened_.node);
    is_open_ = false;
  }

  const Witness witness_ = std::make_shared<int>();
  std::atomic<bool> is_handling_ = false;
  bool is_open_ = true;
  Opened opened_;
  const Queue jobs_ = opened_.create("jobs");
  const Queue outbox_ = opened_.create("outbox");
  const Queue idle_ = opened_.create("idle");
  const Queue empty_ = opened_.create("empty");
  const Queue questions_ = opened_.create("questions");
  const Topic topic_ = opened_.node.declare_topic("events").value();
  const Queue full_ = opened_.create("full", {.max_messages = 0, .overflow = Overflow::block});
  std::vector<Delivery> held_;
  std::optional<asio::io_context> io_{std::in_place};
  std::optional<Consumer> consumer_;
  std::optional<Bridge> bridge_;
  std::thread loop_;
};

TEST_CASE("a context, a node, a consumer and a bridge end in every order (S115)",
          "[api][asio][ways][not_spread]") {
  const bool stops_first = GENERATE(false, true);
  std::array order{Part::context, Part::service, Part::consumer, Part::bridge};
  do {
    CAPTURE(stops_first, order);
    Program program;
    for (const Part part : order) {
      if (stops_first) program.stop(part);
    }
    for (const Part part : order) program.destroy(part);
  } while (std::ranges::next_permutation(order).found);
}

TEST_CASE("messages that wait in a stopped context return when it is destroyed (S115, S110)",
          "[api][asio][ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", {.visibility_timeout = 1h});
  {
    asio::io_context io;
    asio::co_spawn(io, await_message(queue, nullptr), asio::detached);
    io.poll();
    io.stop();
    REQUIRE(queue.send("job"));
    REQUIRE(eventually([&] { return queue.statistics().value().in_flight == 1; }));
  }
  check_returned(queue);
  CHECK(queue.statistics().value().redelivered == 0);
  CHECK(opened.node.close());
}

TEST_CASE("a destroyed context stops its deleting receive, and lets its send finish (S115)", "[api][asio]") {
  OpenedNode opened;
  const Queue queue = opened.create("jobs");
  const Queue full = opened.create("full", {.max_messages = 1, .overflow = Overflow::block});
  REQUIRE(full.send("first"));
  {
    asio::thread_pool pool(1);
    auto token = asio::bind_executor(pool, [](const auto&) {});
    async_receive_and_delete(queue, {.wait = 1h}, token);
    async_send(full, "second", token);
  }
  REQUIRE(full.receive_and_delete());
  CHECK(await_delivery(full).body() == "second");
  REQUIRE(queue.send("job"));
  check_returned(queue);
}

TEST_CASE("a node that runs on a destroyed context fails, and says why", "[api][asio]") {
  const bool loses_blocking = GENERATE(false, true);
  CAPTURE(loses_blocking);
  const TemporaryDirectory directory;
  std::optional<asio::thread_pool> quick(1);
  std::optional<asio::thread_pool> blocking(3);
  const auto executor = make_asio_executor(quick->get_executor(), blocking->get_executor());
  Node node = Node::open({.data_dir = directory.inside("data"), .executor = executor}).value();
  const Queue queue = node.create_queue("jobs").value();
  auto& lost = loses_blocking ? blocking : quick;
  lost->stop();
  lost->join();
  // The stopped context gets a timer and a completion handler, which it takes with it.
  const Awaited<std::vector<Delivery>> answer;
  queue.receive_async({.wait = 1ms}, answer);
  lost.reset();
  CHECK(answer.ends_within(wait_limit));
  Error error;
  REQUIRE(eventually([&] { return (error = queue.receive({.wait = 1ms}).error()) != errc::ok; }));
  CHECK_THAT(error.text(), ContainsSubstring("was destroyed; close the node or client first"));
  CHECK(node.close().error() == errc::node_failed);
}

}  // namespace
}  // namespace peerq::test::asio_endings
