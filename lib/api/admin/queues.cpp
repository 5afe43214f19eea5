// QueueService: creating, opening, changing and deleting queues; node statistics; closing.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "adapters/calendar/system_calendar.hpp"
#include "api/admin/declarations.hpp"
#include "api/admin/when_ready.hpp"
#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/deadline.hpp"
#include "api/queue/known_options.hpp"
#include "call/in_memory.hpp"
#include "call/reply_queues.hpp"
#include "call/retries.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/detail/listing.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/node.hpp"
#include "peerq/queue_declaration.hpp"
#include "peerq/validate.hpp"

namespace peerq {

namespace {

using detail::NodeState;

/// Adds the name to the error about a missing queue.
template <class T>
Result<T> naming_queue(std::string_view name, Result<T> result) {
  if (!result) return engine::with_queue_name(name, result.error());
  return result;
}

Result<engine::QueueConfig> config_of(NodeState& state, std::string_view name, bool stale_ok = false) {
  return naming_queue(name, detail::find_queue(state, name, state.call_timeout(), stale_ok));
}

/// Returns the id of the queue that has this name now, or 0 if it cannot be opened. The request that follows
/// then goes by name, and reports the reason.
Result<QueueId> id_of(NodeState& state, std::string_view name) {
  const auto config = config_of(state, name);
  if (config) return config->id;
  if (node::is_outage(config.error())) return config.error();
  return QueueId();
}

/// Stores the options of `changed`, unless the queue has changed since that version was read.
/// **Errors** in_use if it has.
Result<void> update_if_unchanged(NodeState& state, const engine::QueueConfig& changed,
                                 const detail::DeclarationWait& wait) {
  const auto update = node::make_command(engine::UpdateQueue{changed.name, changed.id, changed.options});
  update->condition.expected_version = changed.version;
  auto updated = naming_queue(changed.name, detail::execute(state, update, wait.timeout, wait.stop));
  if (updated) warn_about_options(state, changed.name, changed.options);
  return detail::without_reply(std::move(updated));
}

QueueOptions options_if_created(const NodeState& state, const QueueDeclaration& declaration) {
  QueueOptions options =
      detail::with_declared({.durability = node::default_durability(state.cluster_id())}, declaration);
  resolve_poison(state, options, nullptr);
  return options;
}

/// A queue that skips without a dead-letter queue still matches options that name no `poison` (S6).
Result<engine::Reply> create_or_match(NodeState& state, engine::CreateQueue create) {
  engine::CreateQueue resolved = create;
  resolve_poison(state, resolved.options, nullptr);
  const bool has_changed = resolved.options.poison != create.options.poison;
  auto created = detail::execute(state, std::move(resolved));
  if (!has_changed || (created.error() != errc::queue_exists && created.error() != errc::no_quorum))
    return created;
  const auto known = find_without_quorum(state, create.name, false);
  if (known ? known->options.poison != Poison::skip : created.error() == errc::no_quorum) return created;
  return detail::execute(state, std::move(create));
}

/// One attempt of `declare_queue`. **Errors** queue_exists, queue_deleted, in_use: another caller came first.
Result<engine::QueueConfig> try_declare(NodeState& state, std::string_view name,
                                        const QueueDeclaration& declaration,
                                        const detail::DeclarationWait& wait) {
  auto config = naming_queue(name, detail::find_queue(state, name, wait.timeout, false, wait.stop));
  if (config.error() == errc::no_quorum && !wait.needs_leader)
    return declare_without_quorum(state, name, declaration, config.error());
  if (config.error() == errc::queue_not_found) {
    engine::CreateQueue create{name, options_if_created(state, declaration)};
    if (Error error = detail::prepare_options(state.core().calendar(), name, create.options);
        error.code != errc::ok)
      return error;
    if (auto checked = check_intent(state, name, create.options, nullptr); !checked) return checked.error();
    const auto request = node::make_command(std::move(create));
    auto created = naming_queue(name, detail::execute(state, request, wait.timeout, wait.stop));
    if (!created) return std::move(created).error();
    config = std::move(*created->config);
    warn_about_options(state, name, config->options);
    // If another caller has just created an equal queue, it may lack the tags (S6).
  }
  if (!config) return config;
  if (auto checked = check_implied_durability(state, *config, declaration); !checked) return checked.error();
  auto wanted = declared_options(state, *config, declaration);
  if (!wanted) return std::move(wanted).error();
  if (*wanted == config->options) return config;
  if (auto checked = check_intent(state, name, *wanted, &config->options); !checked) return checked.error();
  config->options = std::move(*wanted);
  if (auto updated = update_if_unchanged(state, *config, wait); !updated) return std::move(updated).error();
  return config;
}

Result<Queue> declare_queue_at(const std::shared_ptr<NodeState>& state, std::string_view name,
                               const QueueDeclaration& declaration, const detail::DeclarationWait& wait) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  return repeat_on_conflict(state, "queue " + engine::in_quotes(name), wait.timeout,
                            {errc::queue_exists, errc::queue_deleted, errc::in_use},
                            [&] { return try_declare(*state, name, declaration, wait); });
}

/// Reply queues have reserved names, but a worker may open one in order to reply.
Error check_name_to_find(std::string_view name) {
  return node::is_reply_queue(name) ? engine::validate_any_name(name) : engine::validate_name(name);
}

QueueDescription queue_description_of(node::CatalogEntry entry) {
  engine::QueueConfig& config = entry.config;
  return {std::move(config.name),
          std::move(config.options),
          config.paused,
          config.family.value,
          detail::to_time_point(entry.created),
          std::move(entry.spreading)};
}

/// A delayed message keeps its place in its group, so all newer ones would have to wait for it. That is no
/// harm if all have the queue's delay.
Error check_delayed_messages(const std::shared_ptr<NodeState>& state, const engine::QueueConfig& queue) {
  if (queue.options.type != QueueType::fifo || queue.options.delay.count() > 0) return {};
  const auto statistics = detail::handle_of(state, queue).statistics();
  if (!statistics) return statistics.error();
  if (statistics->delayed == 0) return {};
  return {errc::in_use,
          fmt::format("queue \"{}\" cannot be spread: it has delayed messages ({}), which would hold up "
                      "their groups until they are due; wait for them or cancel them",
                      queue.name, statistics->delayed)};
}

/// Whether the catalog will take the call for a repeat, or refuse it because the queue is still being spread.
bool adds_no_parts(const std::optional<SpreadStatus>& status, const SpreadOptions& options) {
  return status && (status->stage != SpreadStage::complete || status->shards == options.shards);
}

/// The queues that have this dead-letter queue, as far as the caller can list them.
std::vector<QueueDescription> sources_of(QueueService& service, std::string_view dead_letter_queue) {
  std::vector<QueueDescription> sources;
  // Each page is one step of the catalog, so they are small (S118).
  (void)detail::for_each_queue(service, {.max_queues = 128}, [&](const QueueDescription& queue) {
    if (queue.options.dead_letter_queue == dead_letter_queue) sources.push_back(queue);
  });
  return sources;
}

std::string lost_dead_letter_queue_warning(std::string_view name, std::span<const QueueDescription> sources) {
  constexpr std::size_t named_max = 10;
  std::vector<std::string> names;
  for (const QueueDescription& source : sources.first(std::min(sources.size(), named_max)))
    names.push_back(engine::in_quotes(source.name));
  if (sources.size() > named_max) names.emplace_back("and others");
  return fmt::format(
      "queue \"{}\" was deleted, so its sources{} no longer have a dead-letter queue; a new queue "
      "of this name gets no dead letters until it is set on them again",
      name, names.empty() ? "" : fmt::format(" ({})", fmt::join(names, ", ")));
}

/// Lets queues that have lost their dead-letter queue park their groups (S45). Returns the rest of the
/// warning, which names those that could not be changed.
std::string restore_default_poison(QueueService& service, std::span<const QueueDescription> sources) {
  std::string warning;
  for (const QueueDescription& source : sources) {
    if (!detail::has_default_poison(source.options)) continue;
    if (const auto edited = service.edit_queue(source.name, [](QueueOptions&) {}); !edited)
      warning +=
          fmt::format("; queue \"{}\" keeps the poison policy skip: {}", source.name, edited.error().text());
  }
  return warning;
}

Result<NodeStatistics> node_statistics_of(const Result<port::StoreUsage>& usage) {
  if (!usage) return usage.error();
  return NodeStatistics{.log_bytes = usage->log_bytes,
                        .state_bytes = usage->state_bytes,
                        .accepts_sends = usage->accepts_sends};
}

}  // namespace

std::string options_warning(std::string_view queue, const QueueOptions& options) {
  std::string text;
  const auto note = [&](bool applies, std::string_view problem) {
    if (applies) text.append(text.empty() ? fmt::format("queue {}: ", queue) : "; ").append(problem);
  };
  const auto lacks_rate = [](const RateLimit& limit) {
    return limit.burst != 0 && limit.per_second_thousandths == 0;
  };
  const bool is_weighted = options.priority_mode == PriorityMode::weighted;
  note(
      !options.dead_letter_queue.empty() && options.max_receives == 0,
      "`dead_letter_queue` is set without `max_receives`, so a failing message is retried for ever and moves "
      "there only if it is rejected or expires");
  note(options.poison == Poison::park_group && options.type != QueueType::fifo,
       "the poison policy has no effect except in a FIFO queue");
  note(options.overflow != Overflow::reject && !options.max_messages && !options.max_bytes,
       "the overflow policy has no effect without `max_messages` or `max_bytes`");
  note(!is_weighted && options.weights != limits::weights_default,
       "the weights have no effect unless `priority_mode` is weighted");
  note(is_weighted && options.priority_aging != Milliseconds(0),
       "`priority_aging` has no effect unless `priority_mode` is strict");
  note(lacks_rate(options.rate) || lacks_rate(options.group_rate), "a burst has no effect without its rate");
  note(options.durability != Durability::interval && options.sync_interval != limits::sync_interval_default,
       "`sync_interval` has no effect unless the durability is interval");
  return text;
}

Result<QueueOptions> validate_queue(std::string_view name, QueueOptions options) {
  const os::CancellationDisabled no_cancellation;
  if (Error error = detail::prepare_options(*calendar::make_calendar(), name, options);
      error.code != errc::ok)
    return error;
  return options;
}

Durability detail::default_durability(const QueueService& service) {
  return node::default_durability(Access::state(service)->cluster_id());
}

Queue detail::handle_of(const std::shared_ptr<NodeState>& state, const engine::QueueConfig& config) {
  auto handle = std::make_shared<QueueHandle>();
  handle->node = state;
  handle->id = config.id;
  handle->shard = engine::shard_of(config.options.durability);
  handle->home = config.options.home;
  handle->name = config.name;
  handle->fifo = config.options.type == QueueType::fifo;
  handle->is_topic = config.topic.is_topic;
  handle->partitions = config.options.partitions;
  handle->max_receives = std::make_shared<KnownMaxReceives>();
  handle->max_receives->set(config.options.max_receives, state->core().clock().steady());
  handle->deduplication_mode = config.options.deduplication_mode;
  handle->content_based->store(config.options.content_based_deduplication);
  handle->timeout = state->call_timeout();
  handle->max_message_size = config.options.max_message_size;
  handle->max_messages = config.options.max_messages;
  handle->max_bytes = config.options.max_bytes;
  handle->coalescing = node::coalescing_of(config);
  handle->divides_limits =
      config.options.placement == QueuePlacement::spread && config.options.partitions > 1;
  return Access::queue(std::move(handle));
}

QueueService::QueueService(std::shared_ptr<NodeState> state) noexcept : state_(std::move(state)) {}
QueueService::QueueService(QueueService&&) noexcept = default;

QueueService& QueueService::operator=(QueueService&& other) noexcept {
  const os::CancellationDisabled no_cancellation;
  if (this != &other) {
    if (!state_.is_moved_from()) state_->abandon(NodeState::destructor_patience);
    state_ = std::move(other.state_);
  }
  return *this;
}

QueueService::~QueueService() {
  const os::CancellationDisabled no_cancellation;
  if (!state_.is_moved_from()) state_->abandon(NodeState::destructor_patience);
}

Result<Queue> QueueService::declare_queue(std::string_view name, const QueueDeclaration& declaration) {
  return declare_queue_at(state_, name, declaration, {state_->call_timeout()});
}

Result<Queue> QueueService::declare_queue_when_ready(std::string_view name,
                                                     const QueueDeclaration& declaration,
                                                     const std::stop_token& stop) {
  if (Error error = detail::check_declared_values(declaration); error != errc::ok) return error;
  const auto declare = [&](const detail::DeclarationWait& wait) {
    return declare_queue_at(state_, name, declaration, wait);
  };
  return detail::declare_when_ready(*state_, fmt::format("declare queue {}", name), stop, declare);
}

Result<Queue> QueueService::create_queue(std::string_view name, const QueueOptions& options) {
  engine::CreateQueue create{name, options};
  if (Error error = prepare_options(*state_, name, create.options); error.code != errc::ok) return error;
  if (auto checked = check_intent_by_name(*state_, name, options, /*may_create=*/true); !checked)
    return checked.error();
  auto created = naming_queue(name, create_or_match(*state_, std::move(create)));
  if (!created) return std::move(created).error();
  warn_about_options(*state_, name, options);
  return detail::handle_of(state_, *created->config);
}

Result<Queue> QueueService::open_queue(std::string_view name, const OpenQueueOptions& options) {
  if (Error error = check_name_to_find(name); error.code != errc::ok) return error;
  auto config = config_of(*state_, name, options.stale_ok);
  if (!config) return std::move(config).error();
  return detail::handle_of(state_, *config);
}

Result<QueueDescription> QueueService::describe_queue(std::string_view name) {
  if (Error error = check_name_to_find(name); error.code != errc::ok) return error;
  const node::FindQueue ask{std::string(name)};
  auto found = naming_queue(name, detail::query(*state_, ask, state_->call_timeout()));
  if (!found) return std::move(found).error();
  return queue_description_of(std::move(*found));
}

Result<std::vector<QueueDescription>> QueueService::list_queues(const ListQueuesOptions& options) {
  if (Error error = detail::check_page("max_queues", options.max_queues); error.code != errc::ok)
    return error;
  const node::ListQueues ask{.prefix = options.prefix,
                             .after = options.after,
                             .max = static_cast<std::uint32_t>(options.max_queues)};
  auto listed = detail::query(*state_, ask, state_->call_timeout());
  if (!listed) return std::move(listed).error();
  std::vector<QueueDescription> out;
  out.reserve(listed->size());
  for (node::CatalogEntry& entry : *listed) out.push_back(queue_description_of(std::move(entry)));
  return out;
}

Result<void> QueueService::update_queue(std::string_view name, const QueueDeclaration& changes) {
  return edit_queue(name,
                    [&changes](QueueOptions& options) { options = detail::with_declared(options, changes); });
}

Result<void> QueueService::replace_options(std::string_view name, const QueueOptions& options) {
  engine::UpdateQueue update{name, QueueId(), options};
  if (Error error = prepare_options(*state_, name, update.options); error.code != errc::ok) return error;
  if (options.type == QueueType::fifo) {
    const auto current = config_of(*state_, name);
    if (!current) return current.error();
    resolve_poison(*state_, update.options, &current->options);
  }
  if (auto checked = check_intent_by_name(*state_, name, options, /*may_create=*/false); !checked)
    return checked;
  auto updated = naming_queue(name, detail::execute(*state_, std::move(update)));
  if (!updated) return std::move(updated).error();
  warn_about_options(*state_, name, options);
  return {};
}

Result<void> QueueService::edit_queue(std::string_view name, UniqueFunction<void(QueueOptions&)> edit) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (!edit) return Error(errc::invalid_argument, "the function passed to edit_queue is empty");
  const auto& clock = state_->core().clock();
  const SteadyTime deadline = detail::deadline_after(clock.steady(), state_->call_timeout());
  do {
    auto current = config_of(*state_, name);
    if (!current) return std::move(current).error();
    const QueueOptions before = current->options;
    current->options = with_unnamed_poison(*state_, before);
    edit(current->options);
    resolve_poison(*state_, current->options, &before);
    if (Error error = prepare_options(*state_, name, current->options); error.code != errc::ok) return error;
    if (auto checked = check_intent(*state_, name, current->options, &before); !checked) return checked;
    auto updated = update_if_unchanged(*state_, *current, {state_->call_timeout()});
    if (updated.error() != errc::in_use) return updated;
  } while (clock.steady() < deadline);
  return Error(errc::timeout,
               fmt::format("queue \"{}\" was not updated because other callers kept changing it", name));
}

Result<void> QueueService::spread_queue(std::string_view name, const SpreadOptions& options) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  const auto queue = config_of(*state_, name);
  if (!queue) return queue.error();
  if (Error error = check_delayed_messages(state_, *queue); error.code != errc::ok) {
    const auto described = describe_queue(name);
    if (!described || !adds_no_parts(described->spreading, options)) return error;
  }
  auto spread = detail::execute(*state_, engine::SpreadQueue{name, queue->id, options});
  if (!spread && spread.error() == errc::queue_deleted) return engine::no_such_queue(name);
  return detail::without_reply(std::move(spread));
}

Result<std::string> detail::delete_queue_with_warning(QueueService& service, std::string_view name,
                                                      bool force) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  NodeState& state = *Access::state(service);
  // Delete by id: a retry after a lost reply must not delete a new queue of the same name.
  const auto id = id_of(state, name);
  if (!id) return id.error();
  // Only the refusal tells whether the queue has sources, which the caller may have no right to see.
  Error error = detail::execute(state, engine::DeleteQueue{name, *id, false}).error();
  std::string warning;
  if (force && error == errc::in_use) {
    const auto sources = sources_of(service, name);
    warning = lost_dead_letter_queue_warning(name, sources);
    error = detail::execute(state, engine::DeleteQueue{name, *id, true}).error();
    if (error == errc::ok) warning += restore_default_poison(service, sources);
  }
  if (error == errc::queue_deleted) return engine::no_such_queue(name);
  if (error != errc::ok) return engine::with_queue_name(name, error);
  return warning;
}

Result<void> QueueService::delete_queue(std::string_view name, const DeleteOptions& options) {
  const auto warning = detail::delete_queue_with_warning(*this, name, options.force);
  if (!warning) return warning.error();
  state_->warn(*warning);
  return {};
}

Result<NodeStatistics> QueueService::statistics() {
  return node_statistics_of(detail::query(*state_, node::ReadUsage{}, state_->call_timeout()));
}

void QueueService::statistics_async(UniqueFunction<void(Result<NodeStatistics>)> answer, RunOn where) {
  auto request = node::make_query(node::ReadUsage{});
  request->on_done = [answer = std::move(answer)](node::Request& finished) mutable {
    auto& usage = finished.get<node::QueryOf<node::ReadUsage>>();
    detail::answer_with(answer, [&] { return node_statistics_of(detail::take_answer(usage)); });
  };
  state_->submit(std::move(request), state_->call_timeout(), where);
}

Result<void> QueueService::close(std::chrono::milliseconds deadline) {
  const os::CancellationDisabled no_cancellation;
  return state_->close(deadline);
}

}  // namespace peerq
