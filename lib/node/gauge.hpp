#pragma once
// Byte counts that one strand changes and all may read, for the limits that the shards of a node share.

#include <atomic>
#include <cstdint>
#include <vector>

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

}  // namespace peerq::node
