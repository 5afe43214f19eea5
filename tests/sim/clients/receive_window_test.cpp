// A consumer receives ahead and deletes in batches as far as its jobs are quick (S126), in virtual time.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "consumer/receive_window.hpp"
#include "peerq/peerq.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test::receive_window {
namespace {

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
struct Backlog : NodeRig {
  explicit Backlog(int count, const QueueOptions& options = {})
      : NodeRig(instant_machine), jobs(create("jobs", options)) {
    send_numbers(jobs, count);
  }

  /// Notes each job in `started`, and then calls `work` with its number.
  Consumer consume(std::function<void(int)> work = [](int) {}, ConsumerOptions options = {}) {
    return {jobs, std::move(options), [this, then = std::move(work)](const Delivery& job) {
              started.push_back(number_of(job));
              then(started.back());
            }};
  }
  void run_until_started(std::size_t count) {
    REQUIRE(run_until([&] { return started.size() >= count; }));
  }
  std::uint64_t commits() { return disk().facts().commits; }
  /// A blocking call could wait for a commit, and make the job slow.
  void look(std::function<void(const QueueStatistics&)> note) const {
    jobs.statistics_async([then = std::move(note)](const auto& seen) { then(seen.value()); },
                          RunOn::any_thread);
  }
  QueueStatistics counts() const { return jobs.statistics().value(); }

  Queue jobs;
  std::vector<int> started;
};

/// For a peer, and a client that stands for another process. No handler runs during a simulated sync, so a
/// long one would make the jobs look slow.
const testkit::SimClusterOptions two_processes{.peers = 1,
                                               .links = {.delay = {50us, 50us}},
                                               .disk = {.log_sync = {100us, 100us}},
                                               .executor = instant_machine.executor,
                                               .full_stack = true,
                                               .spread = true};

TEST_CASE("S126 handlers that take no time get their jobs in order, with one sync for fifty or more") {
  constexpr int jobs = 3'000;
  Backlog rig(jobs, {.max_receives = GENERATE(0U, 3U)});
  const std::uint64_t before = rig.commits();
  std::uint64_t leased_max = 0;
  Consumer consumer = rig.consume([&](int number) {
    if (number % 100 != 0) return;
    rig.look([&](const auto& now) { leased_max = std::max(leased_max, now.received - rig.started.size()); });
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(rig.commits() - before <= jobs / 50);
  CHECK(leased_max <= 256);
  CHECK(rig.started == numbers_below(jobs));
  CHECK(rig.counts().received == jobs);
  CHECK(rig.counts().deleted == jobs);
}

TEST_CASE("S126 jobs of a few commits are received ahead, and longer ones are leased one by one") {
  const auto job_time = GENERATE(1ms, 3ms, 20ms);
  CAPTURE(job_time.count());
  Backlog rig(200);
  std::uint64_t leased_max = 0;
  const Consumer consumer = rig.consume([&](int) {
    rig.look([&](const auto& now) { leased_max = std::max(leased_max, now.in_flight); });
    rig.run_for(job_time);
  });
  rig.run_until_started(200);
  CHECK((leased_max > 1) == (job_time < 10ms));
  CHECK(rig.counts().received == 200);
}

TEST_CASE("S126 a slow executor counts as a slow job") {
  Backlog rig(100);
  const auto later = [&](Task task) { rig.scheduler().after(15ms, std::move(task)); };
  Consumer consumer = rig.consume([](int) {}, {.executor = later});
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(rig.counts().received == 100);
}

TEST_CASE("S126 the window stays closed where a lease costs something, and with a prefetch of 0") {
  const std::string kind = GENERATE("one FIFO group", "keep_last", "low rate", "group rate", "weights",
                                    "in flight", "in flight per group", "short lease", "one attempt",
                                    "two attempts", "prefetch", "ordinary", "keep_first", "high rate");
  CAPTURE(kind);
  QueueOptions options;
  if (kind == "one FIFO group") options.type = QueueType::fifo;
  if (kind == "keep_first") options.deduplication_mode = DeduplicationMode::keep_first;
  if (kind == "keep_last") options.deduplication_mode = DeduplicationMode::keep_last;
  if (kind == "low rate") options.rate = RateLimit::per_second(99);
  if (kind == "high rate") options.rate = RateLimit::per_second(100'000);
  if (kind == "weights") options.priority_mode = PriorityMode::weighted;
  if (kind == "group rate") options.group_rate = RateLimit::per_second(100'000);
  if (kind == "in flight") options.max_in_flight = 500;
  if (kind == "in flight per group") options.max_in_flight_per_group = 500;
  if (kind == "short lease") options.visibility_timeout = 999ms;
  if (kind.ends_with("attempt") || kind.ends_with("attempts")) options.max_receives = kind[0] == 'o' ? 1 : 2;
  Backlog rig(0, options);
  send_numbers(rig.jobs, 60, 8, {.group_id = "all"});
  std::uint64_t leased_max = 0;
  Consumer consumer = rig.consume([&](int) { leased_max = std::max(leased_max, rig.counts().in_flight); },
                                  {.prefetch = kind == "prefetch" ? std::optional(0U) : std::nullopt});
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK((leased_max > 1) == (kind == "ordinary" || kind == "keep_first" || kind == "high rate"));
}

TEST_CASE("S126 the window opens for groups, and holds one message of each FIFO group") {
  const auto [type, groups, limit] =
      GENERATE(table<QueueType, int, std::uint32_t>({{QueueType::standard, 40, 0},
                                                     {QueueType::fifo, 40, 0},
                                                     {QueueType::fifo, 40, 1},
                                                     {QueueType::fifo, 4, 0}}));
  CAPTURE(type, groups, limit);
  Backlog rig(0, {.type = type, .max_in_flight_per_group = limit});
  rig.disk().set_log_sync({10us, 10us});
  std::vector<Message> messages;
  for (const int number : numbers_below(400))
    messages.push_back({std::to_string(number), {.group_id = std::to_string(number % groups)}});
  REQUIRE(all_succeeded(rig.jobs.send_each(messages)));
  std::uint64_t leased_max = 0;
  std::map<int, int> started_of_group;
  Consumer consumer = rig.consume([&](int number) {
    CHECK(started_of_group[number % groups]++ == number / groups);
    rig.look([&](const auto& now) { leased_max = std::max(leased_max, now.in_flight); });
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(std::cmp_greater(leased_max, groups / 4));
  if (type == QueueType::fifo) CHECK(std::cmp_less_equal(leased_max, groups));
}

TEST_CASE("S126 with a rate, the window holds at most the tokens of 10 ms") {
  QueueOptions options{.rate = RateLimit::per_second(2'000)};
  options.rate.burst = 500;
  Backlog rig(500, options);
  std::uint64_t ahead_max = 0;
  Consumer consumer =
      rig.consume([&](int) { ahead_max = std::max(ahead_max, rig.counts().received - rig.started.size()); });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(ahead_max > 1);
  CHECK(ahead_max <= 20);
}

TEST_CASE("S126 a slow job after quick ones holds nothing up, and the order stays") {
  Backlog rig(1'000);
  const bool has_idle_worker = GENERATE(false, true);
  QueueStatistics at_start;
  QueueStatistics later;
  std::vector<Delivery> taken_elsewhere;
  Consumer consumer = rig.consume([&](int number) {
    if (number != 600) return;
    at_start = rig.counts();
    rig.run_for(14ms);
    later = rig.counts();
    if (has_idle_worker) taken_elsewhere = rig.jobs.receive({.max_messages = 1'000}).value();
    rig.run_for(1s);
  });
  rig.run_until_started(has_idle_worker ? 601 : 1'000);
  rig.run_for(2s);
  CHECK(at_start.received > 601);
  CHECK(at_start.deleted < 600);
  CHECK(later.in_flight == 1);
  CHECK(later.deleted == 600);
  CHECK(taken_elsewhere.size() == (has_idle_worker ? 399 : 0));
  CHECK(rig.started == numbers_below(has_idle_worker ? 601 : 1'000));
  CHECK(rig.counts().redelivered == 0);
}

TEST_CASE("S126 after an idle second, a burst of jobs is left to other workers again") {
  Backlog rig(1'000);
  const Consumer consumer = rig.consume([&](int) {
    if (rig.started.size() > 1'000) rig.run_for(50ms);
  });
  rig.run_until_started(1'000);
  rig.run_for(1'100ms);
  send_numbers(rig.jobs, 8);
  rig.run_until_started(1'008);
  CHECK(rig.counts().received == 1'008);
}

TEST_CASE("S126 a window covers the commit of its refill, but its last job has time to spare") {
  const auto [commit, size] = GENERATE(table<Milliseconds, std::size_t>({{1ms, 2}, {2ms, 4}, {30ms, 7}}));
  Backlog rig(1);
  detail::ReceiveWindow window(rig.jobs, std::nullopt);
  window.set_options({});
  window.note_receive(1, rig.jobs.receive().value(), /*holds_risk=*/false, rig.now());
  window.note_delete(commit);
  for (int job = 0; job < 20; ++job) window.end_turn(rig.now() + job * 1ms, rig.now() + (job + 1) * 1ms);
  CHECK(window.size() == size);
}

/// A window whose last receive was full, and whose commits take 1 ms.
struct WindowAlone : Backlog {
  explicit WindowAlone(const QueueOptions& options = {}, std::size_t batch_size = 1)
      : Backlog(0, options), window(jobs, std::nullopt, batch_size) {
    send_numbers(jobs, 1, 8, {.group_id = "group"});
    const std::vector<Delivery> arrived = jobs.receive().value();
    window.set_options(options);
    window.note_turns(arrived);
    window.note_receive(1, arrived, /*holds_risk=*/false, now());
    window.note_delete(1ms);
  }
  std::size_t size_after_quick_turns(int turns) {
    for (; turns > 0; --turns) window.end_turn(now(), now());
    return window.size();
  }

  detail::ReceiveWindow window;
};

TEST_CASE("S126 the window reopens with half as many messages as it has served since it last closed") {
  WindowAlone rig;
  CHECK(rig.size_after_quick_turns(100) == 100);
  rig.window.close();
  CHECK(rig.window.size() == 0);
  CHECK(rig.size_after_quick_turns(1) == 50);
  rig.size_after_quick_turns(9);
  rig.window.close();
  CHECK(rig.size_after_quick_turns(1) == 5);
}

TEST_CASE("S126 the window holds at most 256 messages, or one batch") {
  const auto [batch, size] =
      GENERATE(table<std::size_t, std::size_t>({{1, 256}, {100, 200}, {1'000, 1'000}}));
  CHECK(WindowAlone({}, batch).size_after_quick_turns(300) == size);
}

TEST_CASE("S126 the window of a FIFO queue stays closed if its receives are served by the rules of 0.6.0") {
  CHECK(WindowAlone({.type = QueueType::fifo}).size_after_quick_turns(100) == 0);
}

TEST_CASE("S126 the hold time follows long round trips within its bounds, and falls at once") {
  const auto [round_trip, least, most] = GENERATE(table<Milliseconds, Milliseconds, Milliseconds>(
      {{1ms, 10ms, 10ms}, {20ms, 40ms, 60ms}, {5'000ms, 200ms, 200ms}}));
  WindowAlone rig;
  for (int commit = 0; commit < 100; ++commit) rig.window.note_delete(round_trip);
  CHECK(rig.window.hold() >= least);
  CHECK(rig.window.hold() <= most);
  rig.window.note_delete(1ms);
  CHECK(rig.window.hold() == 10ms);
}

TEST_CASE("S126 the window opens on a slow link") {
  SimRig rig(two_processes);
  send_numbers(rig.create("jobs"), 2'000);
  const Queue queue = rig.client_queue("jobs");
  rig.set_links({.delay = {10ms, 10ms}});
  const SteadyTime began = rig.now();
  std::vector<int> started;
  const Consumer consumer(queue, [&](const Delivery& job) {
    started.push_back(number_of(job));
    rig.run_for(100us);
  });
  REQUIRE(rig.run_until([&] { return started.size() == 2'000; }));
  CHECK(rig.now() - began < 60 * 20ms);
  CHECK(started == numbers_below(2'000));
}

TEST_CASE("S126 a fixed window keeps its messages behind a slow job, but not its deletes") {
  Backlog rig(100);
  QueueStatistics later;
  Consumer consumer = rig.consume(
      [&](int number) {
        if (number != 50) return;
        rig.run_for(1s);
        later = rig.counts();
      },
      {.prefetch = 8});
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(later.in_flight == 9);
  CHECK(later.deleted == 50);
  CHECK(rig.counts().received == 100);
}

TEST_CASE("S126 a handler's own pause, purge, cancel or urgent send acts before the next job") {
  const std::string call = GENERATE("pause", "purge", "cancel", "send", "publish", "transaction");
  CAPTURE(call);
  Backlog rig(0);
  const Topic topic = rig.node->declare_topic("news").value();
  topic.subscribe("jobs").value();
  send_numbers(rig.jobs, 501);
  const MessageId next = rig.jobs.send("501").value().id;
  rig.jobs.send("502").value();
  const Consumer consumer = rig.consume([&](int number) {
    if (number != 500) return;
    CHECK(rig.counts().received == 503);
    const SendOptions urgent{.priority = 5};
    if (call == "pause") rig.jobs.pause().value();
    if (call == "purge") rig.jobs.purge().value();
    if (call == "cancel") rig.jobs.cancel_running(next).value();
    if (call == "send") rig.jobs.send("-1", urgent).value();
    if (call == "publish") topic.publish("-1", urgent).value();
    if (call == "transaction") rig.node->transact(Transaction().send(rig.jobs, "-1", urgent)).value();
  });
  rig.run_for(1s);
  std::vector<int> expected = numbers_below(501);
  if (call == "cancel") expected.push_back(502);
  if (call == "send" || call == "publish" || call == "transaction")
    expected.insert(expected.end(), {-1, 501, 502});
  CHECK(rig.started == expected);
  CHECK(rig.counts().in_flight == 0);
}

TEST_CASE("S126 a send that is not more urgent leaves the window open") {
  Backlog rig(500);
  // No handler runs during a simulated sync, so long ones after the sends would make the jobs look slow.
  rig.disk().set_log_sync({10us, 10us});
  std::uint64_t leased_max = 0;
  const Consumer consumer = rig.consume([&](int number) {
    rig.look([&](const auto& now) { leased_max = std::max(leased_max, now.in_flight); });
    if (number >= 0) rig.jobs.send_async("-1", {}, [](const Result<Sent>& sent) { CHECK(sent); });
  });
  rig.run_until_started(1'000);
  CHECK(leased_max > 16);
  CHECK(rig.counts().received == 1'000);
}

TEST_CASE("S126 under keep_first, any send of the same process closes the window") {
  const auto mode = GENERATE(DeduplicationMode::window, DeduplicationMode::keep_first);
  Backlog rig(500, {.deduplication_mode = mode});
  rig.disk().set_log_sync({10us, 10us});
  Consumer consumer = rig.consume([&](int number) {
    if (number == 250 || number == 251) rig.jobs.send("-1").value();
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK((rig.counts().received > 502) == (mode == DeduplicationMode::keep_first));
}

TEST_CASE("S126 an urgent send that a handler returns is the next job") {
  Backlog rig(503);
  Consumer consumer(rig.jobs, [&](const Delivery& job) {
    rig.started.push_back(number_of(job));
    return number_of(job) == 500 ? done_and(Transaction().send(rig.jobs, "-1", {.priority = 5})) : done;
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  std::vector<int> expected = numbers_below(501);
  expected.insert(expected.end(), {-1, 501, 502});
  CHECK(rig.started == expected);
}

TEST_CASE("S126 another process's purge acts within 10 ms") {
  SimRig rig(two_processes);
  const Queue queue = rig.create("jobs");
  send_numbers(queue, 2'000);
  SteadyTime purged_at;
  SteadyTime last_start;
  const Consumer consumer(rig.client_queue("jobs"), [&](const Delivery& job) {
    last_start = rig.now();
    if (number_of(job) > 500) rig.run_for(3ms);
    if (number_of(job) != 500) return;
    queue.purge().value();  // through the node, which the client does not notice
    purged_at = rig.now();
  });
  rig.run_for(1s);
  CHECK(last_start > purged_at);
  CHECK(last_start - purged_at <= 10ms);
  CHECK(queue.statistics().value().in_flight == 0);
}

TEST_CASE("S126 every way of stopping sends the deletes that wait, and returns the window unseen") {
  const std::string how = GENERATE("stop", "stop_async", "destructor", "close");
  CAPTURE(how);
  Backlog rig(1'000);
  std::optional<Consumer> consumer = rig.consume();
  rig.run_until_started(600);
  if (how == "stop") consumer->stop();
  if (how == "destructor") consumer.reset();
  if (how == "stop_async") {
    bool has_stopped = false;
    consumer->stop_async(1s, [&](const Result<void>&) { has_stopped = true; });
    REQUIRE(rig.run_until([&] { return has_stopped; }));
  }
  if (how == "close") REQUIRE(rig.node->close());
  rig.cut_power();
  consumer.reset();
  rig.start();
  const Queue queue = rig.queue("jobs");
  const QueueStatistics counts = queue.statistics().value();
  CHECK(counts.received > rig.started.size() + 1);
  CHECK(counts.deleted == rig.started.size());
  const auto rest = queue.receive({.max_messages = 1'000}).value();
  CHECK(rest.size() == 1'000 - rig.started.size());
  CHECK(std::ranges::all_of(rest, [](const Delivery& job) { return job.receive_count() == 1; }));
}

TEST_CASE("S126 a delete that is refused is reported, and the others of its batch succeed") {
  Backlog rig(1'000);
  rig.disk().set_log_sync({10us, 10us});
  std::vector<errc> errors;
  std::optional<Delivery> stolen;
  const auto note = [&](const Error& error) { errors.push_back(error.code); };
  const Consumer consumer(rig.jobs, {.on_error = note}, [&](const Delivery& job) {
    if (number_of(job) != 500) return;
    // Another receiver gets the message while its handler is still quick.
    job.extend(1ms).value();
    rig.run_for(3ms);
    for (const Delivery& other : rig.jobs.receive({.max_messages = 1'000}).value()) {
      if (number_of(other) == 500) {
        stolen = other;
      } else {
        rig.jobs.release_async(other, [](const auto&) {});
      }
    }
  });
  rig.run_for(1s);
  REQUIRE(stolen);
  CHECK(errors == std::vector{errc::stale_receipt});
  CHECK(rig.counts().deleted == 999);
  CHECK(consumer.status());
}

TEST_CASE("S126 deletes in a bounded queue wait for a batch only if its senders wait for room") {
  const Overflow overflow = GENERATE(Overflow::reject, Overflow::drop_oldest, Overflow::block);
  Backlog rig(1'000, {.max_messages = 1'000, .overflow = overflow});
  QueueStatistics later;
  Consumer consumer = rig.consume([&](int number) {
    if (number != 600) return;
    rig.run_for(4ms);
    later = rig.counts();
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(later.received > 601);
  CHECK((later.deleted < 600) == (overflow == Overflow::block));
}

TEST_CASE("S126 a job that sends to its own full queue gets the room of the one before") {
  Backlog rig(15, {.max_messages = 16, .overflow = GENERATE(Overflow::reject, Overflow::block)});
  int sends = 0;
  int stored = 0;
  const SteadyTime began = rig.now();
  const Consumer consumer = rig.consume([&](int) {
    if (++sends <= 200 && rig.jobs.send("0")) ++stored;
  });
  rig.run_until_started(215);
  CHECK(stored == 200);
  CHECK(rig.now() - began < 215 * 3ms);
}

TEST_CASE("S126 a window holds at most 2 MiB") {
  Backlog rig(0);
  send_numbers(rig.jobs, 60, 250'000);
  std::uint64_t ahead_max = 0;
  Consumer consumer = rig.consume([&](int) {
    rig.run_for(10us);
    ahead_max = std::max(ahead_max, rig.counts().received - rig.started.size());
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(ahead_max >= 4);
  CHECK(ahead_max <= 8);
}

TEST_CASE("S126 a client gets batches too, also from a spread queue and with several handlers") {
  SimRig rig(two_processes);
  const bool is_spread = GENERATE(false, true);
  const std::uint32_t concurrency = GENERATE(1U, 4U);
  CAPTURE(is_spread, concurrency);
  const QueueOptions spread{.partitions = 4, .placement = QueuePlacement::spread};
  const Queue queue = rig.create("jobs", is_spread ? spread : QueueOptions());
  send_numbers(queue, 1'000);
  const auto commits = [&rig] { return rig.observer(0).counter("log.commits"); };
  const std::uint64_t before = commits();
  std::vector<int> started;
  Consumer consumer(rig.client_queue("jobs"), {.concurrency = concurrency},
                    [&](const Delivery& job) { started.push_back(number_of(job)); });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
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
  Backlog rig(0);
  rig.jobs.send("-1").value();
  rig.jobs.receive().value().at(0).nack({.delay = 22ms}).value();
  send_numbers(rig.jobs, 3'000);
  std::optional<QueueStatistics> during;
  std::optional<QueueStatistics> after;
  std::size_t position = 0;
  Consumer consumer = rig.consume([&](int number) {
    if (during && !after) after = rig.counts();
    if (number != -1) return;
    position = rig.started.size();
    during = rig.counts();
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  REQUIRE((during && after));
  CHECK(during->received > position + 1);
  CHECK(during->in_flight == 1);
  CHECK(after->deleted == position);
}

TEST_CASE(
    "S126 the retry of the worker's own failure leaves the window open, if two more attempts are left") {
  const std::uint32_t max_receives = GENERATE(0U, 3U, 4U);
  CAPTURE(max_receives);
  Backlog rig(2'000, {.max_receives = max_receives});
  std::uint64_t leased = 0;
  Consumer consumer(rig.jobs, [&](const Delivery& job) {
    if (number_of(job) != 300) return done;
    if (job.receive_count() == 1) return retry_in(0ms);
    leased = rig.counts().in_flight;
    return done;
  });
  REQUIRE(consumer.drain({.timeout = SimRig::patience}));
  CHECK(leased > 0);
  CHECK((leased == 1) == (max_receives == 3));
}

TEST_CASE("S126 the nack that a handler returns waits for at most the hold time, and a stop sends it") {
  const bool stops = GENERATE(false, true);
  Backlog rig(1'000);
  std::optional<Consumer> consumer;
  consumer.emplace(rig.jobs, [&](const Delivery& job) {
    rig.started.push_back(number_of(job));
    if (number_of(job) == 609) return retry_in(1h);
    if (number_of(job) != 610) return done;
    if (stops) consumer->stop_async(1s, [](const Result<void>&) {});
    rig.run_for(4ms);
    if (stops) CHECK(rig.counts().delayed == 1);
    rig.run_for(10ms);
    CHECK(rig.counts().delayed == 1);
    return done;
  });
  rig.run_until_started(611);
}

TEST_CASE("S126 jobs that a full queue holds back close the window") {
  Backlog rig(1'000);
  const Queue next = rig.node->create_queue("next", {.max_messages = 1, .overflow = Overflow::block}).value();
  next.send("old").value();
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    if (number_of(job) >= 500) rig.node->transact(Transaction().erase(job).send(next, "new")).value();
  });
  rig.run_for(200ms);
  CHECK(consumer.statistics().handled > 500);
  CHECK(consumer.statistics().handled < 510);
}

}  // namespace
}  // namespace peerq::test::receive_window
