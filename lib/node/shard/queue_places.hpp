#pragma once
// Maps each queue of the catalog to the shard and the peer that store it.
//
// A single node finishes opening before it has read all queues of a large catalog. A scan then loads the
// remaining queues into memory. If a thread needs a queue before the scan has reached it, the thread looks
// the queue up in the catalog's tables.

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
#include "node/shard/shared_map.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/config.hpp"

namespace peerq::node {

/// Where a queue is stored.
struct QueuePlace {
  std::string name;
  ShardId shard;
  /// The only peer that stores the queue, or 0 if the queue has no home.
  PeerId home;
  /// The configuration of a spread queue; null for other queues. Only the fields that decide the routing are
  /// kept up to date. While the queue is being spread further, a new part is listed only after it was
  /// created.
  std::shared_ptr<const engine::QueueConfig> spread = nullptr;
  bool is_topic = false;
  /// A client may *coalesce* several sends into one request. The server reads these two fields to check
  /// whether the queue allows that. Both fields are updated whenever the queue's options change.
  Coalescing coalescing = Coalescing::never;
  std::uint32_t max_message_size = 0;

  std::size_t parts() const noexcept { return spread != nullptr ? spread->shards.size() : 1; }
};

/// The places of the queues that existed when the node opened. Each place is read on demand. **Thread** any.
class StoredPlaces {
 public:
  /// Reads a queue's place from the tables. Returns nothing if there is no such queue.
  using Read = std::function<Result<std::optional<QueuePlace>>(QueueId)>;

  /// `next_queue` is the catalog's counter of queue ids when the node opened. `find` never reads a queue that
  /// was created later.
  StoredPlaces(QueueId next_queue, Read read) : next_queue_(next_queue), read_(std::move(read)) {}

  /// Returns the queue's place, or null if the queue does not exist or cannot be read. The pointer is valid
  /// as long as this object.
  const QueuePlace* find(QueueId queue);
  /// Returns whether any read has failed.
  bool has_failed();
  /// Keeps the place of a queue that was erased from the tables, so that catalog views from before the
  /// deletion still find the queue.
  void keep(QueueId queue, QueuePlace place);
  /// Replaces the function that reads the tables. On return, no thread uses the former function any more.
  void read_from(Read read);
  /// Returns the mutex that the catalog's strand holds whenever it may use its tables.
  std::recursive_mutex& mutex() noexcept { return mutex_; }

 private:
  const QueueId next_queue_;
  /// Guards the fields below, and the tables that `read_` reads.
  std::recursive_mutex mutex_;
  Read read_;
  /// The places that were read or kept. None is ever erased or replaced, so pointers to them stay valid.
  std::map<QueueId, QueuePlace> found_;
  bool has_failed_ = false;
};

/// The places of all queues, as a value that is cheap to copy.
/// **Thread** different copies may be used concurrently.
class QueuePlaces {
 public:
  /// Returns the queue's place, or null if there is no such queue. The pointer is valid until this copy
  /// changes.
  const QueuePlace* find(QueueId queue) const {
    const QueuePlace* const place = loaded_.find(queue);
    if (place != nullptr || stored_ == nullptr || erased_.contains(queue)) return place;
    return stored_->find(queue);
  }
  bool contains(QueueId queue) const { return find(queue) != nullptr; }
  /// Returns whether an earlier `find` may have missed a queue, because the catalog is corrupt or closed.
  bool has_failed() const { return stored_ != nullptr && stored_->has_failed(); }
  /// Visits the queues that are in memory. Some queues may be missing unless `ShardStatus::has_all_queues` is
  /// true.
  template <class Visit>
  void visit_keys(Visit visit) const {
    loaded_.visit_keys(std::move(visit));
  }

  void set(QueueId queue, QueuePlace place) { loaded_.set(queue, std::move(place)); }
  void erase(QueueId queue) {
    loaded_.erase(queue);
    if (stored_ != nullptr) erased_.set(queue, {});
  }
  /// Sets where `find` looks up the queues that are not in memory. Pass null once all queues are in memory.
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
