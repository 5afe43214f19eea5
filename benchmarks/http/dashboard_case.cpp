#include "benchmarks/http/dashboard_case.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "benchmarks/http/measure.hpp"
#include "benchmarks/http/scraped_node.hpp"
#include "benchmarks/http/sqs_client.hpp"

namespace peerq::bench {

namespace {

using namespace std::chrono_literals;

/// The pause between two refreshes of an open page.
constexpr auto page_refresh_interval = 2s;

/// The server answers from a sample, which may be older than the queues or their messages.
void wait_for_totals(HttpConnection& connection, std::size_t ready) {
  const std::string total = fmt::format(R"("ready":"{}")", ready);
  const auto deadline = Clock::now() + 2min;
  while (!connection.call_dashboard("overview", "{}").contains(total)) {
    require(Clock::now() < deadline, "the dashboard does not count all messages");
    std::this_thread::sleep_for(page_refresh_interval);
  }
}

}  // namespace

void run_dashboard_case(Session& session) {
  constexpr double limit_ms = 1'000;
  const std::size_t queues = session.settings().scaled(10'000, 100'000);
  const Case of{.suite = "http",
                .name = fmt::format("dashboard/slowest/{}k-queues", queues / 1'000),
                .unit = "ms",
                .floor = "limit",
                .target = 1};
  if (!session.begins(of.name)) return;
  ScrapedNode node(session.settings(), queues);
  const std::size_t ready = node.fill_a_tenth();
  HttpConnection connection(node.address());
  wait_for_totals(connection, ready);

  const auto milliseconds_for = [&](std::string_view arguments, std::size_t matching) {
    const auto begin = Clock::now();
    const std::string_view reply = connection.call_dashboard("overview", arguments);
    const double milliseconds = seconds_since(begin) * 1'000;
    require(reply.contains(fmt::format(R"("matching":{},)", matching)),
            "the dashboard lists another number of queues");
    return milliseconds;
  };
  double overview_ms = 0;
  double sorted_ms = 0;
  double search_ms = 0;
  // The rounds keep the pace of an open page, so that some of them meet the taking of a new sample.
  for (std::size_t round = 0; round < session.settings().rounds(); ++round) {
    std::this_thread::sleep_for(page_refresh_interval);
    overview_ms = std::max(overview_ms, milliseconds_for("{}", queues));
    sorted_ms = std::max(sorted_ms, milliseconds_for(R"({"sort":"name","reversed":"true"})", queues));
    search_ms = std::max(search_ms, milliseconds_for(R"({"search":"DLE-"})", queues - 1));
  }
  // The limit holds for every request, so the result is a maximum and not a median.
  Rounds slowest(Kind::latency);
  slowest.add(std::max({overview_ms, sorted_ms, search_ms}), limit_ms);
  session.report(of, slowest,
                 {{"overview_ms", overview_ms}, {"sorted_ms", sorted_ms}, {"search_ms", search_ms}});
}

}  // namespace peerq::bench
