#pragma once
// Handles of recently used queues, so that sending, receiving and settling need no blocking lookup.

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "http/context.hpp"

namespace peerq::http::sqs {

/// A queue or topic as one user has opened it, and the options that message actions need.
struct CachedQueue {
  UserHandle service;
  /// Follows the rules of SQS (S87). The node checks the user's rights on every call, so caching the handle
  /// does not prolong them.
  Queue handle;
  /// If so, `handle` can only send.
  bool is_topic = false;
  bool fifo = false;
  bool content_based_deduplication = false;
  bool zero_visibility = false;
  Milliseconds receive_wait{0};
  Milliseconds max_lease_time{0};
  /// As SQS counts it.
  std::uint64_t max_message_size = 0;
};

/// A change that was not made through this server takes effect within two seconds. **Thread** any.
class QueueCache {
 public:
  using Found = Result<std::shared_ptr<const CachedQueue>>;

  explicit QueueCache(const Context& context) noexcept : context_(context) {}

  /// Calls `use` inline if the queue is cached, and otherwise on a worker. It never blocks.
  void find(const UserIdentity& user, const std::string& name, UniqueFunction<void(const Found&)> use);
  /// Looks the queue or topic up without the cache. It blocks.
  Found open(const UserIdentity& user, const std::string& name) const;
  /// Makes later calls of `find` look the queue up again.
  void invalidate(const std::string& name);

 private:
  /// The name of a queue and the id of a user.
  using Key = std::pair<std::string, std::uint64_t>;

  struct Slot {
    /// Null until the first lookup has succeeded.
    std::shared_ptr<const CachedQueue> queue;
    std::chrono::steady_clock::time_point loaded_at;
    bool loading = false;
    /// The calls that wait for the running lookup.
    std::vector<UniqueFunction<void(const Found&)>> waiting;
  };

  /// Evicts another slot if the cache is full. The caller holds the mutex.
  std::shared_ptr<Slot> slot_for(Key key);
  void load(Slot& slot, const UserIdentity& user, const std::string& name);

  const Context& context_;
  std::mutex mutex_;
  /// A lookup keeps its slot alive. If the slot is removed meanwhile, only its waiting calls see the result.
  std::map<Key, std::shared_ptr<Slot>> slots_;
};

}  // namespace peerq::http::sqs
