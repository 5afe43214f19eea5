#pragma once
// The actions that manage queues. They block, so they run on the workers. Each returns its output.

#include <algorithm>
#include <chrono>
#include <deque>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include "http/sqs/actions/errors.hpp"
#include "http/sqs/actions/queue_cache.hpp"

namespace peerq::http::sqs {

/// The destinations of the move tasks that this server started. The node stores only a destination's id, and
/// cannot name it once that queue is deleted.
///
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

struct ManagementCall {
  const Call& request;
  /// The queue that `QueueUrl` names, if the action has that parameter.
  std::string queue_name;
  /// Acts with the caller's rights.
  UserHandle service;
  const NodeAccess& node;
  QueueCache& queues;
  MoveDestinations& move_destinations;
  /// See `HttpOptions::sqs_accept_unenforced`.
  bool accepts_unenforced = false;
  /// See `HttpOptions::sqs_topics`.
  bool serves_topics = false;
};

nlohmann::json create_queue(ManagementCall& call);
nlohmann::json get_queue_url(ManagementCall& call);
nlohmann::json list_queues(ManagementCall& call);
nlohmann::json list_dead_letter_source_queues(ManagementCall& call);
nlohmann::json delete_queue(ManagementCall& call);
nlohmann::json purge_queue(ManagementCall& call);
nlohmann::json get_queue_attributes(ManagementCall& call);
nlohmann::json set_queue_attributes(ManagementCall& call);
nlohmann::json tag_queue(ManagementCall& call);
nlohmann::json untag_queue(ManagementCall& call);
nlohmann::json list_queue_tags(ManagementCall& call);
nlohmann::json add_permission(ManagementCall& call);
nlohmann::json remove_permission(ManagementCall& call);

/// Whether any queue, including those that the caller cannot see, has this one as its dead-letter queue.
bool is_dead_letter_queue(const ManagementCall& call, std::string_view name);

nlohmann::json start_message_move_task(ManagementCall& call);
nlohmann::json cancel_message_move_task(ManagementCall& call);
nlohmann::json list_message_move_tasks(ManagementCall& call);

}  // namespace peerq::http::sqs
