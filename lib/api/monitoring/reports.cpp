#include "api/monitoring/reports.hpp"

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <tuple>
#include <type_traits>
#include <vector>

#include "peerq/bridge_status.hpp"
#include "peerq/engine/commands/fields.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::detail {
namespace {

// The order of the fields is that of the protocol. Add new ones at the end.

auto report_fields(MetricsOptions& options) { return std::tie(options.max_queues, options.max_users); }
auto report_fields(QueueStatistics& queue) {
  return std::tie(queue.ready, queue.delayed, queue.in_flight, queue.parked, queue.held, queue.parked_groups,
                  queue.paused_groups, queue.moving, queue.bytes, queue.sent, queue.arrived, queue.received,
                  queue.redelivered, queue.deleted, queue.expired, queue.dead_lettered, queue.purged,
                  queue.cancelled, queue.dropped, queue.redriven, queue.oldest_age, queue.paused,
                  queue.at_in_flight_cap, queue.window_closed, queue.at_rate_limit, queue.missing_shards,
                  queue.duplicates);
}
auto report_fields(QueueMetrics& queue) {
  return std::tie(queue.name, queue.partition, queue.is_leader, queue.statistics);
}
auto report_fields(QueueTotals& totals) {
  return std::tie(totals.queues, totals.ready, totals.delayed, totals.in_flight, totals.parked, totals.bytes,
                  totals.oldest_age);
}
auto report_fields(UsageMetrics& usage) { return std::tie(usage.requests, usage.bytes_in, usage.bytes_out); }
auto report_fields(UserMetrics& user) { return std::tie(user.id, user.name, user.usage); }
auto report_fields(LatencyHistogram& histogram) {
  return std::tie(histogram.buckets, histogram.count, histogram.sum);
}
auto report_fields(DiskMetrics& disk) {
  return std::tie(disk.used_bytes, disk.free_bytes, disk.limit_bytes, disk.send_room_bytes, disk.is_slow,
                  disk.is_low, disk.refusals);
}
auto report_fields(MemoryMetrics& memory) {
  return std::tie(memory.resident_bytes, memory.budget_bytes, memory.unsaved_bytes, memory.waiting_bytes);
}
auto report_fields(ShardMetrics& shard) {
  return std::tie(shard.name, shard.leader, shard.is_leader, shard.is_stopped, shard.term, shard.elections,
                  shard.applied, shard.lag, shard.follower_lag);
}
auto report_fields(LinkMetrics& link) { return std::tie(link.peer, link.is_connected); }
auto report_fields(Metrics& metrics) {
  return std::tie(metrics.queues, metrics.queues_omitted, metrics.totals, metrics.users,
                  metrics.users_omitted, metrics.usage, metrics.send_latency, metrics.failed_sends,
                  metrics.commit_latency, metrics.disk, metrics.memory, metrics.shards, metrics.spread_shards,
                  metrics.links, metrics.checkpoint_latency);
}
auto report_fields(Readiness& readiness) {
  return std::tie(readiness.alive, readiness.ready, readiness.reason, readiness.without_quorum);
}
auto report_fields(BridgeStatus& bridge) {
  return std::tie(bridge.name, bridge.source, bridge.target, bridge.state, bridge.last_error,
                  bridge.last_error_at, bridge.last_success_at, bridge.backlog, bridge.oldest_age,
                  bridge.forwarded, bridge.rejected, bridge.possible_repeats);
}

/// Writes a value to an `engine::RowWriter`, or reads it from an `engine::RowReader`.
template <class Archive>
class ReportCodec {
 public:
  explicit ReportCodec(Archive& archive) noexcept : archive_(archive) {}

  template <class T>
  void transfer(T& value) {
    if constexpr (std::is_integral_v<T>) {
      archive_.field(value);
    } else if constexpr (std::is_enum_v<T>) {
      auto number = static_cast<std::underlying_type_t<T>>(value);
      archive_.field(number);
      value = static_cast<T>(number);
    } else {
      std::apply([this](auto&... fields) { this->template transfer_struct<T>(fields...); },
                 report_fields(value));
    }
  }
  void transfer(std::string& text) { archive_.text(text); }

  void transfer(Error& error) {
    transfer(error.code);
    transfer(error.detail);
  }

  void transfer(std::chrono::system_clock::time_point& time) {
    std::chrono::nanoseconds since_epoch = time.time_since_epoch();
    transfer(since_epoch);
    time = std::chrono::system_clock::time_point(
        std::chrono::duration_cast<std::chrono::system_clock::duration>(since_epoch));
  }

  template <class Count, class Period>
  void transfer(std::chrono::duration<Count, Period>& duration) {
    std::int64_t count = duration.count();
    archive_.field(count);
    duration = std::chrono::duration<Count, Period>(count);
  }

  template <class T>
  void transfer(std::optional<T>& optional) {
    bool is_set = optional.has_value();
    archive_.field(is_set);
    if (!is_set) return;
    T value = optional.value_or(T());
    transfer(value);
    optional = value;
  }

  template <class T, std::size_t size>
  void transfer(std::array<T, size>& items) {
    for (T& item : items) transfer(item);
  }

  template <class T>
  void transfer(std::vector<T>& items) {
    auto count = static_cast<std::uint32_t>(items.size());
    archive_.field(count);
    if constexpr (Archive::reading) {
      if (count > report_list_max) archive_.refuse();
      while (items.size() < count && archive_.ok()) transfer(items.emplace_back());
    } else {
      for (T& item : items) transfer(item);
    }
  }

 private:
  /// A struct has a length, so that versions with more or fewer fields can read each other's.
  template <class Struct, class... Fields>
  void transfer_struct(Fields&... fields) {
    static_assert(engine::detail::BeginsWithFields<Struct, Fields&...> &&
                      !engine::detail::HasFurtherField<Struct, Fields&...>,
                  "`report_fields` must list every field of the struct");
    std::string bytes;
    if constexpr (Archive::reading) {
      archive_.text(bytes);
      Archive reader(as_bytes(bytes));
      const auto read_if_present = [&reader](auto& field) {
        if (reader.remaining() != 0) ReportCodec(reader).transfer(field);
      };
      (read_if_present(fields), ...);
      if (!reader.ok()) archive_.refuse();
    } else {
      Archive writer(bytes);
      (ReportCodec(writer).transfer(fields), ...);
      archive_.text(bytes);
    }
  }

  Archive& archive_;
};

}  // namespace

template <class Report>
std::string encode_report(Report report) {
  std::string bytes;
  engine::RowWriter writer(bytes);
  ReportCodec<engine::RowWriter>(writer).transfer(report);
  return bytes;
}

template <class Report>
Result<Report> decode_report(Bytes bytes) {
  Report report;
  engine::RowReader reader(bytes);
  ReportCodec<engine::RowReader>(reader).transfer(report);
  if (!reader.finished()) return Error(errc::frame_invalid, "malformed monitoring data");
  return report;
}

template std::string encode_report(Readiness);
template Result<Readiness> decode_report<Readiness>(Bytes);
template std::string encode_report(Metrics);
template Result<Metrics> decode_report<Metrics>(Bytes);
template std::string encode_report(MetricsOptions);
template Result<MetricsOptions> decode_report<MetricsOptions>(Bytes);
template std::string encode_report(BridgeStatus);
template Result<BridgeStatus> decode_report<BridgeStatus>(Bytes);
template std::string encode_report(std::vector<BridgeStatus>);
template Result<std::vector<BridgeStatus>> decode_report<std::vector<BridgeStatus>>(Bytes);

}  // namespace peerq::detail
