// The sends that a handler returns commit with the delete of its job (S127), in virtual time.

#include <algorithm>
#include <cstdint>
#include <future>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"
#include "sim/clients/stage_rig.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test::stage::returned_sends {
namespace {

/// Passes each job on, and notes it in `started`.
Consumer passing_on(Stage& rig, Numbers& started, ConsumerOptions options = {}) {
  return {rig.jobs, rig.noting_errors(std::move(options)), [&rig, &started](const Delivery& job) {
            started.push_back(number_of(job));
            return rig.pass_on(job);
          }};
}

void drain_stage(Consumer& consumer) { REQUIRE(consumer.drain({.timeout = SimRig::patience})); }

TEST_CASE("S127 a full disk costs no job an attempt, and its sends commit when there is room again") {
  Stage rig(/*uses_client=*/false, {.max_receives = 1});
  send_numbers(rig.jobs, 3);
  rig.disk(0).set_room(0);
  Numbers started;
  Consumer consumer = passing_on(rig, started, {});
  rig.run_for(5s);
  CHECK(started.size() > 3);
  CHECK(consumer.statistics().failed == 0);
  rig.disk(0).set_room(std::nullopt);
  drain_stage(consumer);
  CHECK(take_numbers(rig.next).size() == 3);
}

TEST_CASE("S127 returned sends share their commits, as deletes do") {
  const bool uses_client = GENERATE(false, true);
  const bool is_bounded = GENERATE(false, true);
  const std::optional<std::uint32_t> prefetch = GENERATE(std::optional<std::uint32_t>(), 0U, 50U);
  CAPTURE(uses_client, is_bounded, prefetch.value_or(1));
  Stage rig(uses_client, {}, is_bounded ? blocking_at(500) : QueueOptions());
  send_numbers(rig.jobs, 500);
  std::uint64_t before = rig.commits();
  Consumer deleting(rig.jobs, {.prefetch = prefetch}, [](const Delivery&) {});
  drain_stage(deleting);
  const std::uint64_t commits_of_deletes = rig.commits() - before;

  send_numbers(rig.jobs, 500);
  before = rig.commits();
  Numbers started;
  Consumer consumer = passing_on(rig, started, {.prefetch = prefetch});
  drain_stage(consumer);
  // A transaction waits for the answer to the last one, so it can miss the commit of a receive.
  CHECK(rig.commits() - before <= (prefetch == 50U ? 2 * commits_of_deletes + 10 : commits_of_deletes + 10));
  if (!prefetch) CHECK(rig.commits() - before < 50);
  CHECK(started == numbers_below(500));
  CHECK(take_numbers(rig.next) == started);
  CHECK(consumer.statistics().handled == 500);
  CHECK(rig.errors.empty());
}

TEST_CASE("S127 a stop commits the sends of all finished jobs, and a crash parts none from its delete") {
  const std::string how = GENERATE("stop", "stop_async", "destructor", "close", "crash");
  const bool is_bounded = GENERATE(false, true);
  CAPTURE(how, is_bounded);
  NodeRig rig({.disk = {.log_sync = {1ms, 1ms}}});
  const Queue jobs = rig.create("jobs");
  const Queue next = rig.create("next", is_bounded ? blocking_at(1'000) : QueueOptions());
  send_numbers(jobs, 1'000);
  std::uint64_t started = 0;
  std::optional<Consumer> consumer(std::in_place, jobs, [&](const Delivery& job) {
    ++started;
    return done_and(Transaction().send(next, std::string(job.body())));
  });
  REQUIRE(rig.run_until([&] { return started >= 400; }));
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
  const QueueStatistics counts = rig.counts("jobs");
  CHECK(take_numbers(rig.queue("next")) == numbers_below(static_cast<int>(counts.deleted)));
  CHECK((counts.deleted == started) == (how != "crash"));
  if (how != "crash") CHECK(take_numbers(rig.queue("jobs")).size() == 1'000 - started);
}

// Order

TEST_CASE("S127 sends and publishes reach a queue in the order in which their jobs ended") {
  const std::string form = GENERATE("publishes", "in turn", "both", "two topics");
  const bool uses_client = GENERATE(false, true);
  CAPTURE(form, uses_client);
  Stage rig(uses_client);
  const Topic news = rig.program.declare_topic("news").value();
  const Topic other = rig.program.declare_topic("other").value();
  for (const Topic& topic : {news, other}) topic.subscribe("next").value();
  send_numbers(rig.jobs, 100);
  Consumer consumer(rig.jobs, [&](const Delivery& job) {
    const int number = number_of(job);
    const std::string body(job.body());
    Transaction sends;
    if (form == "both") {
      // A transaction stores its copies last (S99).
      sends.publish(news, std::to_string(2 * number + 1)).send(rig.next, std::to_string(2 * number));
    } else if (form == "in turn" && number % 3 != 0) {
      sends.send(rig.next, body);
    } else {
      sends.publish(form == "two topics" && number % 2 == 1 ? other : news, body);
    }
    return done_and(std::move(sends));
  });
  drain_stage(consumer);
  CHECK(take_numbers(rig.next) == numbers_below(form == "both" ? 200 : 100));
}

TEST_CASE("S127 the sends of a job that ends first are stored first, although it began later") {
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 2);
  const auto at_once = [&rig](Task task) { rig.after(0ns, std::move(task)); };
  Consumer consumer(rig.jobs, {.concurrency = 2, .executor = at_once}, [&](const Delivery& job) {
    if (number_of(job) == 0) rig.run_for(50ms);
    return rig.pass_on(job);
  });
  drain_stage(consumer);
  CHECK(take_numbers(rig.next) == Numbers{1, 0});
}

TEST_CASE("S127 jobs may send to different partitions, and each group keeps its order") {
  const bool uses_client = GENERATE(false, true);
  QueueOptions partitioned = GENERATE(QueueOptions(), blocking_at(200));
  partitioned.partitions = 4;
  Stage rig(uses_client, {}, partitioned);
  send_numbers(rig.jobs, 200);
  Consumer consumer(rig.jobs, rig.noting_errors(), [&](const Delivery& job) {
    const SendOptions group{.group_id = std::to_string(number_of(job) % 8)};
    return done_and(Transaction().send(rig.next, std::string(job.body()), group));
  });
  drain_stage(consumer);
  CHECK(consumer.statistics().handled == 200);
  CHECK(rig.errors.empty());
  Numbers stored = take_numbers(rig.next);
  Numbers expected = numbers_below(200);
  for (Numbers* numbers : {&stored, &expected})
    std::ranges::stable_sort(*numbers, {}, [](int number) { return number % 8; });
  CHECK(stored == expected);
}

TEST_CASE("S127 the jobs of a window may have more sends than one transaction can hold") {
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 100);
  int sent = 0;
  Consumer consumer(rig.jobs, [&](const Delivery& job) {
    Transaction sends;
    for (int left = number_of(job) == 70 ? 999 : 40; left > 0; --left)
      sends.send(rig.next, std::to_string(sent++));
    return done_and(std::move(sends));
  });
  drain_stage(consumer);
  CHECK(sent == 99 * 40 + 999);
  CHECK(take_numbers(rig.next) == numbers_below(sent));
}

TEST_CASE("S127 the order holds in a queue that was bounded after it was opened") {
  Stage rig(/*uses_client=*/false);
  const Topic news = rig.program.declare_topic("news").value();
  rig.program.update_queue("next", blocking_at(101)).value();
  send_numbers(rig.jobs, 200);
  int sent = 0;
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    Transaction sends = Transaction().publish(news, "seen").send(rig.next, std::to_string(sent++));
    if (number_of(job) == 100) sends.send(rig.next, std::to_string(sent++));  // one more than fits
    return done_and(std::move(sends));
  });
  rig.run_for(1s);
  CHECK(take_numbers(rig.next) == numbers_below(201));
}

// A full queue

TEST_CASE("S127 a full queue holds the worker back, which keeps its leases and logs that every minute") {
  const bool uses_client = GENERATE(false, true);
  Stage rig(uses_client, {.visibility_timeout = 30s}, blocking_at(100));
  send_numbers(rig.jobs, 800);
  Numbers started;
  const Consumer consumer = passing_on(rig, started);
  rig.run_for(1s);
  const std::size_t started_early = started.size();
  rig.run_for(130s);
  CHECK(started.size() == started_early);
  CHECK(started.size() <= 100 + 2 * 256 + 1);  // S126
  CHECK(rig.counts("jobs").deleted == 100);
  CHECK(rig.counts("jobs").in_flight >= started.size() - 100);
  if (!uses_client) CHECK(rig.lines_containing(0, LogLevel::warning, "its worker is held back") == 2);
  CHECK(take_numbers(rig.next) == numbers_below(800));
  CHECK(started == numbers_below(800));
  CHECK(consumer.statistics().failed == 0);
  CHECK(rig.errors.empty());
}

TEST_CASE("S127 a stop returns the jobs that wait for room at once, and they use no attempt") {
  Stage rig(GENERATE(false, true), {}, blocking_at(100));
  send_numbers(rig.jobs, 400);
  Numbers started;
  Consumer consumer = passing_on(rig, started);
  // In the second case, the worker has yet to learn that the queue is full.
  if (GENERATE(false, true)) rig.run_for(1s);
  REQUIRE(rig.run_until([&] { return started.size() > 100; }));
  const SteadyTime began = rig.now();
  consumer.stop();
  CHECK(rig.now() - began < 100ms);
  CHECK(take_numbers(rig.next) == numbers_below(100));
  CHECK(take_numbers(rig.jobs) == Numbers(std::from_range, std::views::iota(100, 400)));
  CHECK(rig.errors.empty());
}

TEST_CASE("S127 a job that waits for room returns without an attempt before its lease ends") {
  const bool uses_client = GENERATE(false, true);
  const bool extends = GENERATE(false, true);
  CAPTURE(uses_client, extends);
  Stage rig(uses_client, {.visibility_timeout = 1s, .max_lease_time = 3s, .max_receives = 1}, blocking_at(1));
  rig.next.send("-1").value();
  send_numbers(rig.jobs, 1);
  Numbers started;
  const Consumer consumer = passing_on(rig, started, {.extend = extends});
  rig.run_for(extends ? 2'500ms : 500ms);
  CHECK(started.size() == 1);
  rig.run_for(3s);
  CHECK(started.size() > 1);
  CHECK(rig.next.receive_and_delete().value().size() == 1);
  rig.run_for(2s);
  CHECK(take_numbers(rig.next) == Numbers{0});
  CHECK(consumer.statistics().failed == 0);
}

TEST_CASE("S127 a message does not use up its lease behind jobs that wait for room") {
  Stage rig(GENERATE(false, true), {.visibility_timeout = 1s, .max_lease_time = 3s, .max_receives = 1},
            blocking_at(1));
  rig.next.send("-1").value();
  send_numbers(rig.jobs, 2);
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    if (number_of(job) == 1) rig.run_for(600ms);
    return rig.pass_on(job);
  });
  rig.run_for(8s);
  CHECK(rig.counts("jobs").parked == 0);
  CHECK(consumer.statistics().leases_lost == 0);
}

TEST_CASE("S127 a job that finds its own queue full lets the jobs behind it make room") {
  QueueOptions options = blocking_at(3);
  options.max_receives = 1;
  Stage rig(GENERATE(false, true), options);
  send_bodies(rig.jobs, {"index", "index", "leaf"});
  Consumer consumer(rig.jobs, [&](const Delivery& page) {
    if (page.body() == "leaf") return done;
    return done_and(Transaction().send(rig.jobs, "leaf").send(rig.jobs, "leaf"));
  });
  drain_stage(consumer);
  CHECK(rig.counts("jobs").deleted == 7);
}

TEST_CASE("S127 a job waits for room in the next queue although it sends to its own too") {
  Stage rig(GENERATE(false, true), {}, blocking_at(1));
  rig.next.send("-1").value();
  send_numbers(rig.jobs, 3);
  Numbers started;
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    if (job.body() == "f") return done;
    started.push_back(number_of(job));
    return done_and(Transaction().send(rig.next, std::string(job.body())).send(rig.jobs, "f"));
  });
  rig.run_for(5s);
  CHECK(started == Numbers{0});
  CHECK(take_numbers(rig.next) == Numbers{-1, 0, 1, 2});
}

TEST_CASE("S127 three stages pass every job through narrow queues under the test kit") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  QueueOptions narrow = blocking_at(4);
  narrow.max_receives = GENERATE(0U, 1U);
  const Queue first = node.create_queue("first", blocking_at(100)).value();
  const Queue second = node.create_queue("second", narrow).value();
  const Queue third = node.create_queue("third", narrow).value();
  send_numbers(first, 100);
  const auto passing_to = [](const Queue& next) {
    return
        [next](const Delivery& job) { return done_and(Transaction().send(next, std::string(job.body()))); };
  };
  Numbers arrived;
  std::vector<Consumer> stages;
  stages.emplace_back(first, passing_to(second));
  stages.emplace_back(second, passing_to(third));
  stages.emplace_back(third, [&](const Delivery& job) {
    arrived.push_back(number_of(job));
    simulation.run_for(20ms);
  });
  for (Consumer& consumer : stages) {
    drain_stage(consumer);
    CHECK(consumer.statistics().handled == 100);
  }
  CHECK(arrived == numbers_below(100));
}

// Refusals

TEST_CASE("S127 sends that are too large reject their job, and any other refusal fails it, alone") {
  const auto [cause, rejects] = GENERATE(table<std::string, bool>({{"too many", true},
                                                                   {"too long", true},
                                                                   {"never fits", true},
                                                                   {"cross shard", false},
                                                                   {"full", false},
                                                                   {"deleted", false},
                                                                   {"bad option", false}}));
  const bool uses_client = GENERATE(false, true);
  CAPTURE(cause, uses_client);
  Stage rig(uses_client, {.retry = {.base = 1min}});
  QueueOptions options = cause == "never fits" ? blocking_at(1) : QueueOptions{.max_message_size = 1'024};
  if (cause == "cross shard") options.durability = Durability::memory;
  if (cause == "full") options.max_messages = 2;
  const Queue other = rig.program.create_queue("other", options).value();
  if (cause == "full") other.send("old").value();
  if (cause == "deleted") rig.program.delete_queue("other").value();
  send_numbers(rig.jobs, 120);
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    if (number_of(job) != 80) return rig.pass_on(job);
    Transaction sends = Transaction().send(rig.next, "80");
    const SendOptions asked{.delay = cause == "bad option" ? -1s : 0s};
    for (int left = cause == "too many" ? 999 : 2; left > 0; --left)
      sends.send(other, std::string(cause == "too long" ? 2'000 : 1, 'x'), asked);
    return done_and(std::move(sends));
  });
  rig.run_for(1s);
  Numbers expected = numbers_below(120);
  std::erase(expected, 80);
  CHECK(take_numbers(rig.next) == expected);
  CHECK(rig.counts("jobs").parked == (rejects ? 1 : 0));
  CHECK(rig.counts("jobs").delayed == (rejects ? 0 : 1));
  CHECK(consumer.statistics().handled == 120);
  CHECK(consumer.statistics().failed == 1);
}

TEST_CASE("S127 one refused job does not cost the later ones a commit each") {
  Stage rig(/*uses_client=*/false, {.retry = {.base = 1min}}, blocking_at(1'000));
  const Queue memory = rig.program.create_queue("memory", {.durability = Durability::memory}).value();
  send_numbers(rig.jobs, 1'000);
  const std::uint64_t before = rig.commits();
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    return number_of(job) == 50 ? done_and(Transaction().send(memory, "x")) : rig.pass_on(job);
  });
  rig.run_for(1s);
  CHECK(rig.counts("next").ready == 999);
  CHECK(rig.commits() - before < 200);
}

TEST_CASE("S127 a job whose lease has ended is reported, and sends nothing") {
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 1);
  std::vector<Delivery> stolen;
  const Consumer consumer(rig.jobs, rig.noting_errors(), [&](const Delivery& job) {
    job.extend(1ms).value();
    stolen = rig.jobs.receive({.wait = 5s}).value();
    return rig.pass_on(job);
  });
  rig.run_for(6s);
  CHECK(rig.errors == std::vector{errc::stale_receipt});
  CHECK(rig.counts("next").ready == 0);
  REQUIRE(stolen.size() == 1);
  CHECK(stolen[0].extend(1s));
}

TEST_CASE("S127 sends that cannot be committed are reported, and their job runs again") {
  SimRig rig({.full_stack = true});
  const Queue next = rig.create("next");
  const Queue jobs = rig.prepare("jobs", {.visibility_timeout = 2s});
  send_numbers(jobs, 1);
  bool is_reported = false;
  const auto note = [&](const Error& error) { is_reported |= error.detail.contains("delete and sends"); };
  const Consumer consumer(jobs, {.on_error = note}, [&](const Delivery& job) {
    if (job.receive_count() == 1) rig.isolate(rig.first);
    return done_and(Transaction().send(next, std::to_string(job.receive_count())));
  });
  REQUIRE(rig.run_until([&] { return is_reported; }));
  rig.heal();
  REQUIRE(rig.poll_until([&] { return rig.counts("jobs").deleted == 1; }));
  CHECK(take_numbers(rig.queue("next")) == Numbers{2});
}

TEST_CASE("S127 the sends of a handler that has settled its message are not made, and that is reported") {
  const std::string how = GENERATE("erase", "nack", "release", "reject", "transaction");
  CAPTURE(how);
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 1);
  const Consumer consumer(rig.jobs, rig.noting_errors(), [&](const Delivery& job) {
    if (job.attempt() > 1) return done;
    if (how == "erase") job.erase().value();
    if (how == "nack") job.nack().value();
    if (how == "release") job.release().value();
    if (how == "reject") job.reject("no").value();
    if (how == "transaction") rig.program.transact(Transaction().erase(job)).value();
    return rig.pass_on(job);
  });
  rig.run_for(1s);
  CHECK(rig.errors == std::vector{errc::invalid_argument});
  CHECK(rig.counts("next").ready == 0);
}

TEST_CASE("S127 the sends of a cancelled job are dropped, and those of its neighbours are stored") {
  const bool has_noticed = GENERATE(false, true);
  Stage rig(/*uses_client=*/true, {.visibility_timeout = 1s});
  send_numbers(rig.jobs, 120);
  Consumer consumer(rig.jobs, rig.noting_errors(), [&](const Delivery& job) {
    if (number_of(job) == 80) {
      rig.queue("jobs").cancel_running(job.id()).value();
      if (has_noticed) rig.run_for(700ms);
    }
    return rig.pass_on(job);
  });
  drain_stage(consumer);
  Numbers expected = numbers_below(120);
  std::erase(expected, 80);
  CHECK(take_numbers(rig.next) == expected);
  CHECK(consumer.statistics().failed == 0);
  if (has_noticed) CHECK(rig.errors.empty());
}

// Forms of handlers

TEST_CASE("S127 the returned transaction may be empty, or name the delete of its job") {
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 3);
  Consumer consumer(rig.jobs, rig.noting_errors(), [&](const Delivery& job) {
    if (number_of(job) == 0) return done_and(Transaction());
    if (number_of(job) == 1) return done_and(Transaction().erase(job));
    return done_and(Transaction().erase(job).send(rig.next, "2"));
  });
  drain_stage(consumer);
  CHECK(consumer.statistics().handled == 3);
  CHECK(take_numbers(rig.next) == Numbers{2});
  CHECK(rig.errors.empty());
}

TEST_CASE("S127 a future returns sends to a typed queue and a typed topic") {
  Stage rig(GENERATE(false, true));
  const TypedQueue<int, NumberCodec> jobs(rig.jobs);
  const TypedQueue<int, NumberCodec> next(rig.next);
  const TypedTopic<int, NumberCodec> news(rig.program.declare_topic("news").value());
  const Queue reader = news.topic().subscribe("reader").value();
  send_numbers(rig.jobs, 3);
  Consumer consumer = jobs.consume([&](int number) {
    return std::async(std::launch::deferred, [&, number] {
      return done_and(Transaction().send(next, number + 10).publish(news, number + 20));
    });
  });
  drain_stage(consumer);
  CHECK(take_numbers(rig.next) == Numbers{10, 11, 12});
  CHECK(take_numbers(reader) == Numbers{20, 21, 22});
}

// The loops of C and Python

TEST_CASE("S127 a loop does not find its queue empty while sends that it has returned can fill it") {
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 1);
  StageLoop loop(rig);
  Numbers started;
  for (auto jobs = loop.next(); !jobs.empty(); jobs = loop.next()) {
    started.push_back(number_of(jobs[0]));
    Transaction sends;
    if (started.size() < 30) sends.send(rig.jobs, std::to_string(started.size()));
    const Outcome outcome = done_and(std::move(sends));
    REQUIRE(loop.complete(jobs[0], outcome) == errc::ok);
  }
  CHECK(started == numbers_below(30));
}

TEST_CASE(
    "S127 the end of a loop commits the sends that fit, and returns the other jobs without an attempt") {
  const int room = GENERATE(59, 60);
  Stage rig(GENERATE(false, true), {}, blocking_at(static_cast<std::uint64_t>(room)));
  send_numbers(rig.jobs, 200);
  StageLoop loop(rig);
  for (int left = 60; left > 0; --left) {
    const Delivery job = loop.next().at(0);
    REQUIRE(loop.complete(job, rig.pass_on(job)) == errc::ok);
  }
  loop.end();
  CHECK(take_numbers(rig.next) == numbers_below(room));
  CHECK(take_numbers(rig.jobs) == Numbers(std::from_range, std::views::iota(room, 200)));
}

TEST_CASE("S127 a loop that is held back gets no job in time, so its program can make room") {
  Stage rig(GENERATE(false, true), {}, blocking_at(1));
  rig.next.send("-1").value();
  send_numbers(rig.jobs, 2);
  StageLoop loop(rig, {.prefetch = 0}, /*is_worker=*/false);
  const Delivery job = loop.next().at(0);
  REQUIRE(loop.complete(job, rig.pass_on(job)) == errc::ok);
  CHECK(loop.next().empty());
  CHECK(take_numbers(rig.next) == Numbers{-1, 0});
  CHECK(numbers_of(loop.next()) == Numbers{1});
}

TEST_CASE("S127 a loop completes only its last job, once, and not after its worker has stopped") {
  Stage rig(/*uses_client=*/false);
  send_numbers(rig.jobs, 3);
  StageLoop loop(rig);
  const Delivery earlier = loop.next().at(0);
  const Delivery last = loop.next().at(0);
  CHECK(loop.complete(earlier, rig.pass_on(earlier)) == errc::invalid_argument);
  CHECK(loop.complete(last, rig.pass_on(last)) == errc::ok);
  CHECK(loop.complete(last, rig.pass_on(last)) == errc::invalid_argument);
  const Delivery late = loop.next().at(0);
  loop.stop();
  CHECK(loop.complete(late, rig.pass_on(late)) == errc::closed);
  CHECK(take_numbers(rig.next) == Numbers{1});
}

}  // namespace
}  // namespace peerq::test::stage::returned_sends
