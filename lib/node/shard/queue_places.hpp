#pragma once
// Where each queue of the catalog is stored.
//
// A single node does not read a large catalog when it opens. Until its scan has ended, a queue that is not in
// memory yet is looked up in the catalog's tables, by the thread that needs it.

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "call/coalescing.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/config.hpp"
#include "shard/shared_map.hpp"

namespace peerq::node {

/// Where a queue is stored.
struct QueuePlace {
  std::string name;
  ShardId shard;
  /// 0 = all peers.
  PeerId home;
  /// Of a spread queue: some version of its configuration. Only what decides the routing is up to date. New
  /// parts appear in it once they exist.
  std::shared_ptr<const engine::QueueConfig> spread = nullptr;
  bool is_topic = false;
  /// What a server checks a coalesced send against. Both follow updates of the queue.
  Coalescing coalescing = Coalescing::never;
  std::uint32_t max_message_size = 0;

  std::size_t parts() const noexcept { return spread != nullptr ? spread->shards.size() : 1; }
};

/// The queues that existed when the node opened, read on demand. **Thread** any.
class StoredPlaces {
 public:
  /// Returns nothing if there is no such queue.
  using Read = std::function<Result<std::optional<QueuePlace>>(QueueId)>;

  /// `next_queue` is the catalog's counter; later queues are never found.
  StoredPlaces(QueueId next_queue, Read read) : next_queue_(next_queue), read_(std::move(read)) {}

  /// Null if there is none, or if it cannot be read. Valid as long as this object.
  const QueuePlace* find(QueueId queue);
  /// Whether a queue could not be read.
  bool has_failed();
  /// Keeps the place of a queue that has left the tables, for the views from before its deletion.
  void keep(QueueId queue, QueuePlace place);
  /// On return, the former function is no longer in use.
  void read_from(Read read);
  /// The catalog's strand holds this whenever it may use its tables.
  std::recursive_mutex& mutex() noexcept { return mutex_; }

 private:
  const QueueId next_queue_;
  /// Guards the fields below, and all that `read_` reads.
  std::recursive_mutex mutex_;
  Read read_;
  /// Nothing is ever erased or replaced.
  std::map<QueueId, QueuePlace> found_;
  bool has_failed_ = false;
};

/// A value, which is cheap to copy. **Thread** different copies may be used concurrently.
class QueuePlaces {
 public:
  /// Null if there is none. Valid until this copy changes.
  const QueuePlace* find(QueueId queue) const {
    const QueuePlace* const place = loaded_.find(queue);
    if (place != nullptr || stored_ == nullptr || erased_.contains(queue)) return place;
    return stored_->find(queue);
  }
  bool contains(QueueId queue) const { return find(queue) != nullptr; }
  /// Whether an earlier `find` may have missed a queue, because the catalog is corrupt or closed.
  bool has_failed() const { return stored_ != nullptr && stored_->has_failed(); }
  /// Visits the queues that are in memory; see `ShardStatus::has_all_queues`.
  template <class Visit>
  void visit_keys(Visit visit) const {
    loaded_.visit_keys(std::move(visit));
  }

  void set(QueueId queue, QueuePlace place) { loaded_.set(queue, std::move(place)); }
  void erase(QueueId queue) {
    loaded_.erase(queue);
    if (stored_ != nullptr) erased_.set(queue, {});
  }
  /// Null once all queues are in memory.
  void set_stored(std::shared_ptr<StoredPlaces> stored) {
    stored_ = std::move(stored);
    erased_ = {};
  }

 private:
  SharedMap<QueueId, QueuePlace> loaded_;
  std::shared_ptr<StoredPlaces> stored_;
  /// The deleted queues that `stored_` may still find.
  SharedMap<QueueId, std::monostate> erased_;
};

}  // namespace peerq::node
