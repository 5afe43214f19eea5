// A client's waiting calls share frames and session numbers, and each ends as it would have alone (S120).

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "call/batches.hpp"
#include "peerq/peerq.hpp"
#include "remote/forwarding.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;
using FrameItems = std::vector<std::size_t>;

/// A client whose sends and settlements are counted on the wire.
struct CountedClient {
  explicit CountedClient(const QueueOptions& options = {})
      : queue(served.client.create_queue("orders", options).value()) {
    REQUIRE(other.send("opens the session"));
    served.wire->before_send = [this](std::span<const SharedBytes> parts) { count(parts); };
  }

  void count(std::span<const SharedBytes> parts) {
    std::string bytes;
    for (const SharedBytes& part : parts) bytes += as_text(part.bytes());
    const SharedBytes frame = SharedBytes::copy(as_bytes(bytes));
    const auto decoder = wire::make_protocol_codec()->make_decoder();
    const auto* call = std::get_if<port::Call>(decoder->decode(frame).value().message);
    const auto* command = call != nullptr ? std::get_if<engine::Command>(&call->body) : nullptr;
    if (command == nullptr) return;
    if (const auto* send = std::get_if<engine::Send>(&command->body)) frames.push_back(send->items.size());
    if (const auto* settle = std::get_if<engine::Settle>(&command->body))
      frames.push_back(settle->items.size());
    if (command->origin.sequence != 0) numbers.insert(command->origin.sequence);
  }

  /// Returns a handler that describes its result in a new element of `results`.
  template <class T>
  UniqueFunction<void(Result<T>)> noting() {
    return [&text = results.emplace_back("pending")](const Result<T>& result) {
      CHECK(text == "pending");
      text = result ? "ok" : result.error().text();
      if constexpr (std::is_same_v<T, Sent>) {
        if (result) text += " " + std::to_string(result->id.sequence.value);
        if (result && result->deduplicated) text += " duplicate";
      }
    };
  }
  void send(const std::string& body, const SendOptions& options = {}) {
    bodies.push_back(body);
    queue.send_async(body, options, noting<Sent>());
  }
  void send_numbers(int count) {
    for (int i = 0; i < count; ++i) send(std::to_string(bodies.size()));
  }
  /// Makes the calls while the client cannot write, as if another thread were writing.
  void together(const std::function<void()>& calls, std::chrono::nanoseconds then = 100ms) {
    node::SubmitBatch batch;
    calls();
    batch.end();
    served.run_for(then);
  }

  std::ptrdiff_t ended_with(std::string_view prefix) const {
    return std::ranges::count_if(results, [prefix](const auto& text) { return text.starts_with(prefix); });
  }
  std::vector<std::string> drain() {
    const Queue local = served.node.open_queue("orders").value();
    std::vector<std::string> stored;
    for (;;) {
      const auto deliveries = local.receive({.max_messages = 1'000, .wait = 100ms}).value();
      if (deliveries.empty()) return stored;
      for (const Delivery& delivery : deliveries) stored.emplace_back(delivery.body());
      REQUIRE(local.erase(deliveries));
    }
  }

  FrameItems frames;
  std::set<std::uint64_t> numbers;
  std::vector<std::string> bodies;
  std::deque<std::string> results;
  SimulatedServer served;
  Queue other = served.client.create_queue("other").value();
  Queue queue;
};

TEST_CASE("S120 each coalesced call counts in the server's metrics, and an application's batch counts once") {
  CountedClient test;
  const auto counts = [&] {
    const Metrics metrics = test.served.node.metrics().value();
    return std::pair(metrics.usage.requests, metrics.send_latency.count);
  };
  const auto [requests, sends] = counts();
  test.together([&] { test.send_numbers(30); });
  REQUIRE(test.queue.send_each(std::vector<Message>(5)));
  const auto deliveries = test.queue.receive({.max_messages = 20}).value();
  test.together([&] {
    for (const Delivery& delivery : deliveries) test.queue.erase_async(delivery, test.noting<Deleted>());
  });
  REQUIRE(test.frames == FrameItems{30, 5, 20});
  CHECK(counts().second - sends == 30 + 1);
  CHECK(counts().first - requests == 30 + 1 + 1 + 20);
}

TEST_CASE("S120 a lone send is written at once, and pipelined ones share frames and session numbers") {
  CountedClient test;
  test.send_numbers(1);
  CHECK(test.frames == FrameItems{1});
  test.send_numbers(255);
  test.served.run_for(1s);
  CHECK(test.frames.size() == 24);
  CHECK(test.numbers.size() == 24);
  CHECK(test.ended_with("ok") == 256);
  CHECK(std::set(test.results.begin(), test.results.end()).size() == 256);
  CHECK(test.drain() == test.bodies);
}

TEST_CASE("S120 a coalesced call is limited in messages and bytes") {
  CountedClient test;
  test.together([&] { test.send_numbers(65); });
  test.together([&] {
    for (const std::size_t size : {60'000U, 60'000U, 60'000U, 200'000U, 1U})
      test.send(std::string(size, 'x'));
  });
  CHECK(test.frames == FrameItems{64, 1, 2, 1, 1, 1});
  CHECK(test.drain() == test.bodies);
}

TEST_CASE("S120 sends end as they do at a server that gets each alone, whatever the queue's options are") {
  QueueOptions options;
  options.type = GENERATE(QueueType::standard, QueueType::fifo);
  options.deduplication_mode = GENERATE(DeduplicationMode::window, DeduplicationMode::keep_last);
  const QueueOptions unlimited = options;
  const auto overflow = GENERATE(std::optional<Overflow>(), Overflow::reject, Overflow::block);
  const bool is_handle_stale = GENERATE(false, true);
  options.overflow = overflow.value_or(Overflow::reject);
  options.max_message_size = overflow ? 4'096 : 1'024;
  if (overflow) options.max_bytes = 5'000;

  const auto run = [&](bool is_singly) {
    CountedClient test(is_handle_stale ? unlimited : options);
    REQUIRE(test.served.node.update_queue("orders", options));
    const auto send = [&test](std::size_t i) {
      const std::string body(i % 3 == 2 ? 2'000 : i + 1, 'x');
      test.send(body, {.group_id = "g", .deduplication_id = std::to_string(i % 10)});
    };
    if (is_singly) {
      for (std::size_t i = 0; i < 12; ++i) test.together([&] { send(i); }, 0ms);
      test.served.run_for(100ms);
      CHECK(test.frames == FrameItems(12, 1));
    } else {
      test.together([&] {
        for (std::size_t i = 0; i < 12; ++i) send(i);
      });
      if (is_handle_stale) CHECK(test.frames.at(0) == 12);
    }
    std::vector<std::string> seen(test.results.begin(), test.results.end());
    for (const std::string& body : test.drain()) seen.push_back(std::to_string(body.size()));
    seen.insert(seen.end(), test.results.begin(), test.results.end());
    return seen;
  };
  CHECK(run(false) == run(true));
}

TEST_CASE("S120 after a queue has begun to block, its sends wait one by one and nothing overtakes them") {
  CountedClient test;
  REQUIRE(
      test.served.node.update_queue("orders", QueueOptions{.max_messages = 3, .overflow = Overflow::block}));
  std::stop_source stop;
  test.together(
      [&] {
        test.send_numbers(5);
        test.send("alone", {.timeout = 1h});
        test.other.send_async("stopped", {.stop = stop.get_token()}, test.noting<Sent>());
        test.other.receive_async({}, test.noting<std::vector<Delivery>>());
      },
      0s);
  stop.request_stop();
  test.served.run_for(100ms);
  CHECK(test.ended_with("ok") == 4);
  CHECK(test.ended_with("cancelled") == 1);
  test.together([&] { test.send_numbers(2); });
  CHECK(test.frames == FrameItems{5, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1});
  CHECK(test.drain() == test.bodies);
  CHECK(test.ended_with("ok") == 9);
}

TEST_CASE("S120 sends are stored once and in order if the connection ends while the server skips them") {
  CountedClient test;
  REQUIRE(test.served.node.update_queue("orders",
                                        QueueOptions{.max_messages = 100, .overflow = Overflow::block}));
  test.together([&] { test.send_numbers(70); }, 0s);
  test.served.wire->frozen.insert(first_address);
  test.served.run_for(10ms);
  test.send_numbers(3);
  CHECK(test.frames == FrameItems{64, 6});
  test.served.wire->cut();
  test.served.wire->thaw();
  test.served.run_for(1s);
  CHECK(test.ended_with("ok") == 73);
  CHECK(test.drain() == test.bodies);
}

TEST_CASE("S120 a coalesced send whose answer is lost is applied once") {
  CountedClient test;
  test.served.wire->silent.insert(first_address);
  test.together([&] { test.send_numbers(10); });
  test.served.wire->cut();
  test.together([&] { test.send_numbers(1); }, 1s);
  CHECK(std::ranges::count(test.frames, 10U) == 2);
  CHECK(test.numbers.size() == 2);
  CHECK(test.ended_with("ok") == 11);
  CHECK(test.drain() == test.bodies);
}

TEST_CASE("S120 coalesced sends that find their session expired are stored once and in order") {
  CountedClient test;
  test.served.run_for(limits::session_idle_default + 1min);
  if (GENERATE(false, true))  // The server then skips them first.
    REQUIRE(test.served.node.update_queue("orders",
                                          QueueOptions{.max_messages = 100, .overflow = Overflow::block}));
  test.together([&] { test.send_numbers(70); }, 1s);
  CHECK(test.frames.size() > 2);
  CHECK(test.ended_with("ok") == 70);
  CHECK(test.drain() == test.bodies);
}

TEST_CASE("S120 closing stores the skipped sends that fit, and ends the others") {
  CountedClient test;
  REQUIRE(
      test.served.node.update_queue("orders", QueueOptions{.max_messages = 3, .overflow = Overflow::block}));
  test.together([&] { test.send_numbers(5); }, 0s);
  CHECK(test.served.client.close());
  test.served.run_for(100ms);
  CHECK(test.ended_with("ok") == 3);
  CHECK(test.ended_with("closed") == 2);
  CHECK(test.drain() == std::vector<std::string>{"0", "1", "2"});
}

TEST_CASE("S120 each send keeps its timeout and its stop token") {
  CountedClient test;
  test.served.wire->frozen.insert(first_address);
  std::stop_source stop;
  test.together(
      [&] {
        test.send("late", {.timeout = 500ms});
        test.send("late", {.timeout = 505ms});
        test.send("late", {.timeout = 506ms});
        test.send("a");
        test.send("stopped", {.stop = stop.get_token()});
        test.send("b");
        test.send("c", {.timeout = 30'010ms});
        test.send("d", {.timeout = 30'011ms});
      },
      504ms);
  CHECK(test.frames == FrameItems{2, 1, 1, 1, 2, 1});
  CHECK(test.results[1] == "pending");
  test.served.run_for(10ms);
  CHECK(test.ended_with("outcome_unknown") == 3);
  test.served.wire->cut();
  stop.request_stop();
  test.served.wire->thaw();
  test.served.run_for(1s);
  CHECK(test.ended_with("ok") == 4);
  CHECK(test.drain() == std::vector<std::string>{"a", "b", "c", "d"});
}

TEST_CASE("S120 a send does not pass another call to join a batch, nor give up its own session number") {
  CountedClient test;
  const Session session = test.served.client.open_session().value();
  test.together([&] {
    test.send_numbers(2);
    test.other.receive_async({}, test.noting<std::vector<Delivery>>());
    test.send_numbers(3);
    test.other.send_async("x", {}, test.noting<Sent>());
    for (const std::uint64_t number : {1U, 2U, 1U})
      test.queue.in({session.id(), number}).send_async("numbered", {}, test.noting<Sent>());
  });
  CHECK(test.frames == FrameItems{2, 3, 1, 1, 1, 1});
  CHECK(test.drain().size() == 7);
}

TEST_CASE("S120 a full subscriber fails only the publishes that match it") {
  CountedClient test({.max_messages = 1});
  const Topic topic = test.served.client.declare_topic("events").value();
  REQUIRE(topic.subscribe("orders", {.subjects = {"order"}}));
  test.together([&] {
    for (const char* subject : {"order", "order", "user"})
      topic.publish_async("x", {.subject = subject}, test.noting<Published>());
  });
  CHECK(test.frames == FrameItems{3});
  const std::string alone = topic.publish("x", {.subject = "order"}).error().text();
  CHECK(test.results == std::deque<std::string>{"ok", alone, "ok"});
}

TEST_CASE("S120 settlements of one kind share a frame, and each has its own result") {
  CountedClient test;
  test.together([&] { test.send_numbers(8); });
  const auto held = test.queue.receive({.max_messages = 8}).value();
  REQUIRE(held.at(1).release());
  const auto again = test.queue.receive({.max_messages = 1}).value();
  test.frames.clear();
  test.results.clear();
  std::vector<Milliseconds> granted;
  const auto on_extended = [&](const Result<Extended>& result) { granted.push_back(result.value().granted); };
  test.together([&] {
    test.queue.erase_async(std::span(held).subspan(2, 2), test.noting<std::vector<Result<Deleted>>>());
    test.queue.erase_async(held[1], test.noting<Deleted>());
    test.queue.erase_async(held[0], test.noting<Deleted>());
    test.queue.done_async(held[4], "result", {}, test.noting<Deleted>());
    test.queue.extend_async(held[5], 1min, on_extended);
    test.queue.extend_async(held[6], 2min, on_extended);
  });
  CHECK(test.frames == FrameItems{4, 1, 2});
  CHECK(test.results[1].starts_with("stale_receipt"));
  CHECK(test.ended_with("ok") == 3);
  CHECK(granted == std::vector<Milliseconds>{1min, 2min});
  CHECK(test.queue.statistics().value().in_flight == 4);
}

TEST_CASE("S120 coalesced nacks are applied once if their answer is lost, or a send before them is skipped") {
  CountedClient test;
  test.together([&] { test.send_numbers(4); });
  const auto held = test.queue.receive({.max_messages = 4}).value();
  const bool is_answer_lost = GENERATE(false, true);
  if (is_answer_lost)
    test.served.wire->silent.insert(first_address);
  else
    REQUIRE(test.served.node.update_queue("orders",
                                          QueueOptions{.max_messages = 100, .overflow = Overflow::block}));
  test.frames.clear();
  test.results.clear();
  test.together([&] {
    test.send_numbers(2);
    for (const Delivery& delivery : held)
      test.queue.nack_async(delivery, {.delay = 0ms}, test.noting<Returned>());
  });
  if (is_answer_lost) test.served.wire->cut();
  test.served.run_for(1s);
  CHECK(test.frames.at(1) == 4);
  CHECK(test.frames.size() > 2);
  CHECK(test.ended_with("ok") == 6);
  const auto again = test.queue.receive({.max_messages = 10}).value();
  CHECK(again.size() == 6);
  CHECK(std::ranges::count(again, 2U, &Delivery::receive_count) == 4);
}

}  // namespace
}  // namespace peerq::test
