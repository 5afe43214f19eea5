#include "api/thread_registry.hpp"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "peerq/port/signals.hpp"

namespace peerq::detail {

ThreadRegistry::~ThreadRegistry() {
  for (Entry& entry : entries_) entry.thread.detach();
}

void ThreadRegistry::start(Group group, const char* name, Task run) {
  std::list<Entry> added(1);
  Entry& entry = added.front();
  entry.group = group;
  const port::SignalsBlocked blocked;
  const std::lock_guard lock(mutex_);
  entry.thread = std::thread([self = shared_from_this(), &entry, name, task = std::move(run)]() mutable {
    pthread_setname_np(pthread_self(), name);
    std::exchange(task, {})();
    const std::lock_guard ending(self->mutex_);
    entry.has_ended = true;
    self->ended_.notify_all();
  });
  entries_.splice(entries_.end(), added);
}

bool ThreadRegistry::join(std::optional<Group> group, std::chrono::nanoseconds patience) {
  constexpr std::chrono::nanoseconds patience_max = std::chrono::years(10);  // within the clock's range
  const auto is_wanted = [&](const Entry& entry) {
    return (!group || entry.group == *group) && entry.thread.get_id() != std::this_thread::get_id();
  };
  const auto is_running = [&](const Entry& entry) {
    return is_wanted(entry) && !entry.has_ended && !entry.is_abandoned;
  };
  std::unique_lock lock(mutex_);
  const bool have_ended = ended_.wait_for(lock, std::min(patience, patience_max),
                                          [&] { return std::ranges::none_of(entries_, is_running); });
  std::list<Entry> joinable;
  for (auto next = entries_.begin(); next != entries_.end();) {
    const auto entry = next++;
    if (is_wanted(*entry) && entry->has_ended) joinable.splice(joinable.end(), entries_, entry);
  }
  lock.unlock();
  for (Entry& entry : joinable) entry.thread.join();
  return have_ended;
}

void ThreadRegistry::abandon(Group group) {
  const std::lock_guard lock(mutex_);
  for (Entry& entry : entries_) entry.is_abandoned = entry.is_abandoned || entry.group == group;
}

}  // namespace peerq::detail
