// Many concurrent waiters in virtual time: their memory is bounded (S83), and each ends independently.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t mebibyte = 1024 * 1024;

/// Counts the results of a flood of sends.
struct Flood {
  std::map<errc, std::size_t> ended;
  std::string refusal;

  void send(const Queue& queue, std::size_t count, const std::string& body) {
    for (std::size_t i = 0; i < count; ++i) {
      queue.send_async(body, {.timeout = 60s}, [this](const Result<Sent>& sent) {
        ++ended[sent ? errc::ok : sent.error().code];
        if (!sent) refusal = sent.error().detail;
      });
    }
  }
};

TEST_CASE(
    "blocked sends beyond max_waiting_bytes are rejected with an error that names the limit (S15, S83)") {
  Flood flood;
  Simulation sim;
  auto node = open_node(sim, {.max_waiting_bytes = 4 * mebibyte}).value();
  const auto queue = node.create_queue("q", {.max_messages = 1, .overflow = Overflow::block}).value();
  queue.send("first").value();
  flood.send(queue, 30, std::string(mebibyte / 4, 'x'));
  sim.run_for(1s);
  CHECK(flood.ended[errc::limit_exceeded] >= 13);
  CHECK(flood.ended[errc::limit_exceeded] <= 14);
  CHECK(flood.refusal.contains("`max_waiting_bytes` is 4 MiB"));
  // A blocking caller has only one send outstanding, so it is exempt from the limit and waits.
  CHECK(queue.send("y", {.timeout = 1s}).error() == errc::queue_full);
  for (std::size_t taken = 0; taken < 10; ++taken)
    REQUIRE(queue.receive_and_delete({.wait = 1s}).value().size() == 1);
  sim.run_for(1s);
  CHECK(flood.ended[errc::ok] == 10);
  flood.send(queue, 1, "z");
  sim.run_for(1s);
  CHECK(flood.ended[errc::limit_exceeded] <= 14);
}

TEST_CASE("the backlog of sends on a slow disk is bounded, and no accepted send is lost (S83)") {
  Flood flood;
  Simulation sim({.disk = {.log_sync = {20ms, 30ms}}});
  auto node = open_node(sim, {.max_waiting_bytes = 2 * mebibyte}).value();
  const auto queue = node.create_queue("q").value();
  flood.send(queue, 200, std::string(mebibyte / 4, 'x'));
  sim.run_for(5s);
  const std::size_t sent = flood.ended[errc::ok];
  CHECK(sent + flood.ended[errc::limit_exceeded] == 200);
  CHECK(sent >= 8);
  CHECK(sent < 120);  // another 16 MiB can be in flight
  CHECK(queue.statistics().value().ready == sent);
  flood.send(queue, 1, "again");
  sim.run_for(1s);
  CHECK(flood.ended[errc::ok] == sent + 1);
}

TEST_CASE("each waiting sender and requester ends at its own deadline, or when it is cancelled (S15, S77)") {
  constexpr int count = 5'000;
  std::vector<int> late;
  int stopped = 0;
  std::vector<std::stop_source> stops(count);
  Simulation sim;
  auto node = open_node(sim).value();
  const auto full = node.create_queue("full", {.max_messages = 1, .overflow = Overflow::block}).value();
  const auto asked = node.create_queue("asked").value();
  full.send("first").value();
  const MessageId id = asked.send_request("question", {.timeout = 1h}).value().id;
  for (int i = 0; i < count; ++i) {
    const Milliseconds timeout = 20s + Milliseconds(i % 2 == 0 ? i : 2 * count - i);
    const auto ended = [&, i](errc code, errc expected) {
      if (code == errc::cancelled) {
        ++stopped;
        return;
      }
      CHECK(code == expected);
      late.push_back(i);
    };
    const auto stop = i % 5 == 0 ? stops[i].get_token() : std::stop_token();
    if (i % 3 == 0) {
      full.send_request_async("x", {.timeout = timeout, .stop = stop}, [ended](const Result<Sent>& sent) {
        ended(sent.error().code, errc::queue_full);
      });
    } else {
      asked.outcome_async(
          id, {.timeout = timeout, .stop = stop},
          [ended](const Result<RequestOutcome>& told) { ended(told.error().code, errc::timeout); });
    }
  }
  sim.run_for(1s);
  for (auto& stop : stops) stop.request_stop();
  sim.run_for(1s);
  CHECK(stopped == count / 5);
  CHECK(late.empty());
  sim.run_for(60s);
  REQUIRE(late.size() == count - count / 5);
  const auto deadline = [](int i) { return i % 2 == 0 ? i : 2 * count - i; };
  CHECK(std::is_sorted(late.begin(), late.end(), [&](int a, int b) { return deadline(a) < deadline(b); }));
}

TEST_CASE("thousands of sends waiting on a slow disk all time out, at the latest when the sync ends") {
  constexpr int count = 6'000;
  int ended = 0;
  Milliseconds latest{0};
  Simulation sim({.disk = {.log_sync = {2s, 3s}}});
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q").value();
  sim.run_for(10s);
  for (int i = 0; i < count; ++i) {
    const Milliseconds timeout = 100ms + Milliseconds(i % 1'000);
    const SteadyTime before = sim.clock()->steady();
    queue.send_async("x", {.timeout = timeout}, [&, timeout, before](const Result<Sent>& sent) {
      CHECK_FALSE(sent);
      const auto waited = std::chrono::duration_cast<Milliseconds>(sim.clock()->steady() - before);
      CHECK(waited >= timeout);
      latest = std::max(latest, waited - timeout);
      ++ended;
    });
  }
  sim.run_for(5s);
  CHECK(ended == count);
  CHECK(latest <= 3s + 20ms);  // the simulation runs no callbacks during a sync
}

TEST_CASE("a nack batch over many groups does not block other requests, and gets one complete reply (S44)") {
  const Durability durability = GENERATE(Durability::sync, Durability::memory);
  constexpr std::size_t groups = 12;
  std::vector<std::string> order;
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.type = QueueType::fifo, .durability = durability}).value();
  const auto other = node.create_queue("other", {.durability = durability}).value();
  std::vector<Delivery> heads;
  for (std::size_t group = 0; group < groups; ++group) {
    queue.send_each(std::vector<Message>(1'000, {"x", {.group_id = std::to_string(group)}})).value();
    heads.push_back(queue.receive({.max_messages = 1'000}).value().at(0));
  }
  queue.nack_async(heads, {.delay = 0ms}, [&](const Result<std::vector<Result<Returned>>>& results) {
    order.emplace_back("batch");
    REQUIRE(results.value().size() == groups);
    for (const auto& one : *results) CHECK_FALSE(one.value().already_returned);
  });
  other.send_async("y", {}, [&](const Result<Sent>& sent) { order.emplace_back(sent ? "send" : "no"); });
  sim.run_for(1s);
  CHECK(order == std::vector<std::string>{"send", "batch"});
  CHECK(queue.statistics().value().in_flight == 0);
  for (std::size_t group = 0; group < groups; ++group) {
    CHECK(queue.receive().value().at(0).receive_count() == 2);
  }
}

}  // namespace
}  // namespace peerq::testkit
