// Handlers that take batches of jobs (S128), in virtual time.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <span>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "peerq/peerq.hpp"
#include "sim/clients/stage_rig.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test::stage::job_batches {
namespace {

using Batch = std::span<const Delivery>;
using Batches = std::vector<Numbers>;

struct BatchStage : Stage {
  using Stage::Stage;

  /// Notes each batch in `batches`, and then calls `work`.
  Consumer consume(
      ConsumerOptions options = {}, std::function<Outcome(Batch)> work = [](Batch) { return done; }) {
    return consume_batches(jobs, noting_errors(std::move(options)),
                           [this, then = std::move(work)](Batch batch) {
                             batches.push_back(numbers_of(batch));
                             return then(batch);
                           });
  }

  Batches batches;
};

Batches in_batches_of(std::size_t size, int jobs) {
  return numbers_below(jobs) | std::views::chunk(size) | std::ranges::to<Batches>();
}

/// One batch of all jobs, and then each job by itself.
Batches all_and_then_singly(int jobs) {
  Batches batches{numbers_below(jobs)};
  batches.append_range(in_batches_of(1, jobs));
  return batches;
}

void drain_batches(Consumer& consumer) { REQUIRE(consumer.drain({.timeout = SimRig::patience})); }

// Forming batches

TEST_CASE("S128 a handler gets up to batch_size jobs in their order, and 100 by default") {
  const bool uses_client = GENERATE(false, true);
  const std::optional<std::uint32_t> size = GENERATE(std::optional<std::uint32_t>(), 1U, 7U, 1'000U);
  CAPTURE(uses_client, size.value_or(100));
  BatchStage rig(uses_client);
  send_numbers(rig.jobs, 1'051);
  Consumer consumer = rig.consume({.batch_size = size});
  drain_batches(consumer);
  CHECK(rig.batches == in_batches_of(size.value_or(100), 1'051));
  CHECK(consumer.statistics().handled == 1'051);
  CHECK(rig.counts("jobs").deleted == 1'051);
}

TEST_CASE("S128 a batch has one job of each FIFO group, and each group keeps its order") {
  const bool uses_client = GENERATE(false, true);
  const std::optional<std::uint32_t> prefetch = GENERATE(std::optional<std::uint32_t>(), 0U, 20U);
  const bool does_first_fail = GENERATE(false, true);
  CAPTURE(uses_client, prefetch.value_or(1), does_first_fail);
  BatchStage rig(uses_client, {.type = QueueType::fifo});
  send_numbers(rig.jobs, 30, /*groups=*/5);
  std::map<int, Numbers> of_group;
  Consumer consumer = rig.consume({.prefetch = prefetch}, [&](Batch batch) {
    if (does_first_fail && rig.batches.size() == 1) return retry();
    std::set<int> groups;
    for (const int number : numbers_of(batch)) {
      CHECK(groups.insert(number % 5).second);
      of_group[number % 5].push_back(number / 5);
    }
    return done;
  });
  drain_batches(consumer);
  CHECK(rig.batches.at(0).size() == 5);
  for (int group = 0; group < 5; ++group) CHECK(of_group[group] == numbers_below(6));
  CHECK(rig.counts("jobs").redelivered == 0);
}

TEST_CASE("S128 a free handler waits for at most batch_wait, and the leases last through that and the run") {
  BatchStage rig(GENERATE(false, true), {.visibility_timeout = 1s});
  const Consumer consumer = rig.consume({.batch_size = 10, .batch_wait = 5s}, [&](Batch batch) {
    if (batch.size() < 10) rig.run_for(3s);
    return done;
  });
  rig.run_for(7s);  // the wait begins with the first job
  const SteadyTime began = rig.now();
  send_numbers(rig.jobs, 3);
  rig.run_for(2s);
  send_bodies(rig.jobs, {"3", "4"});
  rig.run_for(2'900ms);
  CHECK(rig.batches.empty());
  REQUIRE(rig.run_until([&] { return !rig.batches.empty(); }));
  CHECK(rig.now() - began < 5s + 3s + 100ms);
  send_numbers(rig.jobs, 10);
  rig.run_for(100ms);
  CHECK(rig.batches == Batches{numbers_below(5), numbers_below(10)});
  CHECK(rig.counts("jobs").deleted == 15);
  CHECK(rig.counts("jobs").received == 15);
  CHECK(consumer.statistics().leases_lost == 0);
}

TEST_CASE("S128 a stop returns the jobs that wait for their batch unseen") {
  BatchStage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 3);
  Consumer consumer = rig.consume({.batch_wait = 1h});
  rig.run_for(1s);
  CHECK(rig.counts("jobs").in_flight == 3);
  consumer.stop();
  CHECK(rig.batches.empty());
  CHECK(take_numbers(rig.jobs) == numbers_below(3));
}

TEST_CASE("S128 the concurrency counts batches") {
  BatchStage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 90);
  int running = 0;
  int running_max = 0;
  const auto at_once = [&rig](Task task) { rig.after(0ns, std::move(task)); };
  Consumer consumer = rig.consume({.concurrency = 3, .executor = at_once, .batch_size = 10}, [&](Batch) {
    running_max = std::max(running_max, ++running);
    rig.run_for(50ms);
    --running;
    return done;
  });
  drain_batches(consumer);
  CHECK(running_max == 3);
  CHECK(rig.batches == in_batches_of(10, 90));
}

TEST_CASE("S128 options of batches are refused past their bounds, and for a handler of single jobs") {
  BatchStage rig(/*uses_client=*/false);
  const auto error_of = [&](const ConsumerOptions& options) { return rig.consume(options).status().error(); };
  check_error(error_of({.batch_size = 0}), errc::invalid_argument, "`batch_size`");
  check_error(error_of({.batch_size = 1'001}), errc::invalid_argument, "`batch_size`");
  check_error(error_of({.batch_wait = -1ms}), errc::invalid_argument, "`batch_wait`");
  check_error(error_of({.batch_wait = 1h + 1ms}), errc::invalid_argument, "`batch_wait`");
  CHECK(error_of({.batch_size = 1'000, .batch_wait = 1h}) == errc::ok);
  CHECK(error_of({.batch_size = 1, .batch_wait = 0ms}) == errc::ok);
  for (const auto& options : {ConsumerOptions{.batch_size = 1}, ConsumerOptions{.batch_wait = 0ms}}) {
    const Consumer single(rig.jobs, options, [](const Delivery&) {});
    check_error(single.status().error(), errc::invalid_argument, "consume_batches");
  }
}

// Outcomes

TEST_CASE("S128 the outcome of a batch spares the jobs that its handler has settled") {
  const std::string outcome = GENERATE("done", "sends", "release", "failure");
  CAPTURE(outcome);
  BatchStage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 6);
  const Consumer consumer = rig.consume({}, [&](Batch batch) {
    if (batch.size() == 1) return done;
    batch[0].erase().value();
    batch[1].nack({.delay = 1h}).value();
    batch[2].reject("no").value();
    if (outcome == "sends") return rig.pass_on(batch.subspan(3));
    if (outcome == "release") return release_in(1h);
    return outcome == "done" ? done : retry();
  });
  rig.run_for(1s);
  Batches expected{numbers_below(6)};
  if (outcome == "failure") expected.append_range(Batches{{3}, {4}, {5}});
  CHECK(rig.batches == expected);
  const QueueStatistics counts = rig.counts("jobs");
  CHECK(counts.in_flight + counts.ready == 0);
  CHECK(counts.parked == 1);
  CHECK(counts.delayed == (outcome == "release" ? 4 : 1));
  CHECK(take_numbers(rig.next) == (outcome == "sends" ? Numbers{3, 4, 5} : Numbers()));
  CHECK(consumer.statistics().handled == 6);
  CHECK(consumer.statistics().failed == 2);
  CHECK(rig.errors.empty());
}

TEST_CASE("S128 the jobs of a failed batch run next, singly, and only there a failure counts") {
  const std::string how = GENERATE("retry", "reject", "exception");
  const bool uses_client = GENERATE(false, true);
  const std::optional<std::uint32_t> prefetch = GENERATE(std::optional<std::uint32_t>(), 0U);
  CAPTURE(how, uses_client, prefetch.value_or(1));
  BatchStage rig(uses_client, {.retry = {.base = 1min}});
  send_numbers(rig.jobs, 13);
  const Consumer consumer = rig.consume({.prefetch = prefetch, .batch_size = 10}, [&](Batch batch) {
    for (const Delivery& job : batch) CHECK(job.receive_count() == 1);
    if (!std::ranges::contains(numbers_of(batch), 2)) return done;
    if (how == "exception") throw std::runtime_error("a bad row");
    return how == "retry" ? retry() : reject();
  });
  rig.run_for(1s);
  Batches expected = all_and_then_singly(10);
  expected.push_back({10, 11, 12});
  CHECK(rig.batches == expected);
  CHECK(rig.counts("jobs").parked == (how == "reject" ? 1 : 0));
  CHECK(rig.counts("jobs").delayed == (how == "reject" ? 0 : 1));
  CHECK(consumer.statistics().handled == 13);
  CHECK(consumer.statistics().failed == 1);
}

TEST_CASE("S128 a stop returns the jobs of a failed batch without an attempt") {
  BatchStage rig(GENERATE(false, true), {.max_receives = 1});
  send_numbers(rig.jobs, 5);
  std::optional<Consumer> consumer;
  consumer = rig.consume({}, [&](Batch) {
    consumer->stop_async(1s, [](const Result<void>&) {});
    return retry();
  });
  rig.run_for(1s);
  CHECK(rig.batches.size() == 1);
  CHECK(take_numbers(rig.jobs) == numbers_below(5));
}

TEST_CASE("S128 a body that cannot be decoded fails its batch, and is rejected alone") {
  Stage rig(GENERATE(false, true));
  send_bodies(rig.jobs, {"0", "bad", "1"});
  Batches batches;
  const auto handle = [&](std::span<const TypedDelivery<int>> batch) {
    batches.emplace_back(std::from_range, batch | std::views::transform(&TypedDelivery<int>::value));
    for (const auto& [value, delivery] : batch) CHECK(number_of(delivery) == value);
    return true;
  };
  const Consumer consumer = TypedQueue<int, NumberCodec>(rig.jobs).consume_batches({}, handle);
  rig.run_for(1s);
  send_numbers(rig.jobs, 3);
  rig.run_for(1s);
  CHECK(batches == Batches{{0}, {1}, {0, 1, 2}});
  CHECK(rig.counts("jobs").parked == 1);
}

TEST_CASE("S128 the batch of a handler that returns a future lives until that is ready") {
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 25);
  Consumer consumer = consume_batches(rig.jobs, {.batch_size = 10}, [&](Batch batch) {
    return std::async(std::launch::deferred, [&rig, batch] { return rig.pass_on(batch); });
  });
  drain_batches(consumer);
  CHECK(take_numbers(rig.next) == numbers_below(25));
}

TEST_CASE("S128 a batch whose sends are refused runs singly") {
  const std::string cause = GENERATE("too many", "never fits", "cancelled");
  CAPTURE(cause);
  BatchStage rig(GENERATE(false, true), {}, cause == "never fits" ? blocking_at(9) : QueueOptions());
  const Queue filler = rig.program.create_queue("filler").value();
  send_numbers(rig.jobs, 10);
  const Consumer consumer = rig.consume({}, [&](Batch batch) {
    if (cause == "cancelled" && batch.size() > 1) rig.jobs.cancel_running(batch[9].id()).value();
    Transaction sends;
    for (const Delivery& job : batch) {
      CHECK(job.receive_count() == 1);
      sends.send(rig.next, std::string(job.body()));
      for (int left = cause == "too many" ? 99 : 0; left > 0; --left) sends.send(filler, "x");
    }
    return done_and(std::move(sends));
  });
  rig.run_for(1s);
  Batches expected = all_and_then_singly(10);
  if (cause == "cancelled") expected.pop_back();
  CHECK(take_numbers(rig.next) == numbers_below(cause == "cancelled" ? 9 : 10));
  CHECK(rig.batches == expected);
  CHECK(consumer.statistics().handled == 10);
  CHECK(consumer.statistics().failed == 0);
}

TEST_CASE("S128 a full queue holds a batch back, and does not fail it") {
  BatchStage rig(GENERATE(false, true), {.visibility_timeout = 1s}, blocking_at(10));
  rig.next.send("-1").value();
  send_numbers(rig.jobs, 20);
  const Consumer consumer = rig.consume({.batch_size = 10}, [&](Batch batch) { return rig.pass_on(batch); });
  rig.run_for(3s);
  CHECK(rig.batches.size() == 1);
  CHECK(rig.counts("jobs").deleted == 0);
  CHECK(take_numbers(rig.next) == Numbers(std::from_range, std::views::iota(-1, 20)));
  CHECK(rig.batches == in_batches_of(10, 20));
}

// Attempts

TEST_CASE("S128 a lost lease stops the token of its batch, and costs only its own job an attempt") {
  Stage rig(GENERATE(false, true), {.visibility_timeout = 1s, .retry = {.base = 1ms}});
  send_numbers(rig.jobs, 3);
  std::map<int, std::uint32_t> attempts;
  Consumer consumer = consume_batches(rig.jobs, {}, [&](Batch batch, const std::stop_token& stop) {
    CHECK(!stop.stop_requested());
    if (batch.size() == 1) {
      attempts[number_of(batch[0])] = batch[0].receive_count();
      return true;
    }
    batch[1].extend(1ms).value();
    CHECK(rig.run_until([&] { return stop.stop_requested(); }));
    return false;
  });
  drain_batches(consumer);
  CHECK(attempts == std::map<int, std::uint32_t>{{0, 1}, {1, 2}, {2, 1}});
}

TEST_CASE("S128 a redelivery runs in a batch of one, where its failure counts") {
  BatchStage rig(GENERATE(false, true), {.max_receives = 2});
  send_numbers(rig.jobs, 8);
  for (const Delivery& job : rig.jobs.receive({.max_messages = 3}).value()) job.nack({.delay = 0ms}).value();
  Consumer consumer = rig.consume({}, [](Batch batch) { return number_of(batch[0]) == 1 ? retry() : done; });
  drain_batches(consumer);
  std::ranges::sort(rig.batches);
  CHECK(std::ranges::equal(rig.batches | std::views::take(3), in_batches_of(1, 3)));
  CHECK(std::ranges::equal(rig.batches | std::views::join, numbers_below(8)));
  CHECK(rig.batches.back().size() > 1);
  CHECK(rig.counts("jobs").parked == 1);
}

TEST_CASE("S128 a crash counts for every job of the batch, and they then run singly") {
  NodeRig rig;
  send_numbers(rig.create("jobs", {.visibility_timeout = 1s}), 4);
  std::vector<std::vector<std::uint32_t>> attempts;
  const auto start_consumer = [&] {
    // On an executor, the handler's thread does not go on to commit its deletes.
    const auto at_once = [&rig](Task task) { rig.scheduler().after(0ns, std::move(task)); };
    return consume_batches(rig.queue("jobs"), {.executor = at_once}, [&](Batch batch) {
      attempts.emplace_back(std::from_range, batch | std::views::transform(&Delivery::receive_count));
      return done;
    });
  };
  std::optional<Consumer> consumer = start_consumer();
  REQUIRE(rig.run_until([&] { return !attempts.empty(); }));
  rig.cut_power();
  consumer.reset();
  rig.start();
  consumer = start_consumer();
  drain_batches(*consumer);
  CHECK(attempts == decltype(attempts){{1, 1, 1, 1}, {2}, {2}, {2}, {2}});
}

// The loops of C and Python

TEST_CASE("S128 a loop gets batches, and the jobs of a failed one singly, before it finds the queue empty") {
  Stage rig(GENERATE(false, true));
  send_numbers(rig.jobs, 7);
  StageLoop loop(rig, {.batches = detail::BatchLimits{.size = 4}});
  Batches batches;
  for (auto batch = loop.next(); !batch.empty(); batch = loop.next()) {
    batches.push_back(numbers_of(batch));
    if (batch.size() > 1) CHECK(loop.complete(batch[1], done) == errc::invalid_argument);
    REQUIRE(loop.complete(batch[0], batch.size() == 3 ? retry() : rig.pass_on(batch)) == errc::ok);
  }
  CHECK(batches == Batches{{0, 1, 2, 3}, {4, 5, 6}, {4}, {5}, {6}});
  CHECK(take_numbers(rig.next) == numbers_below(7));
}

TEST_CASE("S128 a loop that has jobs waits for more, although it does not wait for its first") {
  Stage rig(GENERATE(false, true));
  StageLoop loop(rig, {.batches = detail::BatchLimits{.size = 4, .wait = 2s}});
  CHECK(loop.next().empty());
  send_numbers(rig.jobs, 2);
  const SteadyTime began = rig.now();
  rig.after(1s, [&rig] { rig.jobs.send_async("2", Outcomes()); });
  CHECK(numbers_of(loop.next()) == numbers_below(3));
  CHECK(rig.now() - began >= 2s);
  CHECK(rig.now() - began < 2'100ms);
}

}  // namespace
}  // namespace peerq::test::stage::job_batches
