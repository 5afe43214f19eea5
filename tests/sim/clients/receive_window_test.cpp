// A consumer receives ahead and deletes in batches as far as its jobs are quick (S126), in virtual time.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <numeric>
#include <optional>
#include <string>
#include <vector>

#include "api/consumer/receive_window.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/cluster.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test::receive_window {
namespace {

using namespace std::chrono_literals;

int number_of(const Delivery& job) { return std::stoi(std::string(job.body().substr(0, 8))); }

std::vector<int> numbers_below(int end) {
  std::vector<int> numbers(static_cast<std::size_t>(end));
  std::iota(numbers.begin(), numbers.end(), 0);
  return numbers;
}

void send_numbers(const Queue& queue, int count, std::size_t bytes = 8, const SendOptions& options = {}) {
  std::vector<Message> batch;
  for (int number = 0; number < count; ++number) {
    batch.push_back({std::to_string(number), options});
    batch.back().body.resize(bytes, ' ');
    if (number + 1 < count && batch.size() < 10 + 10'000 / bytes / 4) continue;
    REQUIRE(all_succeeded(queue.send_each(batch)));
    batch.clear();
  }
}

/// A sync takes 1.2 ms. Nothing else takes any time, unless a handler calls `run_for`.
const testkit::SimulationOptions instant_machine{
    .disk = {.log_sync = {1'200us, 1'200us}},
    .executor = {.delays = {.core = {0us, 0us}, .writer = {0us, 0us}, .callback = {0us, 0us}}}};

/// A node whose queue has the messages "0", "1" and so on.
struct Backlog {
  explicit Backlog(int count, const QueueOptions& options = {})
      : queue(node.create_queue("jobs", options).value()) {
    send_numbers(queue, count);
  }

  /// Notes each job in `started`, and then calls `work` with its number.
  Consumer consume(
      std::function<void(int)> work = [](int) {}, ConsumerOptions options = {}) {
    return {queue, std::move(options), [this, then = std::move(work)](const Delivery& job) {
              started.push_back(number_of(job));
              then(started.back());
            }};
  }
  void run_until_started(std::size_t jobs) {
    REQUIRE(simulation.scheduler().run_until([&] { return started.size() >= jobs; }, now() + 1min));
  }
  SteadyTime now() { return simulation.scheduler().now(); }
  std::uint64_t commits() { return simulation.disk().facts().commits; }
  /// A blocking call could wait for a commit, and make the job slow.
  void look(std::function<void(const QueueStatistics&)> note) const {
    queue.statistics_async([then = std::move(note)](const auto& now) { then(now.value()); },
                           RunOn::any_thread);
  }
  QueueStatistics counts() const { return queue.statistics().value(); }

  testkit::Simulation simulation{instant_machine};
  Node node = testkit::open_node(simulation).value();
  Queue queue;
  std::vector<int> started;
};

/// A peer, and a client that stands for another process. No handler runs during a simulated sync, so a long
/// one would make the jobs look slow.
struct TwoProcesses {
  Node& start() {
    REQUIRE(cluster.start(0));
    REQUIRE(cluster.leader());
    REQUIRE(cluster.node(0).add_user("admin", {.administrator = true}));
    return cluster.node(0);
  }
  void run_for(std::chrono::nanoseconds time) { cluster.scheduler().run_for(time); }
  SteadyTime now() { return cluster.scheduler().now(); }

  testkit::SimCluster cluster{{.peers = 1,
                               .links = {.delay = {50us, 50us}},
                               .disk = {.log_sync = {100us, 100us}},
                               .executor = instant_machine.executor,
                               .full_stack = true,
                               .spread = true}};
  Node& node = start();
  Client client = cluster.connect("admin", {0}).value();
};

TEST_CASE("S126 handlers that take no time get their jobs in order, with one sync for fifty or more") {
  constexpr int jobs = 3'000;
  Backlog test(jobs, {.max_receives = GENERATE(0U, 3U)});
  const std::uint64_t before = test.commits();
  std::uint64_t leased_max = 0;
  Consumer consumer = test.consume([&](int number) {
    if (number % 100 != 0) return;
    test.look(
        [&](const auto& now) { leased_max = std::max(leased_max, now.received - test.started.size()); });
  });
  REQUIRE(consumer.drain({.timeout = 1min}));
  CHECK(test.commits() - before <= jobs / 50);
  CHECK(leased_max <= 256);
  CHECK(test.started == numbers_below(jobs));
  CHECK(test.counts().received == jobs);
  CHECK(test.counts().deleted == jobs);
}

TEST_CASE("S126 jobs as long as a commit are received ahead, and longer ones are leased one by one") {
  const auto job_time = GENERATE(1ms, 3ms, 20ms);
  CAPTURE(job_time.count());
  Backlog test(200);
  std::uint64_t leased_max = 0;
  const Consumer consumer = test.consume([&](int) {
    test.look([&](const auto& now) { leased_max = std::max(leased_max, now.in_flight); });
    test.simulation.run_for(job_time);
  });
  test.run_until_started(200);
  CHECK((leased_max > 1) == (job_time == 1ms));
  CHECK(test.counts().received == 200);
}

TEST_CASE("S126 a slow executor counts as a slow job") {
  Backlog test(100);
  const auto later = [&](Task task) { test.simulation.scheduler().after(15ms, std::move(task)); };
  Consumer consumer = test.consume([](int) {}, {.executor = later});
  REQUIRE(consumer.drain({.timeout = 1min}));
  CHECK(test.counts().received == 100);
}

TEST_CASE("S126 the window stays closed where a lease costs something, and with a prefetch of 0") {
  const std::string kind =
      GENERATE("fifo", "unique", "rate", "group rate", "in flight", "in flight per group", "short lease",
               "one attempt", "two attempts", "prefetch", "ordinary");
  CAPTURE(kind);
  QueueOptions options;
  if (kind == "fifo") options.type = QueueType::fifo;
  if (kind == "unique") options.deduplication_mode = DeduplicationMode::keep_first;
  if (kind == "rate") options.rate = RateLimit::per_second(100'000);
  if (kind == "group rate") options.group_rate = RateLimit::per_second(100'000);
  if (kind == "in flight") options.max_in_flight = 500;
  if (kind == "in flight per group") options.max_in_flight_per_group = 500;
  if (kind == "short lease") options.visibility_timeout = 999ms;
  if (kind.ends_with("attempt") || kind.ends_with("attempts")) options.max_receives = kind[0] == 'o' ? 1 : 2;
  Backlog test(0, options);
  send_numbers(test.queue, 60, 8, {.group_id = "all"});
  std::uint64_t leased_max = 0;
  Consumer consumer = test.consume([&](int) { leased_max = std::max(leased_max, test.counts().in_flight); },
                                   {.prefetch = kind == "prefetch" ? std::optional(0U) : std::nullopt});
  REQUIRE(consumer.drain({.timeout = 1min}));
  CHECK((leased_max > 1) == (kind == "ordinary"));
}

TEST_CASE("S126 a slow job after quick ones holds nothing up, and the order stays") {
  Backlog test(1'000);
  const bool has_idle_worker = GENERATE(false, true);
  QueueStatistics at_start;
  QueueStatistics later;
  std::vector<Delivery> taken_elsewhere;
  Consumer consumer = test.consume([&](int number) {
    if (number != 600) return;
    at_start = test.counts();
    test.simulation.run_for(14ms);
    later = test.counts();
    if (has_idle_worker) taken_elsewhere = test.queue.receive({.max_messages = 1'000}).value();
    test.simulation.run_for(1s);
  });
  test.run_until_started(has_idle_worker ? 601 : 1'000);
  test.simulation.run_for(2s);
  CHECK(at_start.received > 601);
  CHECK(at_start.deleted < 600);
  CHECK(later.in_flight == 1);
  CHECK(later.deleted == 600);
  CHECK(taken_elsewhere.size() == (has_idle_worker ? 399 : 0));
  CHECK(test.started == numbers_below(has_idle_worker ? 601 : 1'000));
  CHECK(test.counts().redelivered == 0);
}

TEST_CASE("S126 after an idle second, a burst of jobs is left to other workers again") {
  Backlog test(1'000);
  const Consumer consumer = test.consume([&](int) {
    if (test.started.size() > 1'000) test.simulation.run_for(50ms);
  });
  test.run_until_started(1'000);
  test.simulation.run_for(1'100ms);
  send_numbers(test.queue, 8);
  test.run_until_started(1'008);
  CHECK(test.counts().received == 1'008);
}

TEST_CASE("S126 a window covers the commit of its refill, but its last job has time to spare") {
  const auto [commit, size] = GENERATE(table<Milliseconds, std::size_t>({{1ms, 2}, {2ms, 4}, {30ms, 7}}));
  Backlog test(1);
  detail::ReceiveWindow window(test.queue, std::nullopt);
  window.set_options({});
  window.note_receive(1, test.queue.receive().value(), /*holds_risk=*/false);
  window.note_delete(commit);
  for (int job = 0; job < 20; ++job) window.end_turn(test.now() + job * 1ms, test.now() + (job + 1) * 1ms);
  CHECK(window.size() == size);
}

TEST_CASE("S126 a fixed window keeps its messages behind a slow job, but not its deletes") {
  Backlog test(100);
  QueueStatistics later;
  Consumer consumer = test.consume(
      [&](int number) {
        if (number != 50) return;
        test.simulation.run_for(1s);
        later = test.counts();
      },
      {.prefetch = 8});
  REQUIRE(consumer.drain({.timeout = 1min}));
  CHECK(later.in_flight == 9);
  CHECK(later.deleted == 50);
  CHECK(test.counts().received == 100);
}

TEST_CASE("S126 a handler's own pause, purge, cancel or urgent send acts before the next job") {
  const std::string call = GENERATE("pause", "purge", "cancel", "send", "publish", "transaction");
  CAPTURE(call);
  Backlog test(0);
  const Topic topic = test.node.declare_topic("news").value();
  topic.subscribe("jobs").value();
  send_numbers(test.queue, 501);
  const MessageId next = test.queue.send("501").value().id;
  test.queue.send("502").value();
  const Consumer consumer = test.consume([&](int number) {
    if (number != 500) return;
    CHECK(test.counts().received == 503);
    const SendOptions urgent{.priority = 5};
    if (call == "pause") test.queue.pause().value();
    if (call == "purge") test.queue.purge().value();
    if (call == "cancel") test.queue.cancel_running(next).value();
    if (call == "send") test.queue.send("-1", urgent).value();
    if (call == "publish") topic.publish("-1", urgent).value();
    if (call == "transaction") test.node.transact(Transaction().send(test.queue, "-1", urgent)).value();
  });
  test.simulation.run_for(1s);
  std::vector<int> expected = numbers_below(501);
  if (call == "cancel") expected.push_back(502);
  if (call == "send" || call == "publish" || call == "transaction")
    expected.insert(expected.end(), {-1, 501, 502});
  CHECK(test.started == expected);
  CHECK(test.counts().in_flight == 0);
}

TEST_CASE("S126 a send that is not more urgent leaves the window open") {
  Backlog test(500);
  // No handler runs during a simulated sync, so long ones after the sends would make the jobs look slow.
  test.simulation.disk().set_log_sync({10us, 10us});
  std::uint64_t leased_max = 0;
  const Consumer consumer = test.consume([&](int number) {
    test.look([&](const auto& now) { leased_max = std::max(leased_max, now.in_flight); });
    if (number >= 0) test.queue.send_async("-1", {}, [](const Result<Sent>& sent) { CHECK(sent); });
  });
  test.run_until_started(1'000);
  CHECK(leased_max > 16);
  CHECK(test.counts().received == 1'000);
}

TEST_CASE("S126 another process's purge acts within 10 ms") {
  TwoProcesses test;
  const Queue queue = test.node.create_queue("jobs").value();
  send_numbers(queue, 2'000);
  SteadyTime purged_at;
  SteadyTime last_start;
  const Consumer consumer(test.client.open_queue("jobs").value(), [&](const Delivery& job) {
    last_start = test.now();
    if (number_of(job) > 500) test.run_for(3ms);
    if (number_of(job) != 500) return;
    queue.purge().value();  // through the node, which the client does not notice
    purged_at = test.now();
  });
  test.run_for(1s);
  CHECK(last_start > purged_at);
  CHECK(last_start - purged_at <= 10ms);
  CHECK(queue.statistics().value().in_flight == 0);
}

TEST_CASE("S126 every way of stopping sends the deletes that wait, and returns the window unseen") {
  const std::string how = GENERATE("stop", "stop_async", "destructor", "close");
  CAPTURE(how);
  Backlog test(1'000);
  std::optional<Consumer> consumer = test.consume();
  test.run_until_started(600);
  if (how == "stop") consumer->stop();
  if (how == "destructor") consumer.reset();
  if (how == "stop_async") {
    bool has_stopped = false;
    consumer->stop_async(1s, [&](const Result<void>&) { has_stopped = true; });
    REQUIRE(test.simulation.scheduler().run_until([&] { return has_stopped; }, test.now() + 1s));
  }
  if (how == "close") REQUIRE(test.node.close());
  test.simulation.cut_power();
  consumer.reset();
  { const Node ended = std::move(test.node); }
  test.simulation.boot();
  Node node = testkit::open_node(test.simulation).value();
  const Queue queue = node.open_queue("jobs").value();
  const QueueStatistics counts = queue.statistics().value();
  CHECK(counts.received > test.started.size() + 1);
  CHECK(counts.deleted == test.started.size());
  const auto rest = queue.receive({.max_messages = 1'000}).value();
  CHECK(rest.size() == 1'000 - test.started.size());
  CHECK(std::ranges::all_of(rest, [](const Delivery& job) { return job.receive_count() == 1; }));
}

TEST_CASE("S126 a delete that is refused is reported, and the others of its batch succeed") {
  Backlog test(1'000);
  test.simulation.disk().set_log_sync({10us, 10us});
  std::vector<errc> errors;
  std::optional<Delivery> stolen;
  const auto note = [&](const Error& error) { errors.push_back(error.code); };
  const Consumer consumer(test.queue, {.on_error = note}, [&](const Delivery& job) {
    if (number_of(job) != 500) return;
    // Another receiver gets the message while its handler is still quick.
    job.extend(1ms).value();
    test.simulation.run_for(3ms);
    for (const Delivery& other : test.queue.receive({.max_messages = 1'000}).value()) {
      if (number_of(other) == 500) {
        stolen = other;
      } else {
        test.queue.release_async(other, [](const auto&) {});
      }
    }
  });
  test.simulation.run_for(1s);
  REQUIRE(stolen);
  CHECK(errors == std::vector{errc::stale_receipt});
  CHECK(test.counts().deleted == 999);
  CHECK(consumer.status());
}

TEST_CASE("S126 deletes in a bounded queue wait for a batch only if its senders wait for room") {
  const Overflow overflow = GENERATE(Overflow::reject, Overflow::drop_oldest, Overflow::block);
  Backlog test(1'000, {.max_messages = 1'000, .overflow = overflow});
  QueueStatistics later;
  Consumer consumer = test.consume([&](int number) {
    if (number != 600) return;
    test.simulation.run_for(4ms);
    later = test.counts();
  });
  REQUIRE(consumer.drain({.timeout = 1min}));
  CHECK(later.received > 601);
  CHECK((later.deleted < 600) == (overflow == Overflow::block));
}

TEST_CASE("S126 a job that sends to its own full queue gets the room of the one before") {
  Backlog test(15, {.max_messages = 16, .overflow = GENERATE(Overflow::reject, Overflow::block)});
  int sends = 0;
  int stored = 0;
  const SteadyTime began = test.now();
  const Consumer consumer = test.consume([&](int) {
    if (++sends <= 200 && test.queue.send("0")) ++stored;
  });
  test.run_until_started(215);
  CHECK(stored == 200);
  CHECK(test.now() - began < 215 * 3ms);
}

TEST_CASE("S126 a window holds at most 2 MiB") {
  Backlog test(0);
  send_numbers(test.queue, 60, 250'000);
  std::uint64_t ahead_max = 0;
  Consumer consumer = test.consume([&](int) {
    test.simulation.run_for(10us);
    ahead_max = std::max(ahead_max, test.counts().received - test.started.size());
  });
  REQUIRE(consumer.drain({.timeout = 1min}));
  CHECK(ahead_max >= 4);
  CHECK(ahead_max <= 8);
}

TEST_CASE("S126 a client gets batches too, also from a spread queue and with several handlers") {
  TwoProcesses test;
  const bool is_spread = GENERATE(false, true);
  const std::uint32_t concurrency = GENERATE(1U, 4U);
  CAPTURE(is_spread, concurrency);
  const QueueOptions spread{.partitions = 4, .placement = QueuePlacement::spread};
  const Queue queue = test.node.create_queue("jobs", is_spread ? spread : QueueOptions()).value();
  send_numbers(queue, 1'000);
  const auto commits = [&test] { return test.cluster.observer(0).counter("log.commits"); };
  const std::uint64_t before = commits();
  std::vector<int> started;
  Consumer consumer(test.client.open_queue("jobs").value(), {.concurrency = concurrency},
                    [&](const Delivery& job) { started.push_back(number_of(job)); });
  REQUIRE(consumer.drain({.timeout = 1min}));
  CHECK(commits() - before < 1'000 / concurrency / 2);
  if (is_spread) std::ranges::sort(started);
  CHECK(started == numbers_below(1'000));
  CHECK(queue.statistics().value().received == 1'000);
}

TEST_CASE("S126 a job that keeps crashing is parked alone, and its neighbours lose one attempt") {
  const int poison = GENERATE(300, 520);
  testkit::Simulation simulation(instant_machine);
  std::map<int, std::uint32_t> attempts;
  int crashes = 0;
  for (bool has_crashed = true; std::exchange(has_crashed, false); simulation.boot()) {
    Node node = testkit::open_node(simulation).value();
    const Queue queue = node.declare_queue("jobs", {.visibility_timeout = 1s, .max_receives = 3}).value();
    send_numbers(queue, crashes == 0 ? 900 : 0);
    const Consumer consumer(queue, [&](const Delivery& job) {
      attempts[number_of(job)] = job.receive_count();
      has_crashed = number_of(job) == poison;
    });
    for (int step = 0; step < 600 && !has_crashed; ++step) {
      // With fresh jobs, the window is wide again when the leases of the last crash end.
      if (step > 195 && step < 205)
        queue.send_each_async(std::vector<Message>(300, Message{"-1"}), {}, [](const auto&) {});
      simulation.scheduler().run_until([&] { return has_crashed; }, simulation.scheduler().now() + 5ms);
    }
    if (has_crashed) {
      REQUIRE(++crashes <= 3);
      simulation.kill();
      continue;
    }
    CHECK(queue.statistics().value().parked == 1);
    CHECK(queue.statistics().value().ready == 0);
    REQUIRE(node.close());
  }
  CHECK(crashes == 3);
  attempts.erase(-1);
  attempts.erase(poison);
  CHECK(attempts.size() == 899);
  CHECK(std::ranges::count_if(attempts, [](const auto& job) { return job.second == 2; }) > 50);
  CHECK(std::ranges::count_if(attempts, [](const auto& job) { return job.second > 2; }) == 0);
}

TEST_CASE("S126 a redelivered job runs with nothing else leased, and its delete does not wait") {
  Backlog test(0);
  test.queue.send("-1").value();
  test.queue.receive().value().at(0).nack({.delay = 22ms}).value();
  send_numbers(test.queue, 3'000);
  std::optional<QueueStatistics> during;
  std::optional<QueueStatistics> after;
  std::size_t position = 0;
  Consumer consumer = test.consume([&](int number) {
    if (during && !after) after = test.counts();
    if (number != -1) return;
    position = test.started.size();
    during = test.counts();
  });
  REQUIRE(consumer.drain({.timeout = 1min}));
  REQUIRE((during && after));
  CHECK(during->received > position + 1);
  CHECK(during->in_flight == 1);
  CHECK(after->deleted == position);
}

TEST_CASE("S126 jobs that a full queue holds back close the window") {
  Backlog test(1'000);
  const Queue next = test.node.create_queue("next", {.max_messages = 1, .overflow = Overflow::block}).value();
  next.send("old").value();
  const Consumer consumer(test.queue, [&](const Delivery& job) {
    if (number_of(job) >= 500) test.node.transact(Transaction().erase(job).send(next, "new")).value();
  });
  test.simulation.run_for(200ms);
  CHECK(consumer.statistics().handled > 500);
  CHECK(consumer.statistics().handled < 510);
}

}  // namespace
}  // namespace peerq::test::receive_window
