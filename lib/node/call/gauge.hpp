#pragma once
// Byte counts that one strand changes and all may read, for the limits that the shards of a node share.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <utility>
#include <vector>

#include "call/node_budgets.hpp"

namespace peerq::node {

/// **Thread** one strand changes it; any may read it.
class Gauge {
 public:
  std::uint64_t value() const noexcept { return value_.load(std::memory_order_relaxed); }
  void set(std::uint64_t value) noexcept { value_.store(value, std::memory_order_relaxed); }
  void operator+=(std::uint64_t by) noexcept { set(value() + by); }
  void operator-=(std::uint64_t by) noexcept { set(value() - by); }

 private:
  std::atomic<std::uint64_t> value_{0};
};

/// **Thread** `watch` before the node starts; `value` any.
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

/// The part of a node-wide total that the root or one replica of a spread shard has. The others see it as of
/// the last `publish`, which keeps the shared counter off the path of each request.
/// **Thread** `watch` before the node starts; the rest any.
class SharedGaugeSum {
 public:
  explicit SharedGaugeSum(SharedTotal total) noexcept : total_(std::move(total)) {}
  SharedGaugeSum(const SharedGaugeSum&) = delete;
  SharedGaugeSum& operator=(const SharedGaugeSum&) = delete;
  ~SharedGaugeSum() { *total_ -= published_.value(); }

  /// The gauge must outlive all calls of `value` and `publish`.
  void watch(const Gauge& gauge) { own_.watch(gauge); }
  /// The total of the node. During a `publish` it may be off by the change that is being published.
  std::uint64_t value() const noexcept {
    const std::uint64_t total = total_->load(std::memory_order_relaxed);
    return own_.value() + (total - std::min(total, published_.value()));
  }
  void publish() {
    const std::lock_guard lock(publishing_);
    const std::uint64_t own = own_.value();
    if (own == published_.value()) return;
    *total_ += own - published_.value();  // a decrease wraps around
    published_.set(own);
  }

 private:
  GaugeSum own_;
  const SharedTotal total_;
  /// Keeps an older sum from replacing a newer one.
  std::mutex publishing_;
  Gauge published_;
};

}  // namespace peerq::node
