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
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "integration/support/interposed.hpp"
#include "integration/support/shared_scene.hpp"
#include "node/call/batches.hpp"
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
  auto polled = std::async(std::launch::async,
                           [&] { return empty.receive({.wait = 20s, .stop = stop.get_token()}).error(); });
  CHECK(fast.send("passes"));
  CHECK(polled.wait_for(20ms) == std::future_status::timeout);
  stop.request_stop();
  CHECK(polled.get() == errc::cancelled);
  CHECK(faults().syncs_hang.exchange(false));
  CHECK(client.close());
}

TEST_CASE("own host: a send does not overtake the cancellation of a receive", "[process]") {
  const Scene scene;
  std::promise<errc> ended;
  auto outcome = ended.get_future();
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  REQUIRE(client.declare_queue("other").value().send("opens the session"));
  std::stop_source stop;
  const auto on_end = [&](const Result<std::vector<Delivery>>& got) { ended.set_value(got.error().code); };
  jobs.receive_and_delete_async({.wait = 20s, .stop = stop.get_token()}, on_end);
  REQUIRE(jobs.statistics());  // The node has the receive now.
  stop.request_stop();
  REQUIRE(jobs.send("later"));
  CHECK(outcome.get() == errc::cancelled);
  CHECK(drain_bodies(jobs) == std::vector<std::string>{"later"});
  CHECK(client.close());
}

TEST_CASE("own host: a caller runs no step, which could wait for the disk", "[process]") {
  const Scene scene;
  const auto parking = std::make_shared<ParkingThread>();
  Client client =
      Client::open({.data_dir = scene.path, .observer = parking, .allow_memory_queues = true}).value();
  const Queue fast = client.declare_queue("fast", {.durability = Durability::memory}).value();
  REQUIRE(fast.send("poison"));
  const Delivery poison = fast.receive().value().at(0);
  REQUIRE(fast.reject(poison.receipt()));
  wait_until("the observer has run", [&] { return parking->id.load() != std::thread::id(); });
  CHECK(parking->id.load() != std::this_thread::get_id());
  CHECK(client.close());
}

TEST_CASE("own host: calls are held back while the node has too many, and then go on", "[process]") {
  const Scene scene;
  std::atomic<int> acknowledged = 0;
  Client client = scene.open();
  const FaultsUntilEnd reset;
  const Queue jobs = client.declare_queue("jobs").value();
  hang_a_commit(jobs);
  // A server takes 32 MiB from one client.
  constexpr int count = 140;
  const std::string body(250'000, 'x');
  for (int sends = 0; sends < count; ++sends)
    jobs.send_async(body, {}, [&](const Result<Sent>& sent) { acknowledged += sent ? 1 : 0; });
  const Error held = jobs.send("held", {.timeout = 50ms}).error();
  CHECK(held == errc::timeout);
  CHECK(held.detail.starts_with("the server did not answer"));
  faults().syncs_hang = false;
  wait_until("all sends are acknowledged", [&] { return acknowledged == count; });
  CHECK(jobs.statistics().value().ready == count + 2);
  CHECK(client.close(100s));
}

TEST_CASE("own host: sends in flight are stored once and in order across changes of host (S88)",
          "[process]") {
  const Scene scene;
  std::atomic<int> acknowledged = 0;
  Client client = scene.open();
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
  Node other = Node::open({.data_dir = scene.path, .shared = true}).value();
  await_more();
  CHECK(other.close());
  await_more();
  sender.request_stop();
  sender.join();
  wait_until("all sends are acknowledged", [&] { return acknowledged == count; });
  CHECK(drain_bodies(jobs) == numbers_below(count));
  CHECK(writer_completes_sends(jobs));
  CHECK(client.close());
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
  if (is_closed) CHECK(client->close(100s));
  client.reset();
  senders.clear();
  Client next = scene.open();
  const std::size_t stored = drain_bodies(next.open_queue("jobs").value()).size();
  CHECK(stored >= acknowledged);
  CHECK(stored <= acknowledged + unknown);
  if (is_closed) CHECK(unknown == 0);
  CHECK(next.close());
}

TEST_CASE("own host: a handler on the writer's thread can destroy the client", "[process]") {
  const Scene scene;
  std::optional<Client> client = scene.open();
  const Queue jobs = client->declare_queue("jobs").value();
  std::atomic<bool> is_destroyed = false;
  const auto destroy = [&](const Result<Sent>&) {
    client.reset();
    is_destroyed = true;
  };
  const auto began = std::chrono::steady_clock::now();
  jobs.send_async("last", {}, destroy, RunOn::any_thread);
  wait_until("the client is destroyed", [&] { return is_destroyed.load(); });
  CHECK(std::chrono::steady_clock::now() - began < 9s);  // A node that waits for the handler takes 10 s.
  Client next = scene.open();
  CHECK(drain_bodies(next.open_queue("jobs").value()) == std::vector<std::string>{"last"});
  CHECK(next.close());
}

}  // namespace
}  // namespace peerq::test::shared_directory
