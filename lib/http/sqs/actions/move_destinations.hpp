#pragma once
// The destinations of the move tasks that this server started. The node stores only a destination's id, and
// cannot name it once that queue is deleted.

#include <algorithm>
#include <chrono>
#include <deque>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

namespace peerq::http::sqs {

/// Keeps the most recent tasks. A task is identified by its source and its start time. **Thread** any.
class MoveDestinations {
 public:
  using TimePoint = std::chrono::system_clock::time_point;

  void note(std::string source, TimePoint started, std::string destination) {
    const std::lock_guard lock(mutex_);
    if (tasks_.size() == tasks_max) tasks_.pop_front();
    tasks_.push_back({std::move(source), started, std::move(destination)});
  }

  /// Returns an empty name if the task is not known.
  std::string find(std::string_view source, TimePoint started) const {
    const std::lock_guard lock(mutex_);
    const auto found = std::ranges::find_if(
        tasks_, [&](const MoveTask& task) { return task.started == started && task.source == source; });
    return found == tasks_.end() ? std::string() : found->destination;
  }

 private:
  static constexpr std::size_t tasks_max = 1'024;

  struct MoveTask {
    std::string source;
    TimePoint started;
    std::string destination;
  };

  mutable std::mutex mutex_;
  std::deque<MoveTask> tasks_;
};

}  // namespace peerq::http::sqs
