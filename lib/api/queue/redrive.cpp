// Queue: redrive.

#include <algorithm>
#include <map>

#include "api/calls.hpp"
#include "call/redrive_filter.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;

Error in_field(const char* field, const Error& error) {
  return {error.code, '`' + std::string(field) + "` " + error.detail};
}

Result<engine::StartRedrive> command_of(const QueueHandle& queue, const RedriveOptions& options) {
  engine::StartRedrive command{.queue = queue.id};
  auto target = detail::find_redrive_target(queue, options.target);
  if (!target) return std::move(target).error();
  command.target = *target;
  if (options.source) {
    if (options.source->empty())
      return Error(errc::invalid_argument, "`source` is empty; leave it out to redrive from all queues");
    command.source = *options.source;
    if (Error error = engine::validate_name(*options.source); error.code != errc::ok) {
      return in_field("source", error);
    }
  }
  for (const FailureCause cause : options.causes) {
    if (cause == FailureCause::none || cause > FailureCause::overflow) {
      return Error(errc::invalid_argument,
                   "`causes` contains none or an unknown value; leave it empty to redrive all");
    }
    command.causes |= 1U << static_cast<unsigned>(cause);
  }
  if (options.all_messages) {
    if (options.target.empty())
      return Error(errc::invalid_argument,
                   "moving all messages needs a target, because only dead letters have a source");
    if (options.source || !options.causes.empty())
      return Error(errc::invalid_argument,
                   "moving all messages cannot be combined with a filter by source or cause");
    command.causes = engine::StartRedrive::all_messages;
  }
  command.rate = options.rate;
  command.max_messages = options.max_messages;
  return command;
}

/// Caches whether the source queues of dead letters still exist, so that each is looked up once.
class RedriveSources {
 public:
  explicit RedriveSources(const QueueHandle& queue) noexcept : queue_(&queue) {}

  Result<bool> has(const engine::NoteRow& note) {
    if (const auto known = known_.find(note.source); known != known_.end()) return known->second;
    const auto found = detail::find_queue(*queue_->node, note.source_name, queue_->timeout);
    const errc code = found ? errc::ok : found.error().code;
    // A user who may not see the queue may still redrive to it.
    const bool hidden = code == errc::permission_denied;
    if (!found && !hidden && code != errc::queue_not_found) return found.error();
    return known_[note.source] = hidden || (found && found->id == engine::queue_of(note.source));
  }

 private:
  const QueueHandle* queue_;
  std::map<QueueId, bool> known_;
};

/// Estimates how many more messages the redrive has to move. Skipped and failed ones are still ready.
Result<std::uint64_t> left_to_redrive(const Queue& queue, const engine::RedriveRow& row) {
  if (!engine::has_work_left(row)) return std::uint64_t{0};
  const auto counters = queue.statistics();
  if (!counters) return counters.error();
  return std::min(row.left, counters->ready - std::min(counters->ready, row.skipped + row.failed));
}

}  // namespace

Result<QueueId> detail::find_redrive_target(const QueueHandle& queue, const std::string& name) {
  if (name.empty()) return QueueId(0);
  if (Error error = engine::validate_name(name); error.code != errc::ok) return in_field("target", error);
  const auto found = find_queue(*queue.node, name, queue.timeout);
  if (!found) {
    const bool missing = found.error() == errc::queue_not_found;
    return missing ? in_field("target", engine::with_queue_name(name, found.error())) : found.error();
  }
  if ((found->options.type == QueueType::fifo) != queue.fifo) {
    return Error(errc::invalid_argument, "target queue \"" + name + "\" must be a " +
                                             (queue.fifo ? "FIFO" : "standard") +
                                             " queue like the dead-letter queue");
  }
  return found->id;
}

Result<void> Queue::redrive(const RedriveOptions& options) const {
  auto command = command_of(*handle_, options);
  if (!command) return std::move(command).error();
  return detail::without_reply(detail::execute(*handle_, *command));
}

Result<void> Queue::stop_redrive() const {
  return detail::without_reply(detail::execute(*handle_, engine::StopRedrive{handle_->id}));
}

Result<std::uint64_t> Queue::redrive_dry_run(const RedriveOptions& options) const {
  auto command = command_of(*handle_, options);
  if (!command) return std::move(command).error();
  std::uint64_t count = 0;
  RedriveSources sources(*handle_);
  for (std::optional<Sequence> after = Sequence{0}; after;) {
    auto answer = detail::query(*handle_, node::redrive_page(*after));
    if (!answer) return std::move(answer).error();
    for (const auto& message : answer->messages) {
      if (!node::is_selected(*command, message)) continue;
      const auto moves = command->target.value != 0 ? Result(true) : sources.has(message.note);
      if (!moves) return moves.error();
      if (*moves && ++count == options.max_messages) return count;
    }
    after = answer->next;
  }
  return count;
}

Result<std::optional<RedriveStatus>> Queue::redrive_status() const {
  auto answer = detail::query(*handle_, node::ReadRedrive{});
  if (!answer) return std::move(answer).error();
  if (!answer->row) return std::optional<RedriveStatus>();
  const auto& row = *answer->row;
  const auto left = left_to_redrive(*this, row);
  if (!left) return left.error();
  return std::optional(RedriveStatus{.moved = row.moved,
                                     .skipped = row.skipped,
                                     .failed = row.failed,
                                     .last_error = row.last_error,
                                     .finished = row.finished,
                                     .started = detail::to_time_point(row.started),
                                     .target = std::move(answer->target_name),
                                     .rate = row.rate,
                                     .total = row.moved + *left,
                                     .stopped = row.finished && engine::has_work_left(row)});
}

}  // namespace peerq
