// An exception on any thread leaves a node working or failed, never hung. tests/properties/allocations tries
// the failure of each allocation.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <future>
#include <stdexcept>
#include <stop_token>
#include <string>

#include "adapters/runtime/thread_pool.hpp"
#include "integration/support/awaited.hpp"
#include "integration/support/child_process.hpp"
#include "integration/support/confinement.hpp"
#include "integration/support/interposed.hpp"
#include "integration/support/opened.hpp"
#include "integration/support/queues.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/net/process_facts.hpp"
#include "support/sanitized.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

/// Runs tasks on a pool until it is told to refuse them.
class RefusingHost final : public HostExecutor {
 public:
  void post(Task task) override { pool().post(std::move(task)); }
  void post_blocking(Task task) override { pool().post_blocking(std::move(task)); }
  void post_after(std::chrono::nanoseconds delay, Task task) override {
    pool().post_after(delay, std::move(task));
  }

  std::atomic<bool> refuses{false};

 private:
  HostExecutor& pool() const {
    if (refuses) throw std::runtime_error("the host's queue is full");
    return *pool_;
  }

  const std::unique_ptr<HostExecutor> pool_ = runtime::make_thread_pool(nullptr);
};

/// The node says that it has failed, closes, and leaves its first message to the next one.
void check_failed_node(Node& node, const Queue& queue, const std::string& directory, const char* cause) {
  CHECK_FALSE(node.readiness().alive);
  CHECK_FALSE(node.readiness().ready);
  const Error refusal = queue.send("refused").error();
  CHECK(refusal.code == errc::node_failed);
  CHECK_THAT(refusal.detail, ContainsSubstring(cause));
  CHECK(node.close().error().code == errc::node_failed);
  auto next = Node::open({.data_dir = directory}).value();
  CHECK(next.open_queue("orders").value().receive().value().at(0).body() == "first");
}

TEST_CASE("exceptions: one from a completion handler fails the node and ends its waiting calls",
          "[process]") {
  const RunOn where = GENERATE(RunOn::callback_lane, RunOn::any_thread);
  LoggedNode opened;
  const auto queue = opened.node.create_queue("orders").value();
  const auto empty = opened.node.create_queue("empty").value();
  const Awaited<std::vector<Delivery>> answer;
  empty.receive_async({.wait = 1h}, answer);
  auto blocked =
      std::async(std::launch::async, [&empty] { return empty.receive({.wait = 1h}).error().code; });
  Consumer consumer(empty, {}, [](const Delivery&) {});

  queue.send_async("first", {}, [](const Result<Sent>&) { throw std::runtime_error("a bug"); }, where);
  CHECK(answer.get().error().code == errc::node_failed);
  CHECK(blocked.get() == errc::node_failed);
  consumer.stop();
  CHECK(consumer.status().error().code == errc::node_failed);
  CHECK_THAT(opened.log->warnings(), ContainsSubstring("the node has stopped after an exception: a bug"));
  check_failed_node(opened.node, queue, opened.directory.inside("data"), "a bug");
}

TEST_CASE("exceptions: a failure of the node stops the tokens of running handlers", "[process]") {
  const bool has_executor = GENERATE(false, true);
  const bool is_stopping = GENERATE(false, true);
  CAPTURE(has_executor, is_stopping);
  std::atomic<bool> has_begun{false};
  std::atomic<bool> was_interrupted{false};
  std::atomic<bool> has_stopped{false};
  OpenedNode opened;
  const auto queue = opened.node.create_queue("orders").value();
  const auto other = opened.node.create_queue("other").value();
  REQUIRE(queue.send("first"));
  ConsumerOptions options;
  options.concurrency = 1;
  options.prefetch = 0;  // no receive is waiting when the node fails
  // The handler then blocks the callback lane.
  if (has_executor) options.executor = [](auto task) { task(); };
  Consumer consumer(queue, options, [&](const Delivery&, const std::stop_token& token) {
    has_begun = true;
    await_stop(token);
    was_interrupted = true;
  });
  REQUIRE(eventually([&] { return has_begun.load(); }));
  const auto stop = [&] { consumer.stop_async(1h, [&](const Result<void>&) { has_stopped = true; }); };

  if (is_stopping) stop();
  other.send_async(
      "second", {}, [](const Result<Sent>&) { throw std::runtime_error("a bug"); }, RunOn::any_thread);
  REQUIRE(eventually([&] { return was_interrupted.load(); }));
  if (!is_stopping) stop();
  CHECK(eventually([&] { return has_stopped.load(); }));
  CHECK(consumer.status().error().code == errc::node_failed);
}

TEST_CASE("exceptions: one from the host's executor fails the node", "[process]") {
  const TemporaryDirectory directory;
  const auto host = std::make_shared<RefusingHost>();
  auto node = Node::open({.data_dir = directory.inside("data"), .executor = host}).value();
  const auto queue = node.create_queue("orders").value();
  REQUIRE(queue.send("first"));
  host->refuses = true;
  const Awaited<Sent> answer;
  queue.send_async("second", {}, answer);
  const errc code = answer.get().error().code;
  CHECK((code == errc::node_failed || code == errc::ok));  // the writer's lane may have had a turn already
  check_failed_node(node, queue, directory.inside("data"), "the host's queue is full");
}

TEST_CASE("exceptions: handlers and reads run although their threads cannot be started", "[process]") {
  const FaultsUntilEnd end;
  const TemporaryDirectory directory;
  auto first = Node::open({.data_dir = directory.inside("data")}).value();
  REQUIRE(first.create_queue("orders").value().send(std::string(100'000, 'x')));
  REQUIRE(first.close());
  auto node = Node::open({.data_dir = directory.inside("data")}).value();
  faults().threads_left = 0;
  std::atomic<std::size_t> bytes{0};
  node.open_queue("orders").value().receive_async({},
                                                  [&bytes](const Result<std::vector<Delivery>>& received) {
                                                    if (received && !received->empty())
                                                      bytes = received->front().body().size();
                                                  });
  CHECK(eventually([&bytes] { return bytes == 100'000; }));
  CHECK(node.close());
}

// A sanitizer's allocator ends the process instead of throwing.
TEST_CASE("exceptions: after a send beyond ulimit -d, the node works or says that it has failed",
          is_sanitized ? "[.]" : "[process]") {
  const std::size_t spare = GENERATE(4U, 12U, 20U) << 20U;
  const TemporaryDirectory directory;
  const std::string problem = in_child([&]() -> std::string {
    ::alarm(wait_limit.count());
    auto node = Node::open({.data_dir = directory.inside("data")}).value();
    QueueOptions options;
    options.max_message_size = 8U << 20U;
    const auto queue = node.create_queue("orders", options).value();
    (void)queue.send("first").value();
    const std::string body(8U << 20U, 'x');
    const rlim_t usual = set_soft_limit(RLIMIT_DATA, size_in_status("VmData") + spare);
    try {
      if (queue.send(body).error() != errc::node_failed) return "the limit was not reached";
    } catch (const std::bad_alloc&) {
      // There was no memory even for the request.
    }
    set_soft_limit(RLIMIT_DATA, usual);
    const Error error = queue.send("second").error();
    if (error != errc::ok && error != errc::node_failed) return error.text();
    if (node.readiness().ready != (error == errc::ok)) return "the readiness is wrong";
    (void)node.close();
    auto next = Node::open({.data_dir = directory.inside("data")}).value();
    return next.open_queue("orders").value().receive().value().at(0).body() == "first" ? ""
                                                                                       : "a message is lost";
  });
  CHECK(problem == "");
}

}  // namespace
}  // namespace peerq::test
