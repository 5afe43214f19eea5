#pragma once
// Remembers the shards that a receive from several queues has passed over, so that not every call waits for
// them (S27).

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <utility>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::detail {

/// **Thread** any.
class SilentShards {
 public:
  /// A shard, and its home peer or 0.
  using Key = std::pair<ShardId, std::uint64_t>;

  void add(const Key& key, SteadyTime now) {
    const std::lock_guard lock(mutex_);
    silent_until_[key] = now + retry_interval;
  }
  void remove(const Key& key) {
    const std::lock_guard lock(mutex_);
    silent_until_.erase(key);
  }
  bool contains(const Key& key, SteadyTime now) const {
    const std::lock_guard lock(mutex_);
    const auto found = silent_until_.find(key);
    return found != silent_until_.end() && now < found->second;
  }

 private:
  /// After this time a shard gets its turn again, even if the other queues always have messages.
  static constexpr auto retry_interval = std::chrono::seconds(10);

  mutable std::mutex mutex_;
  std::map<Key, SteadyTime> silent_until_;
};

}  // namespace peerq::detail
