#pragma once
// Owns the threads of all consumers of a node. A consumer cannot always wait for its threads, as when its own
// handler destroys it, but a successful close must leave none running (S93).

#include <chrono>
#include <condition_variable>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "peerq/base/unique_function.hpp"

namespace peerq::detail {

/// Each running thread keeps it alive. **Thread** any.
class ThreadRegistry : public std::enable_shared_from_this<ThreadRegistry> {
 public:
  /// Identifies threads that are joined together; never dereferenced.
  using Group = const void*;
  static constexpr std::optional<Group> all_groups = std::nullopt;

  ~ThreadRegistry();

  /// Starts a thread that blocks signals. **Errors** as `std::thread`.
  void start(Group group, const char* name, Task run);
  /// Waits up to `patience` for the group's threads, except the calling one, and joins those that have ended.
  /// Returns whether all have. It allocates nothing.
  bool join(std::optional<Group> group, std::chrono::nanoseconds patience);
  /// `join` no longer waits for the threads that the group has now.
  void abandon(Group group);

 private:
  struct Entry {
    Group group = nullptr;
    std::thread thread;
    bool has_ended = false;
    bool is_abandoned = false;
  };

  std::mutex mutex_;
  std::condition_variable ended_;
  std::list<Entry> entries_;
};

}  // namespace peerq::detail
