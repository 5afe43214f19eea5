#include "node/shard/queue_places.hpp"

namespace peerq::node {

const QueuePlace* StoredPlaces::find(QueueId queue) {
  if (queue == QueueId() || !engine::is_assigned(queue, next_queue_)) return nullptr;
  const std::lock_guard lock(mutex_);
  if (const auto known = found_.find(queue); known != found_.end()) return &known->second;
  auto place = read_(queue);
  if (!place) has_failed_ = true;
  if (!place || !*place) return nullptr;
  return &found_.emplace(queue, std::move(**place)).first->second;
}

bool StoredPlaces::has_failed() {
  const std::lock_guard lock(mutex_);
  return has_failed_;
}

void StoredPlaces::keep(QueueId queue, QueuePlace place) {
  const std::lock_guard lock(mutex_);
  found_.insert({queue, std::move(place)});
}

void StoredPlaces::read_from(Read read) {
  const std::lock_guard lock(mutex_);
  read_ = std::move(read);
}

}  // namespace peerq::node
