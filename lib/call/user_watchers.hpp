#pragma once
// Tells those who hold a login that the users have changed.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "peerq/port/permissions.hpp"

namespace peerq::node {

/// Called with the users after a change of them. It must not block.
using UserWatcher = std::function<void(const port::Permissions&)>;

/// **Thread** any.
class UserWatchers {
 public:
  /// The watcher is called while the result exists, and perhaps once more by a `notify` that has begun.
  std::shared_ptr<void> add(UserWatcher watcher) {
    auto watch = std::make_shared<Watch>(list_, std::move(watcher));
    const std::lock_guard lock(list_->mutex);
    watch->number = ++list_->last_number;
    list_->watches.emplace(watch->number, watch);
    return watch;
  }

  bool empty() const {
    const std::lock_guard lock(list_->mutex);
    return list_->watches.empty();
  }

  void notify(const port::Permissions& users) const {
    std::unique_lock lock(list_->mutex);
    const auto watches = list_->watches;
    lock.unlock();
    for (const auto& [number, weak] : watches) {
      if (const auto watch = weak.lock()) watch->watcher(users);
    }
  }

 private:
  struct Watch;
  struct List {
    std::mutex mutex;
    std::uint64_t last_number = 0;
    /// Ordered by their numbers, so that a simulation is reproducible.
    std::map<std::uint64_t, std::weak_ptr<Watch>> watches;
  };
  struct Watch {
    Watch(std::shared_ptr<List> owner, UserWatcher function)
        : list(std::move(owner)), watcher(std::move(function)) {}
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;
    ~Watch() {
      const std::lock_guard lock(list->mutex);
      list->watches.erase(number);
    }

    const std::shared_ptr<List> list;
    const UserWatcher watcher;
    std::uint64_t number = 0;
  };

  const std::shared_ptr<List> list_ = std::make_shared<List>();
};

}  // namespace peerq::node
