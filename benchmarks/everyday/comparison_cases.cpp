// The cases whose floor is another queue: another system's, or a simpler one of peerq.

#include <algorithm>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/peers/own_cases.hpp"

namespace peerq::bench::everyday {

namespace {

enum class Usage : std::uint8_t { latency, senders, consumer, lifecycle };

struct Comparison {
  const char* name;
  Usage usage;
  std::size_t threads = 1;
  double target = 1;
};

struct OtherSystem {
  const char* description;
  std::unique_ptr<peers::BlockingContender> (*start)(const Settings& settings);
  /// The number of `peerq serve` processes that it is compared with; 0 for an embedded node.
  std::size_t servers;
};

/// A life cycle needs longer than the other workloads to include checkpoints.
constexpr double lifecycle_time_factor = 2;

constexpr Shape compared_consumer{.body_bytes = 100};

Sample measure_usage(peers::BlockingContender& contender, const Comparison& row, double seconds,
                     const NodeCounters* counters) {
  switch (row.usage) {
    case Usage::latency: return {peers::measure_latency(contender, seconds).value};
    case Usage::senders: return blocking_sends(contender, {row.threads}, seconds, counters);
    case Usage::consumer: return batches_on_backlog(contender, compared_consumer, seconds);
    case Usage::lifecycle: break;
  }
  return blocking_lifecycle(contender, peers::default_body_bytes, lifecycle_time_factor * seconds, counters);
}

/// Both systems start with the first selected case.
void run_against(Session& session, const OtherSystem& other, const std::vector<Comparison>& rows) {
  std::unique_ptr<peers::BlockingContender> theirs;
  std::optional<Deployment> ours;
  for (const Comparison& row : rows) {
    if (!session.begins(row.name)) continue;
    if (!theirs) theirs = other.start(session.settings());
    if (!ours) ours.emplace(session.settings(), other.servers);
    const bool is_latency = row.usage == Usage::latency;
    const Case of{suite_name,        row.name,   is_latency ? "us (p50)" : "messages/s",
                  other.description, row.target, {{"floor_version", theirs->version()}}};
    const auto measure_ours = [&](double seconds) {
      return row.usage == Usage::consumer
                 ? consumer_on_backlog(ours->contender(), compared_consumer, seconds, ours->counters())
                 : measure_usage(ours->contender(), row, seconds, ours->counters());
    };
    compare(session, of, is_latency ? Kind::latency : Kind::rate, measure_ours,
            [&](double seconds) { return measure_usage(*theirs, row, seconds, nullptr); });
  }
}

/// Three peers with a spread queue and a shared one, both used through the leader of the shared one.
struct SpreadCluster {
  explicit SpreadCluster(const Settings& settings)
      : nodes(settings, 3, tool_command),
        shared(nodes.client->open_queue("bench").value()),
        spread(nodes.client->create_queue("spread", {.partitions = 64, .placement = QueuePlacement::spread})
                   .value()) {
    nodes.servers.retry([this] {
      const ClusterStatus status = nodes.client->cluster_status().value();
      const auto has_leader = [](const ShardSummary& shard) { return shard.leader != 0; };
      if (!status.is_settled() || !std::ranges::all_of(status.shards, has_leader)) {
        throw CannotMeasure("the shards have not settled");
      }
    });
  }

  peers::RemoteNodes nodes;
  peers::PeerqContender shared;
  peers::PeerqContender spread;
};

}  // namespace

void run_against_sqlite(Session& session) {
  run_against(session, {"SQLite (WAL, FULL)", peers::start_sqlite, 0},
              {{"lifecycle/sqlite", Usage::lifecycle, 1, 6},
               {"plain/sqlite/senders-1", Usage::senders, 1},
               {"plain/sqlite/senders-8", Usage::senders, 8}});
}

void run_against_redis(Session& session) {
  run_against(session, {"Redis Streams (appendfsync always)", peers::start_redis, 1},
              {{"tcp-send/redis", Usage::latency, 1, 0.95},
               {"lifecycle/redis", Usage::lifecycle, 1, 2.2},
               {"plain/redis/senders-8", Usage::senders, 8},
               {"plain/redis/senders-64", Usage::senders, 64},
               {"plain/redis/consumer", Usage::consumer}});
}

void run_against_rabbitmq(Session& session) {
  run_against(session, {"RabbitMQ (quorum queue)", peers::start_rabbitmq_cluster, 3},
              {{"plain/rabbitmq/senders-1", Usage::senders, 1},
               {"plain/rabbitmq/senders-8", Usage::senders, 8},
               {"plain/rabbitmq/consumer", Usage::consumer},
               {"plain/rabbitmq/lifecycle", Usage::lifecycle}});
}

void run_fifo_lifecycle(Session& session) {
  const Case of{suite_name, "lifecycle/fifo", "messages/s", "plain queue", 0.4};
  if (!session.begins(of.name)) return;
  // The numbers continue through the rounds, because the queue remembers the ids.
  std::uint64_t number = 0;
  Deployment fifo(
      session.settings(), 0, {.type = QueueType::fifo},
      [&number](std::uint64_t, SendOptions& options) { peers::set_random_id_and_group(number++, options); });
  CountedNode plain_node(session.settings(), "plain");
  peers::PeerqContender plain(plain_node.node.create_queue("plain").value());
  const auto side = [](peers::PeerqContender& contender, const NodeCounters* counters) {
    return [&contender, counters](double seconds) {
      return blocking_lifecycle(contender, /*body_bytes=*/100, lifecycle_time_factor * seconds, counters);
    };
  };
  compare(session, of, Kind::rate, side(fifo.contender(), fifo.counters()), side(plain, nullptr));
}

void run_spread_cases(Session& session) {
  struct SpreadCase {
    const char* name;
    bool cycles;
    Shape shape;
    double target;
  };
  constexpr SpreadCase rows[] = {{"spread/sends/1", false, {1}, 0.9},
                                 {"spread/sends/16", false, {16}, 0.6},
                                 {"spread/cycles/1", true, {1}, 0.9},
                                 {"spread/cycles/16", true, {16}, 0.6}};
  std::optional<SpreadCluster> cluster;
  for (const SpreadCase& row : rows) {
    if (!session.begins(row.name)) continue;
    if (!cluster) cluster.emplace(session.settings());
    const auto measure = [&row](peers::PeerqContender& contender, double seconds) {
      return row.cycles ? blocking_cycles(contender, row.shape, seconds)
                        : blocking_sends(contender, row.shape, seconds);
    };
    compare(
        session, {suite_name, row.name, "messages/s", "shared queue", row.target}, Kind::rate,
        [&](double seconds) { return measure(cluster->spread, seconds); },
        [&](double seconds) { return measure(cluster->shared, seconds); });
  }
}

}  // namespace peerq::bench::everyday
