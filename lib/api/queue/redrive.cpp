// Queue: redrive.

#include <map>

#include "api/node_state.hpp"
#include "peerq/engine/validate.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;

Result<engine::QueueConfig> find_config(const QueueHandle& queue, const std::string& name) {
  auto request = std::make_shared<node::CatalogRequest>(node::Kind::find_queue);
  request->name = name;
  queue.node->call(request, queue.timeout);
  if (request->error.code != errc::ok) return request->error;
  return std::move(request->configs.front());
}

Error in_field(const char* field, const Error& error) {
  return {error.code, std::string(field) + " " + error.detail};
}

/// Returns 0 if no target is named.
Result<QueueId> target_of(const QueueHandle& queue, const std::string& name) {
  if (name.empty()) return QueueId(0);
  if (Error error = engine::validate_name(name); error.code != errc::ok) return in_field("target", error);
  const auto found = find_config(queue, name);
  if (!found) {
    const bool missing = found.error() == errc::queue_not_found;
    return missing ? in_field("target", engine::no_such_queue(name)) : found.error();
  }
  if ((found->options.type == QueueType::fifo) != queue.fifo) {
    return Error(errc::invalid_argument, "target queue \"" + name + "\" must be a " +
                                             (queue.fifo ? "FIFO" : "standard") +
                                             " queue like the one that is redriven");
  }
  return found->id;
}

Result<engine::StartRedrive> command_of(const QueueHandle& queue, const RedriveOptions& options) {
  engine::StartRedrive command;
  auto target = target_of(queue, options.target);
  if (!target) return std::move(target).error();
  command.target = *target;
  command.source = options.source;
  if (!options.source.empty()) {
    if (Error error = engine::validate_name(options.source); error.code != errc::ok) {
      return in_field("source", error);
    }
  }
  for (const FailureCause cause : options.causes) {
    if (cause == FailureCause::none || cause > FailureCause::overflow) {
      return Error(errc::invalid_argument,
                   "causes contains `none` or an unknown value; leave it empty to redrive all");
    }
    command.causes |= 1U << static_cast<unsigned>(cause);
  }
  command.rate = options.rate;
  command.max_messages = options.max_messages;
  return command;
}

bool is_selected(const engine::StartRedrive& command, const engine::MessageInfo& message) {
  const engine::NoteRow& note = message.note;
  if (!message.dead_lettered || note.source.value == 0) return false;
  if (!command.source.empty() && command.source != note.source_name) return false;
  return command.causes == 0 || (command.causes >> static_cast<unsigned>(note.cause) & 1U) != 0;
}

/// Caches whether the source queues of dead letters still exist, so that each is looked up once.
class RedriveSources {
 public:
  explicit RedriveSources(const QueueHandle& queue) noexcept : queue_(&queue) {}

  Result<bool> has(const engine::NoteRow& note) {
    if (const auto known = known_.find(note.source); known != known_.end()) return known->second;
    const auto found = find_config(*queue_, note.source_name);
    const errc code = found ? errc::ok : found.error().code;
    // A user who may not see the queue may still redrive to it.
    const bool hidden = code == errc::permission_denied;
    if (!found && !hidden && code != errc::queue_not_found) return found.error();
    return known_[note.source] = hidden || (found && found->id == note.source);
  }

 private:
  const QueueHandle* queue_;
  std::map<QueueId, bool> known_;
};

Result<void> called(const QueueHandle& queue, const std::shared_ptr<node::RedriveRequest>& request) {
  detail::address_once(*request, queue);
  queue.node->call(request, queue.timeout);
  return request->error.code == errc::ok ? Result<void>() : Result<void>(request->error);
}

}  // namespace

Result<void> Queue::redrive(const RedriveOptions& options) const {
  auto command = command_of(*handle_, options);
  if (!command) return std::move(command).error();
  auto request = std::make_shared<node::RedriveRequest>(node::Kind::start_redrive);
  request->command = *command;
  request->source = options.source;
  return called(*handle_, request);
}

Result<void> Queue::stop_redrive() const {
  return called(*handle_, std::make_shared<node::RedriveRequest>(node::Kind::stop_redrive));
}

Result<std::uint64_t> Queue::redrive_dry_run(const RedriveOptions& options) const {
  auto command = command_of(*handle_, options);
  if (!command) return std::move(command).error();
  std::uint64_t count = 0;
  RedriveSources sources(*handle_);
  for (std::optional<Sequence> after = Sequence{0}; after;) {
    auto request = std::make_shared<node::QueryRequest>(node::Kind::page);
    request->queue = handle_->id;
    request->shard = handle_->shard;
    request->page_request.state = engine::MessageState::ready;
    request->page_request.after = *after;
    request->page_request.max_messages = limits::page_max;
    request->page_request.with_payload = false;
    handle_->node->call(request, handle_->timeout);
    if (request->error.code != errc::ok) return request->error;
    for (const auto& message : request->page.messages) {
      if (!is_selected(*command, message)) continue;
      const auto moves = command->target.value != 0 ? Result(true) : sources.has(message.note);
      if (!moves) return moves.error();
      if (*moves && ++count == options.max_messages) return count;
    }
    after = request->page.next;
  }
  return count;
}

Result<std::optional<RedriveStatus>> Queue::redrive_status() const {
  auto request = std::make_shared<node::QueryRequest>(node::Kind::redrive_status);
  request->queue = handle_->id;
  request->shard = handle_->shard;
  handle_->node->call(request, handle_->timeout);
  if (request->error.code != errc::ok) return request->error;
  if (!request->redrive) return std::optional<RedriveStatus>();
  const auto& row = *request->redrive;
  return std::optional(RedriveStatus{.moved = row.moved,
                                     .skipped = row.skipped,
                                     .failed = row.failed,
                                     .last_error = row.last_error,
                                     .finished = row.finished,
                                     .started = detail::to_time_point(row.started)});
}

}  // namespace peerq
