#include "benchmarks/http/dead_letter_cases.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <future>
#include <optional>
#include <thread>

#include "benchmarks/http/measure.hpp"
#include "benchmarks/http/sqs_client.hpp"
#include "benchmarks/support/open_queue.hpp"
#include "peerq/http.hpp"

namespace peerq::bench {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t dead_letter_count = 200'000;

/// A node whose queue `failed` holds dead letters of three reasons, with another durable queue on the same
/// shard.
class DeadLetterNode {
 public:
  explicit DeadLetterNode(const Settings& settings)
      : open_({.parent = settings.data, .name = "dead-letters"}),
        source_(open_.node().create_queue("payments", {.dead_letter_queue = "failed"}).value()),
        server_(HttpServer::start(open_.node(), {"http://127.0.0.1:0"}, {.insecure = true}).value()) {
    std::vector<Message> batch(limits::batch_max);
    for (std::size_t sent = 0; sent < dead_letter_count; sent += batch.size()) {
      for (std::size_t i = 0; i < batch.size(); ++i) batch[i].body = fmt::format("order {:<94}", sent + i);
      source_.send_all(batch).value();
    }
    reject_all();
  }

  /// Turns the messages in the source queue into dead letters.
  void reject_all() {
    constexpr std::array reasons{"card declined", "HTTP 503 from the gateway", "unknown currency"};
    for (std::size_t batch = 0;; ++batch) {
      const auto deliveries = source_.receive({.max_messages = 1'000}).value();
      if (deliveries.empty()) break;
      source_.reject(deliveries, fmt::format("order {}: {}", 1'000 + batch, reasons[batch % reasons.size()]))
          .value();
    }
    const Queue failed = open_.node().open_queue("failed").value();
    require(failed.statistics().value().ready == dead_letter_count, "a dead letter was lost or duplicated");
  }

  const Queue& other_queue() const noexcept { return open_.queue(); }
  const std::string& address() const { return server_.addresses().front(); }

 private:
  OpenQueue open_;
  Queue source_;
  HttpServer server_;
};

/// Repeats one of the dashboard's calls with the cursor of its last reply. After the last step it starts
/// again.
class DashboardSteps {
 public:
  DashboardSteps(const DeadLetterNode& node, std::string call, std::string text = {}, std::string cursor = {})
      : connection_(node.address()),
        call_(std::move(call)),
        text_(std::move(text)),
        cursor_(std::move(cursor)) {}

  /// The reply is valid until the next step.
  std::string_view step() {
    const std::string_view reply = connection_.call_dashboard(
        call_, fmt::format(R"({{"queue":"failed","limit":"25","text":"{}","cursor":"{}"}})", text_, cursor_));
    const auto next = json_strings(reply, "next");
    cursor_ = next.empty() ? std::string_view() : next.front();
    return reply;
  }

  bool has_next() const noexcept { return !cursor_.empty(); }

 private:
  HttpConnection connection_;
  std::string call_;
  std::string text_;
  std::string cursor_;
};

std::size_t number_in_reply(std::string_view reply, std::string_view name) {
  return std::stoul(std::string(json_strings(reply, name).at(0)));
}

/// The slowest of all rounds, for the calls that the page makes until it shows both messages and reasons.
void measure_first_results(Session& session, const Case& of, const DeadLetterNode& node) {
  constexpr double limit_ms = 1'000;
  double slowest_ms = 0;
  for (std::size_t round = 0; round < session.settings().rounds(); ++round) {
    const auto begin = Clock::now();
    HttpConnection(node.address()).call_dashboard("queue", R"({"queue":"failed"})");
    DashboardSteps search(node, "search_dead_letters");
    require(!json_strings(search.step(), "id").empty(), "the first step of a search found nothing");
    DashboardSteps count(node, "count_dead_letters");
    require(number_in_reply(count.step(), "matched") > 0, "the first step of a count found nothing");
    slowest_ms = std::max(slowest_ms, seconds_since(begin) * 1'000);
  }
  const auto begin = Clock::now();
  DashboardSteps count(node, "count_dead_letters");
  std::size_t matched = number_in_reply(count.step(), "matched");
  while (count.has_next()) matched += number_in_reply(count.step(), "matched");
  require(matched == dead_letter_count, "the dashboard counts another number of dead letters");
  Rounds slowest(Kind::latency);
  slowest.add(slowest_ms, limit_ms);
  session.report(of, slowest, {{"count_all_ms", seconds_since(begin) * 1'000}});
}

/// Works until the deadline at most.
using DashboardLoad = std::function<void(Clock::time_point deadline)>;

/// The p99 of single sends while `load` runs. The sends are spaced out, because in a tight loop the many that
/// fall between two stalls would hide the stalls.
double send_p99_us_during(const Queue& queue, const DashboardLoad& load, Clock::duration length) {
  const std::string body(100, 'b');
  Latencies latencies(4'000);
  auto running = std::async(std::launch::async, load, Clock::now() + length);
  while (running.wait_for(500us) != std::future_status::ready) {
    const auto begin = Clock::now();
    queue.send(body).value();
    latencies.add(Clock::now() - begin);
  }
  running.get();
  return latencies.percentile_us(99);
}

/// Each round starts with all the dead letters, and its two sides take turns at going first.
Rounds alternate_with_idle(const Settings& settings, DeadLetterNode& node, const DashboardLoad& load) {
  const DashboardLoad idle = [](Clock::time_point deadline) { std::this_thread::sleep_until(deadline); };
  const auto measure = [&](bool is_loaded) {
    // The checkpoint of earlier writes must not raise the floor.
    std::this_thread::sleep_for(300ms);
    return send_p99_us_during(node.other_queue(), is_loaded ? load : idle, settings.quick ? 1s : 2s);
  };
  Rounds rounds(Kind::latency);
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    const bool is_value_first = round % 2 == 0;
    const double first = measure(is_value_first);
    const double second = measure(!is_value_first);
    rounds.add(is_value_first ? first : second, is_value_first ? second : first);
    node.reject_all();
  }
  return rounds;
}

/// A count and a search take turns, as on the page. The search matches nothing, so it reads every body.
void measure_beside_scans(Session& session, const Case& of, DeadLetterNode& node) {
  DashboardSteps count(node, "count_dead_letters");
  DashboardSteps search(node, "search_dead_letters", "in no message");
  const auto scan = [&](Clock::time_point deadline) {
    while (Clock::now() < deadline) {
      count.step();
      search.step();
    }
  };
  session.report(of, alternate_with_idle(session.settings(), node, scan));
}

void measure_beside_retry(Session& session, const Case& of, DeadLetterNode& node) {
  std::vector<double> rates;
  const auto retry_all = [&](Clock::time_point deadline) {
    DashboardSteps search(node, "search_dead_letters");
    const std::string snapshot(json_strings(search.step(), "snapshot").at(0));
    DashboardSteps retry(node, "retry_dead_letters", "", snapshot);
    const auto begin = Clock::now();
    std::size_t done = 0;
    while (retry.has_next() && Clock::now() < deadline) done = number_in_reply(retry.step(), "done");
    require(done > 0, "the retry moved nothing");
    rates.push_back(static_cast<double>(done) / seconds_since(begin));
  };
  const Rounds rounds = alternate_with_idle(session.settings(), node, retry_all);
  session.report(of, rounds, {{"retried_per_s", median(rates)}});
}

}  // namespace

void run_dead_letter_cases(Session& session) {
  std::optional<DeadLetterNode> node;
  const auto run = [&](const Case& of, auto measure) {
    if (!session.begins(of.name)) return;
    if (!node) node.emplace(session.settings());
    measure(session, of, *node);
  };
  const auto p99_case = [](const char* name) {
    return Case{.suite = "http",
                .name = name,
                .unit = "us (p99)",
                .floor = "the same with an idle dashboard",
                .target = 0.5};
  };
  run({.suite = "http",
       .name = "dead-letters/200k/first-results",
       .unit = "ms",
       .floor = "limit",
       .target = 1},
      measure_first_results);
  run(p99_case("dead-letters/200k/send-beside-scans"), measure_beside_scans);
  run(p99_case("dead-letters/200k/send-beside-retry"), measure_beside_retry);
}

}  // namespace peerq::bench
