// Rates of clusters in which each peer has a slow disk of its own. Without that, the peers of one machine
// would share one bottleneck, and more of them could not be faster.

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <thread>

#include "benchmarks/scale/cases.hpp"
#include "benchmarks/scale/peer_group.hpp"
#include "benchmarks/scale/workload.hpp"

namespace peerq::bench::scale {

namespace {

constexpr std::uint64_t disk_bytes_per_second = 2'000'000;
constexpr PeerSettings slow_disks{.is_metered = true, .log_bytes_per_second = disk_bytes_per_second};
constexpr std::size_t workers_per_peer = 24;
constexpr std::size_t many_queues = 72;

struct Throughput {
  double messages_per_second = 0;
  /// The use of the disks and processors, which shows what limited the rate.
  Extras extras = {};
};

/// Also checks the throttle: it must have seen a majority's copies of each message, and kept its limit.
Throughput measure_throughput(const Session& session, const PeerGroup& group, const Workload& workload) {
  std::this_thread::sleep_for(scaled_seconds(session, 1, 2));
  const auto begin = Clock::now();
  const auto before = group.usage();
  const double rate = workload.rate(scaled_seconds(session, 3, 6));
  const auto used = usage_rates(before, group.usage(), seconds_since(begin));
  const double log_bytes = total(used, &PeerUsage::log_bytes);
  if (log_bytes < 2 * kibibyte * rate || busiest(used, &PeerUsage::log_bytes) > 1.2 * disk_bytes_per_second)
    throw CannotMeasure("the throttle does not limit the writes of the logs");
  return {
      rate,
      {{"disks_busy_percent", 100 * log_bytes / static_cast<double>(group.size() * disk_bytes_per_second)},
       {"log_bytes_per_message", log_bytes / rate},
       {"peer_cores", total(used, &PeerUsage::cpu_seconds)}}};
}

struct Layout {
  std::size_t queues = 1;
  QueueOptions options = {};
  std::size_t groups = 0;
  /// 0 = `workers_per_peer` for each peer, which keeps the number per shard constant.
  std::size_t workers = 0;
};

Throughput throughput_of(const Session& session, std::size_t peers, const Layout& layout) {
  PeerGroup group(session.settings().data, peers, slow_disks);
  const auto names = group.create_queues("q", layout.queues, layout.options);
  const std::size_t workers = layout.workers != 0 ? layout.workers : peers * workers_per_peer;
  Workload workload(group.open_everywhere(names, workers), {.groups = layout.groups});
  Throughput throughput = measure_throughput(session, group, workload);
  workload.finish();
  return throughput;
}

void run_curve(Session& session, const std::string& name, const Layout& layout, double six, double nine) {
  const Throughput base = throughput_of(session, voters, layout);
  for (const auto& [peers, target] : {std::pair(6U, six), std::pair(9U, nine)}) {
    const Throughput grown = throughput_of(session, peers, layout);
    Extras extras = grown.extras;
    for (const auto& [key, value] : base.extras) extras.emplace_back("floor_" + key, value);
    report_once(session, scale_case(fmt::format("{}/{}-peers", name, peers), "messages/s", "3 peers", target),
                Kind::rate, grown.messages_per_second, base.messages_per_second, extras);
  }
}

/// The leader and the replicas of each shard. Any step of the planner changes it.
std::vector<std::uint64_t> placement_of(const ClusterStatus& status) {
  std::vector<std::uint64_t> placement;
  for (const ShardSummary& shard : status.shards) {
    placement.push_back(shard.leader);
    for (const ReplicaSummary& replica : shard.replicas) placement.push_back(replica.id);
  }
  return placement;
}

/// Returns the seconds until the placement changes, or `limit` if it does not.
double seconds_unchanged(PeerGroup& group, std::chrono::duration<double> limit) {
  const auto begin = Clock::now();
  const ClusterStatus first = group.status();
  while (seconds_since(begin) < limit.count()) {
    std::this_thread::sleep_for(std::chrono::milliseconds(250));
    if (!first.is_settled() || placement_of(group.status()) != placement_of(first))
      return std::min(seconds_since(begin), limit.count());
  }
  return limit.count();
}

}  // namespace

void run_queues(Session& session) {
  run_curve(session, "queues/spread", {.queues = many_queues, .options = spread_queue()}, 1.8, 2.6);
}

void run_shared_control(Session& session) {
  // More workers on the one shard would raise its rate by larger commits, whatever the number of peers.
  const Layout layout{.queues = many_queues, .workers = voters * workers_per_peer};
  const double base = throughput_of(session, voters, layout).messages_per_second;
  for (const std::size_t peers : {6U, 9U}) {
    const Throughput grown = throughput_of(session, peers, layout);
    report_once(
        session,
        scale_case(fmt::format("queues/shared/{}-peers", peers), "messages/s", "at most 1.1 times 3 peers"),
        Kind::latency, grown.messages_per_second, 1.1 * base, grown.extras);
  }
}

void run_one_standard_queue(Session& session) {
  run_curve(session, "one-queue/standard", {.options = spread_queue(64)}, 1.7, 2.4);
}

void run_one_fifo_queue(Session& session) {
  run_curve(session, "one-queue/fifo", {.options = spread_queue(64, QueueType::fifo), .groups = 1'000}, 1.7,
            2.4);
}

void run_growth(Session& session) {
  constexpr std::chrono::seconds calm(3);
  constexpr double limit_seconds = 120;
  PeerGroup group(session.settings().data, voters, slow_disks);
  const auto names = group.create_queues("q", many_queues, spread_queue());
  // Enough to saturate the disks. With larger batches, sends wait most of a second without any move.
  Workload workload(group.open_everywhere(names, voters * workers_per_peer), {.batch = 4});
  const Throughput before = measure_throughput(session, group, workload);
  const double steady_send_ms = workload.longest().send_ms;

  const auto begin = Clock::now();
  group.grow_to(2 * voters);
  double moving_seconds = 0;
  do {
    moving_seconds = seconds_since(begin);
  } while (seconds_unchanged(group, calm) < calm.count() && moving_seconds < limit_seconds - 15);
  Throughput after = measure_throughput(session, group, workload);
  const std::chrono::duration<double> watch = scaled_seconds(session, 5, 20);
  const double unchanged = seconds_unchanged(group, watch);
  const LongestWaits longest = workload.finish();

  after.extras.emplace_back("moving_seconds", moving_seconds);
  report_once(session, scale_case("growth/rate", "messages/s", "3 peers, before", 1.7), Kind::rate,
              after.messages_per_second, before.messages_per_second, after.extras);
  report_once(session, scale_case("growth/longest-send", "ms", "limit"), Kind::latency, longest.send_ms,
              1'000, {{"before_growth_ms", steady_send_ms}});
  report_once(session, scale_case("growth/no-further-move", "s", "time watched"), Kind::rate, unchanged,
              watch.count());
}

}  // namespace peerq::bench::scale
