#include "http/monitoring/exposition.hpp"
#include "peerq/queue_figures.hpp"

#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <algorithm>
#include <chrono>
#include <initializer_list>
#include <limits>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace peerq::http::monitoring {
namespace {

using prometheus::MetricType;
using Labels = std::vector<prometheus::ClientMetric::Label>;

double seconds_in(std::chrono::duration<double> duration) { return duration.count(); }

Labels with_label(Labels labels, const char* name, const char* value) {
  labels.push_back({name, value});
  return labels;
}

/// Collects samples into families, whose names get the prefix `peerq_`.
class Families {
 public:
  /// A name that ends in `_total` is a counter, and any other a gauge.
  template <class Number>
  void add(std::string_view name, const char* help, Number value, const Labels& labels = {}) {
    add_value(name, help, static_cast<double>(value), labels);
  }

  void add_histogram(std::string_view name, const char* help, const LatencyHistogram& latency) {
    auto& histogram = new_sample(name, help, MetricType::Histogram).histogram;
    histogram.sample_count = latency.count;
    histogram.sample_sum = seconds_in(latency.sum);
    std::uint64_t cumulative = 0;
    for (std::size_t i = 0; i < LatencyHistogram::bounds_us.size(); ++i) {
      cumulative += latency.buckets[i];
      histogram.bucket.push_back({cumulative, seconds_in(Microseconds(LatencyHistogram::bounds_us[i]))});
    }
    histogram.bucket.push_back({latency.count, std::numeric_limits<double>::infinity()});
  }

  std::string text() const { return prometheus::TextSerializer().Serialize(families_); }

 private:
  void add_value(std::string_view name, const char* help, double value, const Labels& labels) {
    auto& sample = new_sample(name, help, name.ends_with("_total") ? MetricType::Counter : MetricType::Gauge);
    sample.label = labels;
    sample.counter.value = sample.gauge.value = value;
  }

  prometheus::ClientMetric& new_sample(std::string_view name, const char* help, MetricType type) {
    const std::string full_name = std::string("peerq_").append(name);
    auto family = std::ranges::find(families_, full_name, &prometheus::MetricFamily::name);
    if (family == families_.end()) family = families_.insert(family, {full_name, help, type, {}});
    return family->metric.emplace_back();
  }

  std::vector<prometheus::MetricFamily> families_;
};

using NamedCounts = std::initializer_list<std::pair<const char*, std::uint64_t>>;

void add_queue_series(const QueueMetrics& queue, Families& out) {
  const QueueStatistics& stats = queue.statistics;
  const Labels labels{{"queue", queue.name}, {"partition", std::to_string(queue.partition)}};
  for (const auto& [state, count] : NamedCounts{{"ready", stats.ready},
                                                {"delayed", stats.delayed},
                                                {"in_flight", stats.in_flight},
                                                {"parked", stats.parked}})
    out.add("queue_messages", "Messages in the queue.", count, with_label(labels, "state", state));
  out.add("queue_held_messages", "Ready messages that their group holds back.", stats.held, labels);
  out.add("queue_parked_groups", "Groups that wait for an operator.", stats.parked_groups, labels);
  out.add("queue_paused_groups", "Groups that are paused.", stats.paused_groups, labels);
  out.add("queue_moving_messages", "Messages in transfer to another queue.", stats.moving, labels);
  out.add("queue_bytes", "Size of the bodies and attributes in the queue.", stats.bytes, labels);
  out.add("queue_oldest_age_seconds", "How long the oldest message has been due; 0 if there is none.",
          seconds_in(stats.oldest_age.value_or(Milliseconds(0))), labels);
  out.add("queue_paused", "1 if the queue is paused.", stats.paused, labels);
  out.add("queue_leader", "1 if this peer serves the queue, 0 if it has a follower's copy.", queue.is_leader,
          labels);
  out.add("queue_sent_total", "Messages sent to the queue.", stats.sent, labels);
  out.add("queue_duplicates_total", "Sends that repeated a deduplication id or a unique key.",
          stats.duplicates, labels);
  out.add("queue_arrived_total", "Messages that arrived as dead letters or by a redrive.", stats.arrived,
          labels);
  out.add("queue_received_total", "Deliveries.", stats.received, labels);
  out.add("queue_redelivered_total", "Deliveries other than a message's first.", stats.redelivered, labels);
  for (const auto& [reason, count] : NamedCounts{{"deleted", stats.deleted},
                                                 {"expired", stats.expired},
                                                 {"dead_lettered", stats.dead_lettered},
                                                 {"purged", stats.purged},
                                                 {"cancelled", stats.cancelled},
                                                 {"dropped", stats.dropped},
                                                 {"redriven", stats.redriven}})
    out.add("queue_removed_total", "Messages that left the queue.", count,
            with_label(labels, "reason", reason));
}

void add_queue_totals(const Metrics& metrics, Families& out) {
  const QueueTotals& totals = metrics.totals;
  out.add("queues", "Queues and partitions that this peer stores.", totals.queues);
  out.add("queues_omitted", "Queues and partitions without series of their own.", metrics.queues_omitted);
  for (const auto& [state, count] : NamedCounts{{"ready", totals.ready},
                                                {"delayed", totals.delayed},
                                                {"in_flight", totals.in_flight},
                                                {"parked", totals.parked}})
    out.add("messages", "Messages in all queues of this peer.", count, {{"state", state}});
  out.add("message_bytes", "Size of the bodies and attributes in all queues of this peer.", totals.bytes);
  out.add("oldest_age_seconds", "How long the oldest message of any queue has been due.",
          seconds_in(totals.oldest_age));
}

void add_user_series(const UserMetrics& user, Families& out) {
  const Labels labels{{"user", user.id == 0 ? "(owner)" : user.name}};
  out.add("user_requests_total", "Requests of the user at this peer.", user.usage.requests, labels);
  out.add("user_sent_bytes_total", "Size of the messages that the user sent.", user.usage.bytes_in, labels);
  out.add("user_received_bytes_total", "Size of the messages that the user received.", user.usage.bytes_out,
          labels);
}

void add_user_totals(const Metrics& metrics, Families& out) {
  out.add("users_omitted", "Active users without series of their own.", metrics.users_omitted);
  out.add("requests_total", "Requests of all users at this peer.", metrics.usage.requests);
  out.add("sent_bytes_total", "Size of the messages that all users sent.", metrics.usage.bytes_in);
  out.add("received_bytes_total", "Size of the messages that all users received.", metrics.usage.bytes_out);
}

void add_resource_series(const DiskMetrics& disk, const MemoryMetrics& memory, Families& out) {
  out.add("disk_used_bytes", "Size of the data files.", disk.used_bytes);
  if (disk.free_bytes) out.add("disk_free_bytes", "Space available on the file system.", *disk.free_bytes);
  if (disk.limit_bytes != 0) out.add("disk_limit_bytes", "The limit for the data files.", disk.limit_bytes);
  out.add("disk_send_room_bytes", "Messages that fit before sends are refused.", disk.send_room_bytes);
  out.add("disk_slow", "1 if writes have taken 100 ms or more for several seconds.", disk.is_slow);
  out.add("disk_low", "1 if a request has recently not fit although smaller ones do.", disk.is_low);
  out.add("disk_refusals_total", "Requests refused for lack of space on this disk.", disk.refusals);
  if (memory.resident_bytes)
    out.add("memory_resident_bytes", "Resident memory of the process, without mapped files.",
            *memory.resident_bytes);
  out.add("memory_budget_bytes", "The memory budget for changes.", memory.budget_bytes);
  out.add("memory_unsaved_bytes", "Changes that wait in memory for a checkpoint.", memory.unsaved_bytes);
  out.add("memory_waiting_bytes", "Requests that wait to be written or for space in a full queue.",
          memory.waiting_bytes);
}

void add_shard_series(const ShardMetrics& shard, Families& out) {
  const Labels labels{{"shard", shard.name}};
  out.add("shard_has_leader", "1 if this peer leads the shard or hears from its leader.", shard.leader != 0,
          labels);
  out.add("shard_leader", "1 if this peer leads the shard.", shard.is_leader, labels);
  out.add("shard_stopped", "1 if this peer's replica has stopped.", shard.is_stopped, labels);
  out.add("shard_term", "The Raft term.", shard.term, labels);
  out.add("shard_elections_total", "Elections with a winner that this replica has seen.", shard.elections,
          labels);
  out.add("shard_applied_index", "The last log entry that this replica has applied.", shard.applied, labels);
  out.add("shard_lag_entries", "Known log entries that this replica has yet to apply.", shard.lag, labels);
  out.add("shard_follower_lag_entries", "On the leader: log entries that the slowest replica lacks.",
          shard.follower_lag, labels);
}

void add_bridge_series(const BridgeStatus& bridge, Families& out) {
  const auto unix_time = [](const std::optional<std::chrono::system_clock::time_point>& time) {
    return time ? seconds_in(time->time_since_epoch()) : 0.0;
  };
  const Labels labels{{"queue", bridge.source}, {"bridge", bridge.name}};
  out.add("bridge_healthy", "1 if the bridge is idle or forwarding.", bridge.is_healthy(), labels);
  out.add("bridge_state", "1 for the current state of the bridge.", 1,
          with_label(labels, "state", std::string(name_of(bridge.state)).c_str()));
  if (bridge.backlog) {
    out.add("bridge_backlog_messages", "Messages that wait to be forwarded.", *bridge.backlog, labels);
    out.add("bridge_oldest_age_seconds", "How long the oldest message of the backlog has been due.",
            seconds_in(bridge.oldest_age), labels);
  }
  out.add("bridge_last_success_timestamp_seconds", "When a message was last forwarded; 0 if none was.",
          unix_time(bridge.last_success_at), labels);
  out.add("bridge_last_error_timestamp_seconds", "When the last error occurred; 0 if there was none.",
          unix_time(bridge.last_error_at), labels);
  out.add("bridge_forwarded_total", "Messages that were confirmed and deleted.", bridge.forwarded, labels);
  out.add("bridge_rejected_total", "Messages that the destination can never take.", bridge.rejected, labels);
  out.add("bridge_possible_repeats_total", "Messages that the destination may have got twice.",
          bridge.possible_repeats, labels);
}

}  // namespace

std::string bridge_exposition(const std::vector<BridgeStatus>& bridges) {
  Families out;
  out.add("bridges_unhealthy", "Bridges that are neither idle nor forwarding.",
          std::ranges::count(bridges, false, &BridgeStatus::is_healthy));
  for (const BridgeStatus& bridge : bridges) add_bridge_series(bridge, out);
  return out.text();
}

std::string topic_exposition(const TopicReport& topics) {
  Families out;
  for (const TopicFigures& topic : topics.parts) {
    const Labels labels{{"topic", topic.name}, {"partition", std::to_string(topic.partition)}};
    out.add("topic_subscribers", "Queues that subscribe to the topic.", topic.subscribers, labels);
    out.add("topic_published_total", "Messages published to the topic.", topic.statistics.published, labels);
    out.add("topic_unmatched_total", "Published messages that matched no subscriber.",
            topic.statistics.unmatched, labels);
  }
  if (!topics.parts.empty() || topics.omitted != 0)
    out.add("topics_omitted", "Topics without series of their own.", topics.omitted);
  return out.text();
}

std::string listener_exposition(WallTime expiry, std::uint64_t refused_connections) {
  const bool has_certificate = expiry != WallTime::never();
  Families out;
  out.add("connections_refused_total", "Native connections that were refused or ended with an error.",
          refused_connections);
  out.add("certificate_expiry_timestamp_seconds",
          "When the first tls:// or https:// certificate expires, as Unix time; +Inf without one.",
          has_certificate ? seconds_in(Milliseconds(expiry.ms)) : std::numeric_limits<double>::infinity());
  return out.text();
}

std::string exposition_of(const Metrics& metrics, const Readiness& readiness, Totals totals,
                          const RefusalLog::Counts& http_refusals, const RefusalLog::Counts& sqs_refusals) {
  Families out;
  out.add("ready", "1 if this peer has a quorum and disk space, and has caught up.", readiness.ready);
  for (const QueueMetrics& queue : metrics.queues) add_queue_series(queue, out);
  if (totals.of_queues) {
    add_queue_totals(metrics, out);
    for (const auto& [code, count] : http_refusals)
      out.add("http_refused_total", "HTTP connections and requests that were refused, except by the SQS API.",
              count, {{"code", code}});
    for (const auto& [code, count] : sqs_refusals)
      out.add("sqs_refused_total", "SQS requests and batch entries that were refused.", count,
              {{"code", code}});
  }
  for (const UserMetrics& user : metrics.users) add_user_series(user, out);
  if (totals.of_users) add_user_totals(metrics, out);
  out.add_histogram("send_duration_seconds", "Time from the arrival of a send request until it is committed.",
                    metrics.send_latency);
  out.add("send_failures_total", "Send requests that ended with an error.", metrics.failed_sends);
  out.add_histogram("commit_duration_seconds", "Time until a majority has a proposed log entry on disk.",
                    metrics.commit_latency);
  out.add_histogram("checkpoint_duration_seconds", "Time to write a shard's recent changes to its tables.",
                    metrics.checkpoint_latency);
  add_resource_series(metrics.disk, metrics.memory, out);
  for (const ShardMetrics& shard : metrics.shards) add_shard_series(shard, out);
  out.add("spread_shards", "Spread shards of the whole cluster.", metrics.spread_shards);
  if (metrics.tolerated_failures) {
    out.add("tolerated_failures", "How many more voters can fail before the cluster loses its quorum.",
            *metrics.tolerated_failures);
  }
  for (const LinkMetrics& link : metrics.links) {
    out.add("peer_connected", "1 if this peer is connected to that one.", link.is_connected,
            {{"peer", std::to_string(link.peer)}});
  }
  return out.text();
}

}  // namespace peerq::http::monitoring
