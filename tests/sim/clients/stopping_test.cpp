// Consumers in virtual time, and how long stopping and closing take when the cluster does not answer.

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
#include "sim/node_rig.hpp"
#include "sim/spread/three_parts.hpp"

namespace peerq::test {
namespace {

/// When each attempt of a job began that works for longer than its lease, and fails twice.
std::vector<std::int64_t> attempt_times_in_simulation() {
  NodeRig rig;
  const Queue jobs = rig.create("jobs", {.visibility_timeout = 10s});
  const Queue results = rig.create("results");
  std::vector<std::int64_t> times;
  const Consumer consumer(jobs, {.concurrency = 2}, [&](const Delivery& job) {
    times.push_back(rig.now().ns);
    rig.run_for(30s);
    if (job.receive_count() < 3) return retry_in(5min);
    results.send("result").value();
    return done;
  });
  REQUIRE(jobs.send("job"));
  rig.run_for(15min);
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
  NodeRig rig;
  int handled = 0;
  const auto count = [&](const Delivery&) { ++handled; };
  {
    const Queue jobs = rig.create("jobs");
    REQUIRE(jobs.send_each(std::vector<Message>(10, Message{"job", {}})));
    const Consumer consumer(jobs, {.concurrency = 4}, count);
    REQUIRE(rig.run_until([&] { return handled == 2; }));
    rig.cut_power();
  }
  CHECK(handled == 2);
  rig.start();
  const Consumer consumer(rig.queue("jobs"), count);
  rig.run_for(2min);
  CHECK(rig.counts("jobs").deleted == 10);
  CHECK(rig.node->close());
}

TEST_CASE("a client stops and closes within 3 s although its server is frozen (S93)") {
  const std::string how = GENERATE("stop", "stop_within", "stop_async", "destructor", "close");
  const bool succeeds = GENERATE(true, false);
  CAPTURE(how, succeeds);
  SimRig rig({.peers = 1, .full_stack = true});
  const Queue local = rig.create("jobs");
  REQUIRE(local.send_each(std::vector<Message>(2, Message{"job", {}})));
  Client& client = rig.add_client({0});
  std::vector<errc> errors;
  const ConsumerOptions options{.prefetch = 4,
                                .on_error = [&](const Error& error) { errors.push_back(error.code); }};
  std::optional<Consumer> consumer;
  consumer.emplace(client.open_queue("jobs").value(), options, [&](const Delivery&) {
    rig.set_paused(0, true);
    return succeeds;
  });
  REQUIRE(rig.run_until([&] { return rig.is_paused(0); }));
  const SteadyTime began = rig.now();
  bool has_stopped = false;
  if (how == "stop") consumer->stop();
  if (how == "stop_within") CHECK(consumer->stop_within(1min).error() == errc::timeout);
  if (how == "destructor") consumer.reset();
  if (how == "stop_async") {
    consumer->stop_async(1min, [&](const Result<void>&) { has_stopped = true; });
    CHECK(rig.run_until([&] { return has_stopped; }));
  }
  CHECK(client.close());
  consumer.reset();
  CHECK(rig.now() - began < 3s);
  CHECK(errors == std::vector{errc::timeout});
  rig.set_paused(0, false);
  rig.run_for(40s);
  const QueueStatistics statistics = local.statistics().value();
  CHECK(statistics.ready + statistics.deleted == 2);
}

constexpr Milliseconds slow_sync = 100ms;

/// Three peers whose syncs are slow, and a queue that is used in the given way.
struct SlowSyncs : SimRig {
  explicit SlowSyncs(const std::string& way) : SimRig({.full_stack = true, .spread = true}) {
    QueueOptions options = way.contains("spread") ? spread_over(3) : QueueOptions();
    options.max_receives = 1;
    run_for(2s);
    observed = prepare("jobs", options);
    run_for(2s);
    const std::size_t peer = nth(way.contains("follower") ? 1 : 0);
    used = way.contains("client") ? client_queue("jobs", {peer}) : queue_at(peer, "jobs");
    for (std::size_t each = 0; each < 3; ++each) {
      for (testkit::SimDisk* disk : disks(each)) disk->set_log_sync({slow_sync, slow_sync});
    }
  }

  std::optional<Queue> observed;
  std::optional<Queue> used;
};

// A simulated sync holds up the test itself, so whatever must happen during one is an event.

TEST_CASE("a message that is granted during a stop is durably back when the stop ends (S23, S93)") {
  NodeRig rig({.disk = {.log_sync = {slow_sync, slow_sync}}});
  const Queue jobs = rig.create("jobs", {.max_receives = 1});
  Consumer consumer(jobs, [](const Delivery&) { FAIL_CHECK("the job ran"); });
  rig.run_for(1s);
  std::optional<std::uint64_t> synced_at_stop;
  const auto note = [&](const Result<void>&) { synced_at_stop = rig.disk().synced(data_shard).value; };
  rig.scheduler().after(slow_sync / 2, [&] { consumer.stop_async(1min, note); });
  jobs.send_async("job", {}, [](const Result<Sent>&) {});
  rig.run_for(1s);
  CHECK(synced_at_stop == rig.disk().synced(data_shard).value);
  CHECK(jobs.receive().value().at(0).attempt() == 2);
}

TEST_CASE("a stopped consumer leaves no lease, however it reaches its queue (S23, S93)") {
  const std::string way =
      GENERATE("leader", "follower", "client", "client of a follower", "spread", "client of a spread queue");
  SlowSyncs rig(way);
  // A follower's client moves to the leader meanwhile, and so cancels a receive that it means to repeat.
  for (const Milliseconds delay : {slow_sync / 4, slow_sync / 2, slow_sync * 3 / 2}) {
    CAPTURE(way, delay);
    REQUIRE(rig.observed->send("job"));
    rig.run_for(1s);
    Consumer consumer(*rig.used, {.on_error = [](const Error& error) { FAIL_CHECK(error.text()); }},
                      [](const Delivery&) {});
    rig.after(delay, [&] { consumer.stop_async(1min, [](const Result<void>&) {}); });
    rig.run_for(delay);
    consumer.stop();
    CHECK(rig.observed->statistics().value().in_flight == 0);
    rig.run_for(1s);
    const QueueStatistics statistics = rig.observed->statistics().value();
    CHECK(statistics.ready + statistics.deleted == statistics.sent);
  }
}

TEST_CASE("an idle consumer stops without waiting for a sync (S93)") {
  const std::string way = GENERATE("leader", "client of a follower", "spread");
  CAPTURE(way);
  SlowSyncs rig(way);
  Consumer consumer(*rig.used, [](const Delivery&) {});
  rig.run_for(1s);
  const SteadyTime began = rig.now();
  consumer.stop();
  CHECK(rig.now() - began < slow_sync);
}

TEST_CASE("a cancelled receive ends although its release cannot be committed (S23)") {
  SlowSyncs rig("leader");
  REQUIRE(rig.observed->send("job"));
  std::stop_source stop;
  rig.after(slow_sync / 2, [&] { stop.request_stop(); });
  rig.after(slow_sync * 3 / 2, [&] { rig.isolate(rig.first); });
  const SteadyTime began = rig.now();
  CHECK(rig.used->receive({.wait = 20s, .stop = stop.get_token()}).error() == errc::cancelled);
  CHECK(rig.now() - began < 3s);
}

TEST_CASE("a close ends a cancelled receive that waits for its release (S23, S93)") {
  NodeRig rig({.disk = {.log_sync = {slow_sync, slow_sync}}});
  const Queue jobs = rig.create("jobs");
  REQUIRE(jobs.send("job"));
  std::stop_source stop;
  Error error;
  jobs.receive_async({.stop = stop.get_token()}, [&](const auto& received) { error = received.error(); });
  rig.scheduler().after(slow_sync / 2, [&] { stop.request_stop(); });
  rig.run_for(slow_sync / 2);
  rig.close();
  CHECK(error == errc::cancelled);
  rig.start();
  CHECK(rig.counts("jobs").ready == 1);
}

TEST_CASE("the last peer stops and closes within 3 s (S93)") {
  const bool is_spread = GENERATE(false, true);
  const std::size_t after_leader = GENERATE(0U, 1U);
  CAPTURE(is_spread, after_leader);
  ThreeParts rig;
  const std::size_t last = rig.nth(after_leader);
  Node& node = rig.node(last);
  const Queue queue = (is_spread ? node.open_queue("q") : node.create_queue("shared")).value();
  REQUIRE(queue.send("job"));
  Consumer consumer(queue, [&](const Delivery&) {
    CHECK(rig.close((last + 1) % 3));
    CHECK(rig.close((last + 2) % 3));
  });
  REQUIRE(rig.run_until([&] { return consumer.statistics().handled == 1; }));
  const SteadyTime began = rig.now();
  consumer.stop();
  CHECK(rig.close(last).error() == Error());
  CHECK(rig.now() - began < 3s);
}

TEST_CASE("a closing peer stores the sends that it has accepted, wherever they go (S93)") {
  ThreeParts rig;
  const std::size_t closing = rig.nth(GENERATE(0U, 1U));
  Node& node = rig.node(closing);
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
  CHECK(rig.close(closing));
  CHECK(stored == 60);
  for (const Queue& queue : queues)
    CHECK(rig.queue_at((closing + 1) % 3, queue.name()).statistics().value().ready == 20);
}

TEST_CASE("a closing peer refuses new sends, so a busy producer cannot prolong the close (S93)") {
  ThreeParts rig;
  const std::size_t closing = rig.nth(GENERATE(0U, 1U));
  Node& node = rig.node(closing);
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
  CHECK(rig.close(closing));
  CHECK(results == std::vector{errc::ok, errc::closed});
}

TEST_CASE("a closing peer that cannot store an accepted send does not report success (S93)") {
  SimRig rig({.full_stack = true});
  const std::size_t closing = rig.nth(GENERATE(0U, 1U));
  const Queue queue = rig.node(closing).create_queue("jobs").value();
  rig.kill((closing + 1) % 3);
  rig.kill((closing + 2) % 3);
  Error error;
  queue.send_async("job", {}, [&](const Result<Sent>& sent) { error = sent.error(); });
  CHECK(rig.close(closing).error() == errc::timeout);
  CHECK(error != errc::ok);
}

TEST_CASE("a consumer without on_error logs a repeated error once in a while") {
  NodeRig rig;
  const Queue jobs = rig.create("jobs", {.visibility_timeout = 2s});
  REQUIRE(jobs.send("its delay is refused"));
  const Consumer consumer(jobs, [](const Delivery&) { return retry_in(Milliseconds::max()); });
  rig.run_for(15s);
  CHECK(consumer.statistics().handled > 5);
  std::vector<std::string> lines = rig.observer()->lines(LogLevel::warning);
  // The leases expire, so each attempt after the third is announced too.
  std::erase_if(lines,
                [](const std::string& line) { return line.starts_with("queue jobs: starting attempt"); });
  REQUIRE(lines.size() == 2);
  CHECK(lines.front().starts_with("queue jobs: the consumer met an error: "));
}

}  // namespace
}  // namespace peerq::test
