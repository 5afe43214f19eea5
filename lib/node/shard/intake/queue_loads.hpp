#pragma once
// Finds the queues that cause a shard's load.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <unordered_map>

#include "peerq/base/ids.hpp"

namespace peerq::node {

/// Counts the bytes that were recently sent to each queue, to find the *heavy* queues, whose sends `Intake`
/// may hold back. The counts decay as the shard takes in more data, and not with time. Otherwise a queue
/// would stop being heavy merely because its sends were held back.
/// **Thread** the shard's strand.
class QueueLoads {
 public:
  static constexpr std::uint64_t heavy_bytes_min = std::uint64_t{128} << 10;
  /// All counts are halved when they add up to this.
  static constexpr std::uint64_t total_bytes_max = std::uint64_t{8} << 20;

  /// Adds `bytes` to the queue's count, and returns whether the queue is heavy now.
  bool add(QueueId queue, std::size_t bytes) {
    if (total_ >= total_bytes_max) halve();
    const std::uint64_t own = bytes_[queue] += bytes;
    total_ += bytes;
    largest_ = std::max(largest_, own);
    return is_heavy(own);
  }

  /// Returns whether the queue is *heavy*: its count exceeds both `heavy_bytes_min` and a quarter of the
  /// busiest queue's count.
  bool is_heavy(QueueId queue) const {
    const auto found = bytes_.find(queue);
    return found != bytes_.end() && is_heavy(found->second);
  }

 private:
  static constexpr std::uint64_t forgotten_below = 4'096;

  bool is_heavy(std::uint64_t bytes) const noexcept {
    return bytes > heavy_bytes_min && bytes > largest_ / 4;
  }

  void halve() {
    std::erase_if(bytes_, [](const auto& one) { return one.second < forgotten_below; });
    total_ = 0;
    for (auto& [queue, bytes] : bytes_) total_ += bytes /= 2;
    largest_ /= 2;
  }

  std::unordered_map<QueueId, std::uint64_t> bytes_;
  std::uint64_t total_ = 0;
  std::uint64_t largest_ = 0;
};

}  // namespace peerq::node
