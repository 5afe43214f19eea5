#include "benchmarks/http/metrics_cases.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <condition_variable>
#include <ctime>
#include <future>
#include <thread>

#include "adapters/runtime/system_clock.hpp"
#include "benchmarks/http/measure.hpp"
#include "benchmarks/http/scraped_node.hpp"
#include "benchmarks/http/sqs_client.hpp"
#include "benchmarks/support/load.hpp"
#include "call/meters.hpp"
#include "call/request.hpp"

namespace peerq::bench {

namespace {

using namespace std::chrono_literals;

std::string_view scrape_once(HttpConnection& connection) {
  connection.write("GET /metrics HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
  const std::string_view page = connection.read();
  require(page.contains(R"(queue="bench")"), "the metrics lack the queue");
  return page;
}

/// Requests /metrics now and then once a second, until it is stopped.
void scrape(const std::string& address, const std::stop_token& stop, Latencies& latencies) {
  HttpConnection connection(address);
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any stopped;
  for (auto next = Clock::now() + 1s; !stop.stop_requested(); next += 1s) {
    const auto begin = Clock::now();
    scrape_once(connection);
    latencies.add(Clock::now() - begin);
    stopped.wait_until(lock, stop, next, [] { return false; });
  }
}

/// The embedded durable life cycle with and without a request for /metrics each second. Both sides update the
/// node's counters and histograms.
void run_scraped_rate(Session& session) {
  const Case of{.suite = "http",
                .name = "lifecycle/100B/scraped-every-second",
                .unit = "messages/s",
                .floor = "the same, not scraped",
                .target = 0.98};
  if (!session.begins(of.name)) return;
  const ScrapedNode node(session.settings(), 100);
  Load load{
      .messages = 64'000, .body_bytes = 100, .batch = 64, .producers = 2, .consumers = 2, .outstanding = 8};
  // The margin is smaller than the disk's variation, so there are many rounds of one scrape interval each.
  load.messages = static_cast<std::uint64_t>(lifecycle_rate(node.queue(), load)) / load.batch * load.batch;
  Latencies scrapes(0);
  const auto plain = [&] { return lifecycle_rate(node.queue(), load); };
  const auto scraped = [&] {
    std::packaged_task<void(std::stop_token)> task(
        [&](const std::stop_token& stop) { scrape(node.address(), stop, scrapes); });
    std::future<void> outcome = task.get_future();
    std::jthread scraper(std::move(task));
    const double rate = plain();
    scraper.request_stop();
    outcome.get();
    return rate;
  };
  const Rounds rounds = alternate_rates(session.settings().scaled(5, 61), scraped, plain);
  session.report(of, rounds, {{"scrape_p50_us", scrapes.percentile_us(50)}});
}

/// Returns the processor time that all threads of the process use while `work` runs.
double processor_seconds_of(const std::function<void()>& work) {
  const std::clock_t before = std::clock();
  work();
  return static_cast<double>(std::clock() - before) / CLOCKS_PER_SEC;
}

/// Returns the time to count the requests and commits between two readings again. Every request is taken to
/// be a send, which costs the most.
double counting_seconds(const Metrics& before, const Metrics& after) {
  const std::uint64_t commits = after.commit_latency.count - before.commit_latency.count;
  const std::uint64_t requests_per_commit = (after.usage.requests - before.usage.requests) / commits + 1;
  node::Meters meters(runtime::make_system_clock());
  node::UserMeter& user = meters.of(PrincipalId());
  std::vector<std::shared_ptr<node::Request>> requests;
  while (requests.size() < requests_per_commit) requests.push_back(std::make_shared<node::SendRequest>());
  const SteadyTime start = meters.now();
  return processor_seconds_of([&] {
    for (std::uint64_t commit = 0; commit < commits; ++commit) {
      for (const auto& request : requests) node::start_metering(*request, &user, start);
      meters.commit_latency.observe(1ms);
      node::count_finished(requests, SteadyTime());
    }
  });
}

/// What metrics add to the processor time of a life cycle of single messages. `scraping` is one scrape a
/// second. `counting` is an estimate, made on one thread without contention. Comparing rates cannot show what
/// the counters cost, because a node always updates them.
void run_processor_share(Session& session) {
  constexpr double limit_percent = 2;
  constexpr int scrapes_per_round = 20;
  const Case of{
      .suite = "http", .name = "metrics/share-of-processor-time", .unit = "%", .floor = "limit", .target = 1};
  if (!session.begins(of.name)) return;
  const ScrapedNode node(session.settings(), 100);
  HttpConnection connection(node.address());
  const Load load{
      .messages = session.settings().scaled(20'000, 100'000), .body_bytes = 100, .outstanding = 256};
  Rounds rounds(Kind::latency);
  std::vector<double> counting;
  std::vector<double> scraping;
  while (rounds.count() < session.settings().rounds()) {
    const Metrics before = node.metrics();
    double seconds = 0;
    const double plain = processor_seconds_of([&] { seconds = run_lifecycle(node.queue(), load); });
    counting.push_back(100 * counting_seconds(before, node.metrics()) / plain);
    const double scrapes = processor_seconds_of([&] {
      for (int i = 0; i < scrapes_per_round; ++i) scrape_once(connection);
    });
    scraping.push_back(100 * scrapes / scrapes_per_round * seconds / plain);
    rounds.add(counting.back() + scraping.back(), limit_percent);
  }
  session.report(of, rounds, {{"counting", median(counting)}, {"scraping", median(scraping)}});
}

/// The lines of /metrics on a node with 100,000 empty queues (10,000 in a quick run), against one with 200.
void run_series_bound(Session& session) {
  const std::size_t queues = session.settings().scaled(10'000, 100'000);
  const Case of{.suite = "http",
                .name = fmt::format("metrics/page-size/{}k-queues", queues / 1'000),
                .unit = "lines",
                .floor = "the same with 200 queues",
                .target = 1};
  if (!session.begins(of.name)) return;
  ScrapedNode node(session.settings(), 200);
  const auto lines = [&node] {
    HttpConnection connection(node.address());
    return static_cast<double>(std::ranges::count(scrape_once(connection), '\n'));
  };
  const double few = lines();
  node.grow_to(queues);
  Rounds rounds(Kind::latency);
  Latencies scrapes(0);
  while (rounds.count() < session.settings().rounds()) {
    const auto begin = Clock::now();
    rounds.add(lines(), few);
    scrapes.add(Clock::now() - begin);
  }
  require(node.metrics().totals.queues == queues, "the metrics count another number of queues");
  session.report(of, rounds, {{"scrape_p50_us", scrapes.percentile_us(50)}});
}

}  // namespace

void run_metrics_cases(Session& session) {
  run_scraped_rate(session);
  run_processor_share(session);
  run_series_bound(session);
}

}  // namespace peerq::bench
