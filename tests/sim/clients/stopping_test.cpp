// Consumers in virtual time, and how long stopping and closing take when the cluster does not answer.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "peerq/consumer.hpp"
#include "peerq/session.hpp"
#include "peerq/testkit/node.hpp"
#include "sim/spread/three_parts.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// When each attempt of a job began that works for longer than its lease, and fails twice.
std::vector<std::int64_t> attempt_times_in_simulation() {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue jobs = node.create_queue("jobs", {.visibility_timeout = 10s}).value();
  const Queue results = node.create_queue("results").value();
  std::vector<std::int64_t> times;
  const Consumer consumer(jobs, {.concurrency = 2}, [&](const Delivery& job) {
    times.push_back(simulation.scheduler().now().ns);
    simulation.run_for(30s);
    if (job.receive_count() < 3) return retry_in(5min);
    results.send("result").value();
    return done;
  });
  REQUIRE(jobs.send("job"));
  simulation.run_for(15min);
  CHECK(jobs.statistics().value().deleted == 1);
  CHECK(results.statistics().value().ready == 1);
  CHECK(consumer.statistics().leases_lost == 0);
  return times;
}

TEST_CASE("a simulated consumer runs in virtual time, and the seed determines when") {
  const std::vector<std::int64_t> times = attempt_times_in_simulation();
  REQUIRE(times.size() == 3);
  CHECK(std::chrono::round<std::chrono::seconds>(std::chrono::nanoseconds(times[1] - times[0])) == 330s);
  CHECK(attempt_times_in_simulation() == times);
}

TEST_CASE("a simulated consumer ends with its process, and the next one handles the rest") {
  testkit::Simulation simulation;
  int handled = 0;
  const auto count = [&](const Delivery&) { ++handled; };
  {
    Node node = testkit::open_node(simulation).value();
    const Queue jobs = node.create_queue("jobs").value();
    REQUIRE(jobs.send_each(std::vector<Message>(10, Message{"job", {}})));
    const Consumer consumer(jobs, {.concurrency = 4}, count);
    REQUIRE(
        simulation.scheduler().run_until([&] { return handled == 2; }, simulation.scheduler().now() + 1s));
    simulation.cut_power();
  }
  CHECK(handled == 2);
  simulation.boot();
  Node node = testkit::open_node(simulation).value();
  const Queue jobs = node.open_queue("jobs").value();
  const Consumer consumer(jobs, count);
  simulation.run_for(2min);
  CHECK(jobs.statistics().value().deleted == 10);
  CHECK(node.close());
}

TEST_CASE("a client stops and closes within 3 s although its server is frozen (S93)") {
  const std::string how = GENERATE("stop", "stop_within", "stop_async", "destructor", "close");
  const bool succeeds = GENERATE(true, false);
  CAPTURE(how, succeeds);
  testkit::SimCluster cluster({.peers = 1, .full_stack = true});
  testkit::SimScheduler& scheduler = cluster.scheduler();
  REQUIRE(cluster.start(0));
  REQUIRE(cluster.leader());
  REQUIRE(cluster.node(0).add_user("admin", {.administrator = true}));
  const Queue local = cluster.node(0).create_queue("jobs").value();
  REQUIRE(local.send_each(std::vector<Message>(2, Message{"job", {}})));
  Client client = cluster.connect("admin", {0}).value();
  std::vector<errc> errors;
  const ConsumerOptions options{.prefetch = 4,
                                .on_error = [&](const Error& error) { errors.push_back(error.code); }};
  std::optional<Consumer> consumer;
  consumer.emplace(client.open_queue("jobs").value(), options, [&](const Delivery&) {
    cluster.set_paused(0, true);
    return succeeds;
  });
  REQUIRE(scheduler.run_until([&] { return cluster.is_paused(0); }, scheduler.now() + 1s));
  const SteadyTime began = scheduler.now();
  bool has_stopped = false;
  if (how == "stop") consumer->stop();
  if (how == "stop_within") CHECK(consumer->stop_within(1min).error() == errc::timeout);
  if (how == "destructor") consumer.reset();
  if (how == "stop_async") {
    consumer->stop_async(1min, [&](const Result<void>&) { has_stopped = true; });
    CHECK(scheduler.run_until([&] { return has_stopped; }, began + 1min));
  }
  CHECK(client.close());
  consumer.reset();
  CHECK(scheduler.now() - began < 3s);
  CHECK(errors == std::vector{errc::timeout});
  cluster.set_paused(0, false);
  scheduler.run_for(40s);
  const QueueStatistics statistics = local.statistics().value();
  CHECK(statistics.ready + statistics.deleted == 2);
}

TEST_CASE("the last peer stops and closes within 3 s (S93)") {
  const bool is_spread = GENERATE(false, true);
  const std::size_t after_leader = GENERATE(0U, 1U);
  CAPTURE(is_spread, after_leader);
  ThreeParts test;
  testkit::SimScheduler& scheduler = test.cluster.scheduler();
  const std::size_t last = (test.peer + after_leader) % 3;
  Node& node = test.cluster.node(last);
  const Queue queue = (is_spread ? node.open_queue("q") : node.create_queue("shared")).value();
  REQUIRE(queue.send("job"));
  Consumer consumer(queue, [&](const Delivery&) {
    CHECK(test.cluster.close((last + 1) % 3));
    CHECK(test.cluster.close((last + 2) % 3));
  });
  REQUIRE(scheduler.run_until([&] { return consumer.statistics().handled == 1; }, scheduler.now() + 1min));
  const SteadyTime began = scheduler.now();
  consumer.stop();
  CHECK(test.cluster.close(last).error() == Error());
  CHECK(scheduler.now() - began < 3s);
}

TEST_CASE("a closing peer stores the sends that it has accepted, wherever they go (S93)") {
  ThreeParts test;
  const std::size_t closing = (test.peer + GENERATE(0U, 1U)) % 3;
  Node& node = test.cluster.node(closing);
  const Session session = node.open_session().value();
  const std::vector queues{node.open_queue("q").value(), node.create_queue("shared").value(),
                           node.create_queue("new", spread_over(3)).value()};
  std::uint64_t number = 0;
  int stored = 0;
  const auto count = [&](const Result<Sent>& sent) { stored += sent ? 1 : 0; };
  for (const Queue& queue : queues) {
    for (int i = 0; i < 10; ++i) {
      queue.send_async("plain", {}, count);
      queue.in(session.request(++number)).send_async("in a session", {}, count);
    }
  }
  CHECK(test.cluster.close(closing));
  CHECK(stored == 60);
  Node& other = test.cluster.node((closing + 1) % 3);
  for (const Queue& queue : queues)
    CHECK(other.open_queue(queue.name()).value().statistics().value().ready == 20);
}

TEST_CASE("a closing peer refuses new sends, so a busy producer cannot prolong the close (S93)") {
  ThreeParts test;
  const std::size_t closing = (test.peer + GENERATE(0U, 1U)) % 3;
  Node& node = test.cluster.node(closing);
  const Queue busy = node.create_queue("shared").value();
  // The close waits for this send while the new queue's parts learn of the session.
  const Session session = node.open_session().value();
  const Queue spread = node.create_queue("new", spread_over(3)).value();
  spread.in(session.request(1)).send_async("earlier", {}, [](const Result<Sent>& sent) { CHECK(sent); });
  std::vector<errc> results;
  std::function<void()> send_next = [&] {
    busy.send_async("job", {}, [&](const Result<Sent>& sent) {
      results.push_back(sent.error().code);
      if (sent) send_next();
    });
  };
  send_next();
  CHECK(test.cluster.close(closing));
  CHECK(results == std::vector{errc::ok, errc::closed});
}

TEST_CASE("a closing peer that cannot store an accepted send does not report success (S93)") {
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  const std::size_t closing = (cluster.leader().value() + GENERATE(0U, 1U)) % 3;
  const Queue queue = cluster.node(closing).create_queue("jobs").value();
  cluster.kill((closing + 1) % 3);
  cluster.kill((closing + 2) % 3);
  Error error;
  queue.send_async("job", {}, [&](const Result<Sent>& sent) { error = sent.error(); });
  CHECK(cluster.close(closing).error() == errc::timeout);
  CHECK(error != errc::ok);
}

TEST_CASE("a consumer without on_error logs a repeated error once in a while") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue jobs = node.create_queue("jobs", {.visibility_timeout = 2s}).value();
  REQUIRE(jobs.send("its delay is refused"));
  const Consumer consumer(jobs, [](const Delivery&) { return retry_in(Milliseconds::max()); });
  simulation.run_for(15s);
  CHECK(consumer.statistics().handled > 5);
  std::vector<std::string> lines = simulation.observer()->lines(LogLevel::warning);
  // The leases expire, so each attempt after the third is announced too.
  std::erase_if(lines,
                [](const std::string& line) { return line.starts_with("queue jobs: starting attempt"); });
  REQUIRE(lines.size() == 2);
  CHECK(lines.front().starts_with("queue jobs: the consumer met an error: "));
}

}  // namespace
}  // namespace peerq::test
