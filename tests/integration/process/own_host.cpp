// The calls of a `Client::open` whose own process is the host.

#include <pthread.h>

#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "adapters/runtime/thread_pool.hpp"
#include "call/batches.hpp"
#include "call/guard/exception_guard.hpp"
#include "integration/support/awaited.hpp"
#include "integration/support/interposed.hpp"
#include "integration/support/shared_scene.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test::shared_directory {
namespace {

std::string name_of_this_thread() {
  std::array<char, 16> name{};
  ::pthread_getname_np(::pthread_self(), name.data(), name.size());
  return name.data();
}

std::string thread_that_completes_send(const Queue& queue, RunOn where) {
  const auto name = std::make_shared<std::promise<std::string>>();
  auto named = name->get_future();
  queue.send_async(
      "probe", {}, [name](const Result<Sent>&) { name->set_value(name_of_this_thread()); }, where);
  return named.get();
}

/// Any thread that happens to run a step can finish a request, so one send proves nothing.
bool writer_completes_sends(const Queue& queue) {
  for (int sends = 0; sends < 20; ++sends) {
    if (thread_that_completes_send(queue, RunOn::any_thread) == "peerq-writer") return true;
  }
  return false;
}

/// Returns when the commit of a send hangs. An earlier send opens the client's session.
void hang_a_commit(const Queue& queue) {
  REQUIRE(queue.send("before"));
  faults().syncs_hang = true;
  queue.send_async("hangs", {}, [](const Result<Sent>&) {});
  wait_until("a sync hangs", [] { return faults().hanging_syncs > 0; });
}

/// Learns which thread runs the step that parks a message.
struct ParkingThread final : Observer {
  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    if (event == NodeEvent::message_parked) id = std::this_thread::get_id();
  }

  std::atomic<std::thread::id> id{};
};

/// Finds the guard of each node that the client opens.
struct NodeGuard final : Observer {
  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    if (event == NodeEvent::opened) guard = node::ExceptionGuard::current();
  }

  std::atomic<node::ExceptionGuard*> guard{nullptr};
};

/// Marks the threads that run its tasks.
class MarkingExecutor final : public HostExecutor {
 public:
  void post(Task task) override { pool_->post(marked(std::move(task))); }
  void post_blocking(Task task) override { pool_->post_blocking(marked(std::move(task))); }
  void post_after(std::chrono::nanoseconds delay, Task task) override {
    pool_->post_after(delay, marked(std::move(task)));
  }

  static inline thread_local bool runs_here = false;

 private:
  static Task marked(Task task) {
    return [task = std::move(task)]() mutable {
      runs_here = true;
      task();
    };
  }

  const std::unique_ptr<HostExecutor> pool_ = runtime::make_thread_pool(nullptr);
};

Node take_over(const Scene& scene) { return Node::open({.data_dir = scene.path, .shared = true}).value(); }

TEST_CASE("own host: the writer completes a call, and other handlers keep their thread", "[process]") {
  const Scene scene;
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  CHECK(writer_completes_sends(jobs));
  CHECK(thread_that_completes_send(jobs, RunOn::callback_lane) == "peerq-callback");
  CHECK(client.close());
}

TEST_CASE("own host: a call ends by its timeout when its sync hangs", "[process]") {
  const Scene scene;
  Client client = scene.open();
  const FaultsUntilEnd reset;
  const Queue jobs = client.declare_queue("jobs").value();
  REQUIRE(jobs.send("before"));
  faults().syncs_hang = true;
  const Error error = jobs.send("late", {.timeout = 100ms}).error();
  CHECK((error == errc::outcome_unknown || error == errc::timeout));
  CHECK(faults().syncs_hang.exchange(false));
  CHECK(jobs.send("after"));
  CHECK(drain_bodies(jobs).back() == "after");
  CHECK(client.close());
}

TEST_CASE("own host: stop tokens and memory queues work while a sync hangs", "[process]") {
  const Scene scene;
  Client client = Client::open({.data_dir = scene.path, .allow_memory_queues = true}).value();
  const FaultsUntilEnd reset;
  const Queue empty = client.declare_queue("empty").value();
  const Queue fast = client.declare_queue("fast", {.durability = Durability::memory}).value();
  hang_a_commit(client.declare_queue("jobs").value());
  std::stop_source stop;
  auto polled = std::async(std::launch::async, [&] {
    return empty.receive({.wait = wait_limit, .stop = stop.get_token()}).error();
  });
  CHECK(fast.send("passes"));
  CHECK(polled.wait_for(20ms) == std::future_status::timeout);
  stop.request_stop();
  CHECK(polled.get() == errc::cancelled);
  CHECK(faults().syncs_hang.exchange(false));
  CHECK(client.close());
}

TEST_CASE("own host: a send does not overtake the cancellation of a receive", "[process]") {
  const Scene scene;
  const Awaited<std::vector<Delivery>> ended;
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  REQUIRE(client.declare_queue("other").value().send("opens the session"));
  std::stop_source stop;
  jobs.receive_and_delete_async({.wait = wait_limit, .stop = stop.get_token()}, ended);
  REQUIRE(jobs.statistics());  // The node has the receive now.
  stop.request_stop();
  REQUIRE(jobs.send("later"));
  CHECK(ended.get().error() == errc::cancelled);
  CHECK(drain_bodies(jobs) == std::vector<std::string>{"later"});
  CHECK(client.close());
}

TEST_CASE("own host: a caller runs the step, unless it is asynchronous and could wait for the disk",
          "[process]") {
  const Scene scene;
  const auto parking = std::make_shared<ParkingThread>();
  Client client =
      Client::open({.data_dir = scene.path, .observer = parking, .allow_memory_queues = true}).value();
  const Queue fast = client.declare_queue("fast", {.durability = Durability::memory}).value();
  const Queue durable = client.declare_queue("durable").value();
  // The step that finds no message ends the receive.
  const auto ends_receive_here = [](const Queue& queue) {
    const auto thread = std::make_shared<std::promise<std::thread::id>>();
    auto ended = thread->get_future();
    queue.receive_async(
        {}, [thread](const auto&) { thread->set_value(std::this_thread::get_id()); }, RunOn::any_thread);
    return ended.get() == std::this_thread::get_id();
  };
  const auto parks_here = [&] {
    REQUIRE(fast.send("poison"));
    REQUIRE(fast.reject(fast.receive().value().at(0).receipt()));
    return parking->id.load() == std::this_thread::get_id();
  };
  // Another thread may hold the strand now and then.
  const auto ever = [](const auto& happens) {
    for (int tries = 0; tries < 20; ++tries) {
      if (happens()) return true;
    }
    return false;
  };
  CHECK(ever(parks_here));
  CHECK(ever([&] { return ends_receive_here(fast); }));
  CHECK_FALSE(ever([&] { return ends_receive_here(durable); }));
  CHECK(client.close());
}

TEST_CASE("own host: asynchronous sends are limited by max_waiting_bytes, and then go on", "[process]") {
  const Scene scene;
  std::atomic<int> acknowledged = 0;
  std::atomic<int> refused = 0;
  Client client = Client::open({.data_dir = scene.path, .max_waiting_bytes = 4 << 20}).value();
  const FaultsUntilEnd reset;
  const Queue jobs = client.declare_queue("jobs").value();
  hang_a_commit(jobs);
  constexpr int count = 20;
  const std::string body(250'000, 'x');
  for (int sends = 0; sends < count; ++sends) {
    jobs.send_async(body, {}, [&](const Result<Sent>& sent) {
      acknowledged += sent ? 1 : 0;
      refused += sent.error() == errc::limit_exceeded ? 1 : 0;
    });
  }
  wait_until("3 sends are refused", [&] { return refused == 3; });
  faults().syncs_hang = false;
  wait_until("the others are acknowledged", [&] { return acknowledged == count - 3; });
  CHECK(jobs.statistics().value().ready == count - 3 + 2);
  CHECK(client.close(wait_limit));
}

TEST_CASE("own host: sends in flight are stored once and in order across changes of host (S88)",
          "[process]") {
  const Scene scene;
  std::atomic<int> acknowledged = 0;
  const auto found = std::make_shared<NodeGuard>();
  Client client =
      Client::open({.data_dir = scene.path, .observer = found, .call_timeout = wait_limit}).value();
  const Queue jobs = client.declare_queue("jobs").value();
  int count = 0;
  std::jthread sender([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      for (const int end = acknowledged + 20; count < end; ++count) {
        jobs.send_async(std::to_string(count), {},
                        [&](const Result<Sent>& sent) { acknowledged += sent ? 1 : 0; });
      }
      std::this_thread::sleep_for(1ms);
    }
  });
  const auto await_more = [&] {
    wait_until("40 more sends are acknowledged",
               [&, goal = acknowledged + 40] { return acknowledged >= goal; });
  };
  await_more();
  Node other = take_over(scene);
  await_more();
  CHECK(other.close());
  await_more();
  found->guard.load()->run([] { throw std::runtime_error("a bug in the node"); });
  await_more();
  sender.request_stop();
  sender.join();
  wait_until("all sends are acknowledged", [&] { return acknowledged == count; });
  CHECK(drain_bodies(jobs) == numbers_below(count));
  CHECK(writer_completes_sends(jobs));
  CHECK(client.close());
}

TEST_CASE("own host: blocked sends and long polls continue at the next host (S61, S88)", "[process]") {
  const bool is_spread = GENERATE(false, true);
  CAPTURE(is_spread);
  const Scene scene;
  std::atomic<int> acknowledged = 0;
  Client client = scene.open();
  if (is_spread) REQUIRE(client.configure_shards({.spread_by_default = true}));
  const Queue full = client.declare_queue("full", {.max_messages = 0, .overflow = Overflow::block}).value();
  const Queue empty = client.declare_queue("empty").value();
  const Queue erasing = client.declare_queue("erasing").value();
  const std::vector<std::string> bodies = numbers_below(30);
  auto send_more = [&, next = bodies.begin()]() mutable {
    for (const auto end = next + 10; next != end; ++next) {
      full.send_async(*next, {.group_id = "g", .timeout = 1h},
                      [&](const Result<Sent>& sent) { acknowledged += sent ? 1 : 0; });
    }
  };
  auto polled = std::async(std::launch::async, [&] { return empty.receive({.wait = 1h}); });
  const Awaited<std::vector<Delivery>> erased;
  if (!is_spread) erasing.receive_and_delete_async({.wait = 1h}, erased);
  send_more();
  REQUIRE(full.statistics());
  Node other = take_over(scene);
  send_more();
  REQUIRE(erasing.send("taken"));
  if (!is_spread) CHECK(erased.get().value().at(0).body() == "taken");
  CHECK(other.close());
  send_more();
  REQUIRE(empty.send("awaited"));
  CHECK(polled.get().value().at(0).body() == "awaited");
  CHECK(acknowledged == 0);
  REQUIRE(client.update_queue("full", QueueOptions{.max_messages = 1'000, .overflow = Overflow::block}));
  wait_until("all sends are acknowledged", [&] { return acknowledged == 30; });
  CHECK(drain_bodies(full) == bodies);
  CHECK(client.close());
}

TEST_CASE("own host: receipts work in another process, and forged ones nowhere (S59)", "[process]") {
  const Scene scene;
  const SharedWithForks<std::array<std::array<char, 129>, 3>> receipts;
  ForkedProcess other([&] {
    scene.await_step(1);
    Client client = scene.open();
    const Queue jobs = client.open_queue("jobs").value();
    jobs.erase((*receipts)[0].data()).value();
    jobs.erase((*receipts)[1].data()).value();
    jobs.receive().value().at(0).receipt().copy((*receipts)[2].data(), 128);
    client.close().value();
  });
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  for (const std::string& body : numbers_below(4)) REQUIRE(jobs.send(body));
  const auto held = jobs.receive({.max_messages = 3}).value();
  held.at(0).receipt().copy((*receipts)[0].data(), 128);
  jobs.explain(held.at(1).id()).value().holds.at(0).receipt.copy((*receipts)[1].data(), 128);
  *scene.step = 1;
  REQUIRE(other.succeeds());
  std::string forged = (*receipts)[2].data();
  char& in_seal = forged.at(forged.size() - 4);
  in_seal = in_seal == 'A' ? 'B' : 'A';
  CHECK(jobs.erase(forged).error() == errc::invalid_receipt);
  CHECK_FALSE(jobs.erase((*receipts)[2].data()).value().already_gone);
  Node next = take_over(scene);
  CHECK_FALSE(held.at(2).erase().value().already_gone);
  CHECK(jobs.statistics().value().deleted == 4);
  CHECK(client.close());
  CHECK(next.close());
}

TEST_CASE("own host: callbacks run on the application's executor", "[process]") {
  const Scene scene;
  const auto executor = std::make_shared<MarkingExecutor>();
  Client client =
      Client::open({.data_dir = scene.path, .executor = executor, .allow_memory_queues = true}).value();
  for (const Durability durability : {Durability::memory, Durability::sync}) {
    const std::string name = durability == Durability::sync ? "durable" : "fast";
    const auto is_marked = std::make_shared<std::promise<bool>>();
    auto ended = is_marked->get_future();
    client.declare_queue(name, {.durability = durability})
        .value()
        .send_async("job", {}, [is_marked](const Result<Sent>& sent) {
          is_marked->set_value(sent && MarkingExecutor::runs_here);
        });
    CHECK(ended.get());
  }
  CHECK(client.close());
}

TEST_CASE("own host: an exception from a handler ends the client's calls, and frees the directory",
          "[process]") {
  const RunOn where = GENERATE(RunOn::callback_lane, RunOn::any_thread);
  const Scene scene;
  const Awaited<std::vector<Delivery>> answer;
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  const Queue empty = client.declare_queue("empty").value();
  empty.receive_async({.wait = 1h}, answer);
  auto blocked = std::async(std::launch::async, [&] { return empty.receive({.wait = 1h}).error().code; });
  jobs.send_async("first", {}, [](const Result<Sent>&) { throw std::runtime_error("a bug"); }, where);
  CHECK(answer.get().error() == errc::node_failed);
  CHECK(blocked.get() == errc::node_failed);
  Client next = scene.open();
  CHECK(drain_bodies(next.open_queue("jobs").value()) == std::vector<std::string>{"first"});
  CHECK(next.close());
}

TEST_CASE("own host: a process exits while its node has calls, and keeps their sends", "[process]") {
  const Scene scene;
  ForkedProcess host([&] {
    Client client = scene.open();
    const Queue jobs = client.declare_queue("jobs").value();
    client.declare_queue("empty").value().receive_async({.wait = 1h}, [](const auto&) {});
    jobs.send("0").value();
    for (const char* body : {"1", "2", "3"}) jobs.send_async(body, {}, [](const Result<Sent>&) {});
    jobs.statistics().value();  // The node has admitted the sends now.
  });
  REQUIRE(host.succeeds());
  Client next = scene.open();
  CHECK(drain_bodies(next.open_queue("jobs").value()) == numbers_below(4));
  CHECK(next.close());
}

TEST_CASE("own host: coalesced sends are repeated one by one if their queue has begun to block (S120)",
          "[process]") {
  const Scene scene;
  std::atomic<int> acknowledged = 0;
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  REQUIRE(client.update_queue("jobs", QueueOptions{.max_messages = 5, .overflow = Overflow::block}));
  const std::vector<std::string> bodies = numbers_below(100);
  node::SubmitBatch burst;
  for (const std::string& body : bodies)
    jobs.send_async(body, {.timeout = 1h}, [&](const Result<Sent>& sent) { acknowledged += sent ? 1 : 0; });
  burst.end();
  wait_until("5 sends are acknowledged", [&] { return acknowledged == 5; });
  REQUIRE(client.update_queue("jobs", QueueOptions()));
  wait_until("all sends are acknowledged", [&] { return acknowledged == 100; });
  CHECK(drain_bodies(jobs) == bodies);
  CHECK(client.close());
}

TEST_CASE("own host: closing among busy callers ends every call, and keeps acknowledged sends", "[process]") {
  const bool is_closed = GENERATE(true, false);
  CAPTURE(is_closed);
  const Scene scene;
  std::optional<Client> client = scene.open();
  const Queue jobs = client->declare_queue("jobs").value();
  std::atomic<std::size_t> acknowledged = 0;
  std::atomic<std::size_t> unknown = 0;
  const auto send_until_closed = [&] {
    for (;;) {
      const Error error = jobs.send("job").error();
      if (error == errc::outcome_unknown) ++unknown;
      if (error != errc::ok) return;
      ++acknowledged;
    }
  };
  std::vector<std::jthread> senders;
  for (int number = 0; number < 4; ++number) senders.emplace_back(send_until_closed);
  wait_until("20 sends are acknowledged", [&] { return acknowledged >= 20; });
  if (is_closed) CHECK(client->close(wait_limit));
  client.reset();
  senders.clear();
  Client next = scene.open();
  const std::size_t stored = drain_bodies(next.open_queue("jobs").value()).size();
  CHECK(stored >= acknowledged);
  CHECK(stored <= acknowledged + unknown);
  if (is_closed) CHECK(unknown == 0);
  CHECK(next.close());
}

TEST_CASE("own host: a handler on any thread can destroy the client", "[process]") {
  const RunOn where = GENERATE(RunOn::any_thread, RunOn::callback_lane);
  const bool is_durable = GENERATE(true, false);
  CAPTURE(where, is_durable);
  const Scene scene;
  std::optional<Client> client = Client::open({.data_dir = scene.path, .allow_memory_queues = true}).value();
  const Queue jobs =
      client->declare_queue("jobs", {.durability = is_durable ? Durability::sync : Durability::memory})
          .value();
  std::atomic<bool> is_destroyed = false;
  const auto destroy = [&](const Result<Sent>&) {
    client.reset();
    is_destroyed = true;
  };
  const auto began = std::chrono::steady_clock::now();
  jobs.send_async("last", {}, destroy, where);
  wait_until("the client is destroyed", [&] { return is_destroyed.load(); });
  CHECK(std::chrono::steady_clock::now() - began < 9s);  // A node that waits for the handler takes 10 s.
  Client next = scene.open();
  CHECK(drain_bodies(next.open_queue("jobs").value()).size() == (is_durable ? 1 : 0));
  CHECK(next.close());
}

}  // namespace
}  // namespace peerq::test::shared_directory
