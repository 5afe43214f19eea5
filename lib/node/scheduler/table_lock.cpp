#include "node/scheduler/table_lock.hpp"

#include "peerq/base/assert.hpp"

namespace peerq::node {

void TableLock::wait(ShardId shard) {
  Slot& slot = slots_[shard.value];
  slot.has_asked = true;
  if (std::exchange(slot.waits, true)) return;
  const std::lock_guard lock(mutex_);
  waiting_.push_back(shard);
}

bool TableLock::try_lock(ShardId shard) {
  wait(shard);
  const std::lock_guard lock(mutex_);
  if (is_locked_ || stale_ > 0 || waiting_.front() != shard) return false;
  waiting_.pop_front();
  slots_[shard.value].waits = false;
  is_locked_ = true;
  return true;
}

void TableLock::unlock(bool has_written) {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(is_locked_ && stale_ == 0);
  is_locked_ = false;
  if (!has_written) return wake_if_free();
  for (Slot& slot : slots_) {
    slot.is_stale.store(slot.has_tables);
    stale_ += slot.has_tables ? 1 : 0;
  }
  life_.wake_all();
}

void TableLock::refreshed(ShardId shard) {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(must_refresh(shard) && stale_ > 0);
  slots_[shard.value].is_stale.store(false);
  --stale_;
  wake_if_free();
}

void TableLock::leave(ShardId shard) {
  const std::lock_guard lock(mutex_);
  slots_[shard.value].waits = false;
  std::erase(waiting_, shard);
  wake_if_free();
}

void TableLock::wake_if_free() {
  if (!is_locked_ && stale_ == 0 && !waiting_.empty()) life_.wake_all();
}

}  // namespace peerq::node
