// What a job costs a default worker, in virtual time: the cases of benchmarks/workers as counts.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <iterator>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/consumer.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test::worker_costs {
namespace {

using OptionsOfJob = std::function<SendOptions(int number)>;

const testkit::SimExecutorOptions instant_executor{
    .delays = {.core = {0us, 0us}, .writer = {0us, 0us}, .callback = {0us, 0us}}};

int number_of(const Delivery& job) { return std::stoi(std::string(job.body())); }

SendOptions no_options(int) { return {}; }

OptionsOfJob in_groups(int groups) {
  return [groups](int number) { return SendOptions{.group_id = std::to_string(number % groups)}; };
}

/// Sends "0", "1" and so on.
void send_jobs(const Queue& queue, int count, const OptionsOfJob& options_of) {
  for (int first = 0; first < count; first += 1'000) {
    std::vector<Message> batch;
    for (int number = first; number < std::min(first + 1'000, count); ++number)
      batch.push_back({std::to_string(number), options_of(number)});
    send_all(queue, batch);
  }
}

/// Jobs a second, once the first half of them have opened the window.
double steady_rate(const std::vector<SteadyTime>& starts) {
  const std::size_t half = starts.size() / 2;
  const std::chrono::duration<double> time = starts.back() - starts[starts.size() - 1 - half];
  return static_cast<double>(half) / time.count();
}

/// A backlog on a node whose syncs take 1 ms. Nothing else takes any time.
struct SyncedBacklog : NodeRig {
  static constexpr int count = 5'000;

  SyncedBacklog(const QueueOptions& options, const OptionsOfJob& options_of)
      : NodeRig({.disk = {.log_sync = {1ms, 1ms}}, .executor = instant_executor}),
        jobs(create("jobs", options)) {
    send_jobs(jobs, count, options_of);
  }

  /// Empties the queue with a default consumer.
  template <class Handler>
  double syncs_per_job(Handler handler) {
    const std::uint64_t before = disk().facts().commits;
    Consumer consumer(jobs, std::move(handler));
    REQUIRE(consumer.drain({.timeout = SimRig::patience}));
    CHECK(jobs.statistics().value().deleted == count);
    return static_cast<double>(disk().facts().commits - before) / count;
  }

  Queue jobs;
};

/// A server, and a client whose calls take `round_trip`. No handler runs during a simulated sync, so jobs
/// that overlap with commits need the disk's time to be a part of the link's.
struct LinkedServer : SimRig {
  explicit LinkedServer(Microseconds round_trip)
      : SimRig({.peers = 1,
                .links = {.delay = {round_trip / 2, round_trip / 2}},
                .disk = {.log_sync = {0us, 0us}},
                .executor = instant_executor,
                .full_stack = true}),
        client(add_client()) {}

  /// Empties `queue`, and returns the `steady_rate`. Each job lasts `time`, and then returns `outcome()`.
  double rate_of(
      std::string_view queue, Milliseconds time, const ConsumerOptions& options = {},
      const std::function<Outcome()>& outcome = [] { return done; }) {
    std::vector<SteadyTime> starts;
    Consumer consumer(client.open_queue(queue).value(), options, [&](const Delivery&) {
      starts.push_back(now());
      if (time != 0ms) run_for(time);
      return outcome();
    });
    REQUIRE(consumer.drain({.timeout = 10min}));
    return steady_rate(starts);
  }

  Client& client;
};

TEST_CASE("S127 a stage that passes each job to the next queue needs at most 0.02 syncs for a job") {
  SyncedBacklog rig({}, no_options);
  const Queue next = rig.create("next");
  const auto pass_on = [&](const Delivery& job) { return done_and(Transaction().send(next, job.body())); };
  CHECK(rig.syncs_per_job(pass_on) <= 0.02);
  CHECK(rig.counts("next").ready == SyncedBacklog::count);
}

TEST_CASE("S126 a FIFO queue with many groups needs at most 0.02 syncs for a job") {
  const int groups = GENERATE(100, 10'000);
  CAPTURE(groups);
  SyncedBacklog rig({.type = QueueType::fifo}, in_groups(groups));
  std::map<int, int> started;
  int out_of_order = 0;
  CHECK(rig.syncs_per_job([&](const Delivery& job) {
    if (started[number_of(job) % groups]++ != number_of(job) / groups) ++out_of_order;
  }) <= 0.02);
  CHECK(out_of_order == 0);
}

TEST_CASE("S126 unique jobs under keep_first need at most 0.02 syncs for a job") {
  SyncedBacklog rig({.deduplication_mode = DeduplicationMode::keep_first},
                    [](int number) { return SendOptions{.unique_key = std::to_string(number)}; });
  CHECK(rig.syncs_per_job([](const Delivery&) {}) <= 0.02);
}

TEST_CASE("S126 jobs of which one in ten fails once need at most 0.02 syncs for a job") {
  SyncedBacklog rig({}, no_options);
  int failures = 0;
  CHECK(rig.syncs_per_job([&](const Delivery& job) {
    if (number_of(job) % 10 != 0 || job.receive_count() != 1) return done;
    ++failures;
    return retry_in(0ms);
  }) <= 0.02);
  CHECK(failures == SyncedBacklog::count / 10);
}

TEST_CASE("S29 S126 100 groups take their turns with at most 0.05 syncs for a job") {
  constexpr int groups = 100;
  // One group after the other, so that the order of the sends is as unfair as it can be.
  SyncedBacklog rig({}, [](int number) {
    return SendOptions{.group_id = std::to_string(number / (SyncedBacklog::count / groups))};
  });
  std::map<std::string, int> turns;
  int started = 0;
  int deviation_max = 0;
  CHECK(rig.syncs_per_job([&](const Delivery& job) {
    const int deviation = turns[std::string(job.group_id())]++ - started++ / groups;
    deviation_max = std::max(deviation_max, std::abs(deviation));
  }) <= 0.05);
  CHECK(deviation_max <= 1);
}

TEST_CASE("S30 S126 a default consumer reaches a rate of 5,000, and never exceeds it") {
  constexpr int rate = 5'000;
  constexpr int burst = 100;
  SyncedBacklog rig({.rate = RateLimit::per_second(rate, burst)}, no_options);
  const SteadyTime began = rig.now();
  std::vector<SteadyTime> starts;
  std::int64_t excess_max = 0;
  rig.syncs_per_job([&](const Delivery&) {
    starts.push_back(rig.now());
    const auto refilled = (rig.now() - began + 1ms) * rate / 1s;  // the bucket counts whole milliseconds
    excess_max = std::max<std::int64_t>(excess_max, std::ssize(starts) - refilled);
  });
  CHECK(steady_rate(starts) >= 0.98 * rate);
  CHECK(excess_max <= burst);
}

TEST_CASE("S126 S127 jobs of 1 ms and 5 ms hardly wait for commits of 1 ms") {
  const auto [kind, time, share] = GENERATE(table<std::string, Milliseconds, double>(
      {{"stage", 1ms, 0.9}, {"fifo", 1ms, 0.9}, {"plain", 5ms, 0.95}}));
  CAPTURE(kind);
  LinkedServer rig(1ms);
  const bool is_fifo = kind == "fifo";
  send_jobs(rig.create("jobs", {.type = is_fifo ? QueueType::fifo : QueueType::standard}), 300,
            is_fifo ? in_groups(100) : no_options);
  const Queue next = rig.client.create_queue("next").value();
  const auto outcome = [&] { return kind == "stage" ? done_and(Transaction().send(next, "x")) : done; };
  CHECK(rig.rate_of("jobs", time, {}, outcome) >= share * (1.0s / time));
  CHECK(rig.counts("next").ready == (kind == "stage" ? 300 : 0));
}

TEST_CASE("S126 with a server 20 ms away, the default has half the rate of a prefetch of 256") {
  const auto [time, count] = GENERATE(table<Milliseconds, int>({{0ms, 3'000}, {1ms, 600}, {5ms, 300}}));
  CAPTURE(time.count());
  LinkedServer rig(21ms);  // with a sync of 1 ms
  for (const char* name : {"default", "fixed"}) send_jobs(rig.create(name), count, no_options);
  CHECK(rig.rate_of("default", time) >= 0.5 * rig.rate_of("fixed", time, {.prefetch = 256}));
}

}  // namespace
}  // namespace peerq::test::worker_costs
