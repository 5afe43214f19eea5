// QueueService: creating, opening, changing and deleting queues; node statistics; closing.

#include "peerq/node.hpp"

#include <fmt/format.h>

#include "api/deadline.hpp"
#include "api/node_state.hpp"
#include "calendar/spelling.hpp"
#include "peerq/engine/validate.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {

namespace {

using detail::NodeState;
using node::CatalogRequest;
using node::Kind;

std::shared_ptr<CatalogRequest> named(Kind kind, std::string_view name) {
  auto request = std::make_shared<CatalogRequest>(kind);
  request->name = name;
  return request;
}

Result<void> called(NodeState& state, const std::shared_ptr<CatalogRequest>& request) {
  state.call(request, state.call_timeout());
  if (request->error == errc::queue_not_found) request->error = engine::no_such_queue(request->name);
  return request->error.code == errc::ok ? Result<void>() : Result<void>(request->error);
}

/// Returns the id of the queue that has this name now, or 0 if it cannot be opened. The request that follows
/// then goes by name, and reports the reason.
Result<QueueId> id_of(NodeState& state, std::string_view name) {
  const auto request = named(Kind::find_queue, name);
  if (called(state, request)) return request->configs.front().id;
  switch (request->error.code) {
    case errc::timeout:
    case errc::no_quorum:
    case errc::unreachable: return request->error;
    default: return QueueId();
  }
}

/// Also gives zones their exact names, which is how every version expects them in the log.
Error prepare_options(const NodeState& state, std::string_view name, QueueOptions& options) {
  for (DeliveryWindow& window : options.windows) window.zone = calendar::standard_zone(window.zone);
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (Error error = engine::validate(options); error.code != errc::ok) return error;
  if (options.windows.empty()) return {};
  auto checked = state.core().calendar().check(options.windows);
  return checked ? Error() : std::move(checked).error();
}

Result<NodeStatistics> node_statistics_of(const node::UsageRequest& finished) {
  if (finished.error.code != errc::ok) return finished.error;
  return NodeStatistics{.log_bytes = finished.usage.log_bytes,
                        .state_bytes = finished.usage.state_bytes,
                        .accepts_sends = finished.usage.accepts_sends};
}

}  // namespace

Queue detail::handle_of(const std::shared_ptr<NodeState>& state, const engine::QueueConfig& config) {
  auto handle = std::make_shared<QueueHandle>();
  handle->node = state;
  handle->id = config.id;
  handle->shard = engine::shard_of(config.options.durability);
  handle->home = config.options.home;
  handle->name = config.name;
  handle->fifo = config.options.type == QueueType::fifo;
  handle->content_based->store(config.options.content_based_deduplication);
  handle->timeout = state->call_timeout();
  handle->max_message_size = config.options.max_message_size;
  handle->max_messages = config.options.max_messages;
  handle->max_bytes = config.options.max_bytes;
  return Access::queue(std::move(handle));
}

QueueService::QueueService(std::shared_ptr<NodeState> state) noexcept : state_(std::move(state)) {}
QueueService::QueueService(QueueService&&) noexcept = default;

QueueService& QueueService::operator=(QueueService&& other) noexcept {
  if (this != &other) {
    if (state_ != nullptr) state_->abandon();
    state_ = std::move(other.state_);
  }
  return *this;
}

QueueService::~QueueService() {
  if (state_ != nullptr) state_->abandon();
}

Result<Queue> QueueService::create_queue(std::string_view name, const QueueOptions& options) {
  auto request = named(Kind::create_queue, name);
  request->options = options;
  if (Error error = prepare_options(*state_, name, request->options); error.code != errc::ok) return error;
  if (auto result = called(*state_, request); !result) return std::move(result).error();
  return detail::handle_of(state_, request->configs.front());
}

Result<Queue> QueueService::create_or_update_queue(std::string_view name, const QueueOptions& options) {
  QueueOptions wanted = options;
  if (Error error = prepare_options(*state_, name, wanted); error.code != errc::ok) return error;
  const auto& clock = state_->core().clock();
  const SteadyTime deadline = detail::deadline_after(clock.steady(), state_->call_timeout());
  do {
    const auto create = named(Kind::create_queue, name);
    create->options = wanted;
    if (called(*state_, create)) {
      // Creating an existing queue does not compare the tags (S6).
      const engine::QueueConfig& config = create->configs.front();
      if (config.options.tags == options.tags) return detail::handle_of(state_, config);
    } else if (create->error != errc::queue_exists) {
      return create->error;
    }
    const auto updated = update_queue(name, options);
    auto queue = updated ? open_queue(name) : Result<Queue>(updated.error());
    // Start again only if another caller has just deleted the queue.
    if (queue.error() != errc::queue_not_found) return queue;
  } while (clock.steady() < deadline);
  return Error(errc::timeout, fmt::format("other callers kept deleting queue {}", name));
}

Result<Queue> QueueService::open_queue(std::string_view name, const OpenQueueOptions& options) {
  // Reply queues have reserved names, but a worker may open one in order to reply.
  Error error = node::is_reply_queue(name) ? engine::validate_any_name(name) : engine::validate_name(name);
  if (error.code != errc::ok) return error;
  auto request = named(Kind::find_queue, name);
  request->stale_ok = options.stale_ok;
  if (auto result = called(*state_, request); !result) return std::move(result).error();
  return detail::handle_of(state_, request->configs.front());
}

Result<std::vector<QueueDescription>> QueueService::list_queues(const ListQueuesOptions& options) {
  if (options.max_queues < 1 || options.max_queues > limits::page_max) {
    return engine::out_of_range("max_queues", options.max_queues, 1, limits::page_max);
  }
  auto request = named(Kind::list_queues, {});
  request->prefix = options.prefix;
  request->after = options.after;
  request->max = options.max_queues;
  if (auto result = called(*state_, request); !result) return std::move(result).error();
  std::vector<QueueDescription> out;
  for (auto& config : request->configs) {
    out.push_back({std::move(config.name), std::move(config.options), config.paused});
  }
  return out;
}

Result<void> QueueService::update_queue(std::string_view name, const QueueOptions& options) {
  auto request = named(Kind::update_queue, name);
  request->options = options;
  if (Error error = prepare_options(*state_, name, request->options); error.code != errc::ok) return error;
  return called(*state_, request);
}

Result<void> QueueService::edit_queue(std::string_view name, UniqueFunction<void(QueueOptions&)> edit) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (!edit) return Error(errc::invalid_argument, "the function passed to edit_queue is empty");
  const auto& clock = state_->core().clock();
  const SteadyTime deadline = detail::deadline_after(clock.steady(), state_->call_timeout());
  do {
    const auto find = named(Kind::find_queue, name);
    if (auto found = called(*state_, find); !found) return found;
    engine::QueueConfig& current = find->configs.front();
    const auto update = named(Kind::update_queue, name);
    update->queue = current.id;
    update->guard.expected_version = current.version;
    update->options = std::move(current.options);
    edit(update->options);
    if (Error error = prepare_options(*state_, name, update->options); error.code != errc::ok) return error;
    if (auto updated = called(*state_, update); update->error.code != errc::in_use) return updated;
  } while (clock.steady() < deadline);
  return Error(errc::timeout,
               fmt::format("queue \"{}\" was not updated because other callers kept changing it", name));
}

Result<void> QueueService::delete_queue(std::string_view name, const DeleteOptions& options) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  // Delete by id: a retry after a lost reply must not delete a new queue of the same name.
  const auto id = id_of(*state_, name);
  if (!id) return id.error();
  auto request = named(Kind::delete_queue, name);
  request->queue = *id;
  request->flag = options.force;
  auto deleted = called(*state_, request);
  if (!deleted && deleted.error() == errc::queue_deleted) return engine::no_such_queue(name);
  return deleted;
}

Result<NodeStatistics> QueueService::statistics() {
  auto request = std::make_shared<node::UsageRequest>();
  state_->call(request, state_->call_timeout());
  return node_statistics_of(*request);
}

void QueueService::statistics_async(UniqueFunction<void(Result<NodeStatistics>)> answer, RunOn where) {
  auto request = std::make_shared<node::UsageRequest>();
  request->on_done = [answer = std::move(answer)](node::Request& finished) mutable {
    answer(node_statistics_of(static_cast<const node::UsageRequest&>(finished)));
  };
  state_->submit(std::move(request), state_->call_timeout(), where);
}

void Node::confirm_clock() { state_->confirm_clock(); }

Result<void> QueueService::close(std::chrono::milliseconds deadline) { return state_->close(deadline); }

}  // namespace peerq
