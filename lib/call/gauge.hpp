#pragma once
// Byte counters for the limits that the shards of a node share. One strand changes each counter, and any
// thread may read it.

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <utility>
#include <vector>

#include "call/node_budgets.hpp"
#include "peerq/base/ids.hpp"

namespace peerq::node {

/// **Thread** one strand changes the value, and any thread may read it.
class Gauge {
 public:
  std::uint64_t value() const noexcept { return value_.load(std::memory_order_relaxed); }
  void set(std::uint64_t value) noexcept { value_.store(value, std::memory_order_relaxed); }
  void operator+=(std::uint64_t by) noexcept { set(value() + by); }
  void operator-=(std::uint64_t by) noexcept { set(value() - by); }

 private:
  std::atomic<std::uint64_t> value_{0};
};

/// The sum of several gauges.
/// **Thread** `watch` must be called before the node starts. Any thread may call `value`.
class GaugeSum {
 public:
  /// The gauge must outlive all calls of `value`.
  void watch(const Gauge& gauge) { gauges_.push_back(&gauge); }
  std::uint64_t value() const noexcept {
    std::uint64_t sum = 0;
    for (const Gauge* gauge : gauges_) sum += gauge->value();
    return sum;
  }

 private:
  std::vector<const Gauge*> gauges_;
};

/// One store's contribution to a node-wide total. The store is the main store or a replica of a spread shard.
/// The shared counter is updated only by `publish`, and not for every request. Other stores therefore see the
/// contribution as it was at the last `publish`.
/// **Thread** `watch` must be called before the node starts, and `publish` on the strand of the shard that is
/// passed to it. Any thread may call `value`.
class SharedGaugeSum {
 public:
  explicit SharedGaugeSum(SharedTotal total) noexcept : total_(std::move(total)) {}
  SharedGaugeSum(const SharedGaugeSum&) = delete;
  SharedGaugeSum& operator=(const SharedGaugeSum&) = delete;
  ~SharedGaugeSum() { *total_ -= published_.load(); }

  /// Adds a gauge to the sum. The gauge must outlive all calls of `value` and `publish`, and only the strand
  /// of `shard` may change it.
  void watch(ShardId shard, const Gauge& gauge) {
    own_.watch(gauge);
    parts_.at(shard.value).gauges.watch(gauge);
  }
  /// Returns the total of the whole node. During a concurrent `publish`, the result may be off by the change
  /// that is being published.
  std::uint64_t value() const noexcept {
    const std::uint64_t total = total_->load(std::memory_order_relaxed);
    return own_.value() + (total - std::min(total, published_.load(std::memory_order_relaxed)));
  }
  /// Adds to the shared total the amount by which this shard's gauges have changed since the last call.
  void publish(ShardId shard) noexcept {
    Part& part = parts_[shard.value];
    const std::uint64_t change = part.gauges.value() - part.published;  // a decrease wraps around
    if (change == 0) return;
    part.published += change;
    total_->fetch_add(change, std::memory_order_relaxed);
    published_.fetch_add(change, std::memory_order_relaxed);
  }

 private:
  struct Part {
    GaugeSum gauges;
    /// The value of `gauges` at the last `publish`.
    std::uint64_t published = 0;
  };

  /// The sum of the gauges of all shards of this store.
  GaugeSum own_;
  /// The gauges of each shard, indexed by shard id.
  std::array<Part, memory_shard.value + 1> parts_;
  const SharedTotal total_;
  /// The sum of `Part::published` over all shards, which is the amount that this store has added to `total_`.
  std::atomic<std::uint64_t> published_{0};
};

}  // namespace peerq::node
