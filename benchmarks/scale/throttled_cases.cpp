// Rates of clusters in which each peer has a slow disk of its own. Without that, the peers of one machine
// would share one bottleneck, and more of them could not be faster. The throttle (programs/meter.cpp) delays
// each write to a log by its size, including padding and the zeros with which a journal grows. Checkpoints
// and snapshots write to the state and are not throttled.

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "benchmarks/scale/cases.hpp"
#include "benchmarks/scale/peer_group.hpp"
#include "benchmarks/scale/workload.hpp"

namespace peerq::bench::scale {

namespace {

constexpr std::uint64_t disk_bytes_per_second = 2'000'000;
constexpr PeerSettings slow_disks{.is_metered = true, .log_bytes_per_second = disk_bytes_per_second};
constexpr std::size_t workers_per_peer = 24;
constexpr std::size_t many_queues = 72;
constexpr std::size_t fifo_groups = 1'000;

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

Throughput throughput_of(const Session& session, const PeerGroup& group, std::vector<Queue> handles,
                         std::size_t groups) {
  Workload workload(std::move(handles), {.groups = groups});
  Throughput throughput = measure_throughput(session, group, workload);
  workload.finish();
  return throughput;
}

Throughput throughput_of(const Session& session, std::size_t peers, const Layout& layout) {
  PeerGroup group(session.settings().data, peers, slow_disks);
  const auto names = group.create_queues("q", layout.queues, layout.options);
  const std::size_t workers = layout.workers != 0 ? layout.workers : peers * workers_per_peer;
  return throughput_of(session, group, group.open_everywhere(names, workers), layout.groups);
}

/// Compares the rates of 6 and 9 peers with that of 3. `six` and `nine` are the targets.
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

/// Sends to the groups in turn.
void send_to_groups(const Queue& queue, Ledger& ledger, std::size_t count) {
  for (std::size_t sent = 0; sent < count;) {
    std::vector<Message> messages;
    while (messages.size() < 50 && sent < count) messages.push_back(ledger.next(sent++ % fifo_groups));
    send_batch(queue, messages, ledger);
  }
}

/// Fills the shared FIFO queue, spreads it, sends once more to each group, and receives everything. Returns
/// the number of its shards when the spreading is complete.
std::uint32_t spread_with_backlog(Client admin, const Queue& queue, std::size_t backlog) {
  Ledger ledger(fifo_groups, kibibyte, true);
  send_to_groups(queue, ledger, backlog);
  admin.spread_queue(queue.name(), {.deduplicate_by_group = true}).value();
  const auto progress = [&] { return admin.describe_queue(queue.name()).value().spreading.value(); };
  wait_until("sends to go to the new shards", [&] { return progress().stage >= SpreadStage::draining; });
  send_to_groups(queue, ledger, fifo_groups);
  for (std::size_t left = backlog + fifo_groups; left != 0;) {
    const auto deliveries = queue.receive({.max_messages = 250, .wait = std::chrono::seconds(20)}).value();
    if (deliveries.empty()) throw CannotMeasure("a message of the backlog was not delivered within 20 s");
    settle_batch(queue, deliveries, ledger);
    left -= deliveries.size();
  }
  ledger.check_complete();
  wait_until("the end of the spreading", [&] { return progress().stage == SpreadStage::complete; });
  return progress().shards;
}

}  // namespace

void run_queues(Session& session) {
  run_curve(session, "queues/spread", {.queues = many_queues, .options = spread_queue()}, 1.8, 2.6);
}

/// The control for `run_queues`: shared queues must not gain from more peers.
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
  run_curve(session, "one-queue/fifo", {.options = spread_queue(64, QueueType::fifo), .groups = fifo_groups},
            1.7, 2.4);
}

/// Adds three peers to three, while the workers and queues stay the same. The rate is taken again when
/// nothing has moved for `calm`, and at the latest so that it ends within `limit_seconds`. No replica or
/// leader may move afterwards.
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

/// Compares a FIFO queue that was spread with a backlog against one that was created spread on the same
/// peers. The use of disks and cores is that of the last round.
void run_spread_later(Session& session) {
  PeerGroup group(session.settings().data, 2 * voters, slow_disks);
  const std::size_t workers = group.size() * workers_per_peer;
  const auto later =
      group.open_everywhere(group.create_queues("later", 1, {.type = QueueType::fifo}), workers);
  const std::uint32_t shards =
      spread_with_backlog(group.connect(0), later.front(), session.settings().scaled(2'000, 10'000));
  const auto created =
      group.open_everywhere(group.create_queues("created", 1, spread_queue(64, QueueType::fifo)), workers);

  Rounds rounds(Kind::rate);
  Extras extras;
  while (rounds.count() < session.settings().scaled(3, 5)) {
    const Throughput base = throughput_of(session, group, created, fifo_groups);
    const Throughput grown = throughput_of(session, group, later, fifo_groups);
    rounds.add(grown.messages_per_second, base.messages_per_second);
    extras = grown.extras;
    for (const auto& [key, value] : base.extras) extras.emplace_back("floor_" + key, value);
  }
  extras.emplace_back("shards", shards);
  session.report(scale_case("spread-later", "messages/s", "created spread", 0.9), rounds, extras);
}

}  // namespace peerq::bench::scale
