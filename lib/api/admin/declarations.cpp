#include "api/admin/declarations.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "adapters/calendar/zones.hpp"
#include "api/admin/pending_declarations.hpp"
#include "api/calls.hpp"
#include "call/in_memory.hpp"
#include "call/retries.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/engine/commands/poison_rules.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq::detail {
namespace {

constexpr std::string_view poison_by_default = "default";

void log_queue_warning(const NodeState& state, std::string_view line) {
  const os::CancellationDisabled no_cancellation;
  state.core().observer().log(LogLevel::warning, line);
}

DeclaringCommand plan_queue_declaration(NodeState& state, std::string_view name,
                                        const QueueDeclaration& declaration,
                                        const std::optional<engine::QueueConfig>& queue) {
  if (!queue) {
    engine::CreateQueue create{name, with_declared({}, declaration)};
    resolve_poison(state, create.options, nullptr);
    if (Error error = prepare_options(state.core().calendar(), name, create.options); error != errc::ok)
      return error;
    return node::make_command(std::move(create));
  }
  if (auto checked = check_implied_durability(state, *queue, declaration); !checked) return checked.error();
  const auto wanted = declared_options(state, *queue, declaration);
  if (!wanted) return wanted.error();
  if (*wanted == queue->options) return std::shared_ptr<node::CommandRequest>();
  auto update = node::make_command(engine::UpdateQueue{name, queue->id, *wanted});
  update->condition.expected_version = queue->version;
  return update;
}

}  // namespace

QueueOptions with_declared(QueueOptions options, const QueueDeclaration& named) {
  for (const auto& option : detail::queue_option_table()) option.field.apply(named, options);
  return options;
}

QueueOptions with_unnamed_poison(const NodeState& state, QueueOptions stored) {
  if (state.trusts_declarations() || stored.type != QueueType::fifo) return stored;
  stored.poison.is_named = false;
  stored.tags.erase(engine::poison_tag);
  return stored;
}

bool has_default_poison(const QueueOptions& options) {
  const auto tag = options.tags.find(engine::poison_tag);
  return tag != options.tags.end() && tag->second == poison_by_default;
}

void resolve_poison(const NodeState& state, QueueOptions& wanted, const QueueOptions* stored) {
  if (state.trusts_declarations() || wanted.type != QueueType::fifo) return;
  const Poison by_default = wanted.dead_letter_queue.empty() ? Poison::park_group : Poison::skip;
  bool is_default = false;
  if (wanted.poison.is_named) {
    is_default = has_default_poison(wanted) && wanted.poison == by_default;  // as read from a queue
  } else if (wanted.deduplication_mode == DeduplicationMode::window) {
    // Whole options that name no policy reset a named `park_group`.
    is_default = stored == nullptr || has_default_poison(*stored) || stored->poison != wanted.poison;
  }
  wanted.poison = is_default ? by_default : wanted.poison.value;
  wanted.tags.erase(engine::poison_tag);
  if (wanted.tags.size() >= limits::tags_max) return;
  const bool parked_without_tag =
      stored != nullptr && engine::parks_groups(*stored) && !engine::rejects_park_groups(*stored);
  if (is_default) {
    wanted.tags[engine::poison_tag] = poison_by_default;
  } else if (wanted.poison == Poison::park_group && !parked_without_tag) {
    wanted.tags[engine::poison_tag] = "named";
  }
}

Error prepare_options(const port::Calendar& known, std::string_view name, QueueOptions& options) {
  const os::CancellationDisabled no_cancellation;
  for (DeliveryWindow& window : options.windows) window.zone = calendar::standard_zone(window.zone);
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (Error error = engine::validate(options); error.code != errc::ok) return error;
  if (options.windows.empty()) return {};
  auto checked = known.check(options.windows);
  return checked ? Error() : std::move(checked).error();
}

Error prepare_options(NodeState& state, std::string_view name, QueueOptions& options) {
  Error error = prepare_options(state.core().calendar(), name, options);
  if (error == errc::ok || options.windows.empty()) return error;
  const auto current = find_queue(state, name, state.call_timeout());
  if (current && current->options.windows == options.windows) return engine::validate(options);
  return error;
}

void warn_about_options(const NodeState& state, std::string_view name, const QueueOptions& options) {
  const std::string warning = options_warning(name, options);
  if (!warning.empty()) log_queue_warning(state, warning);
}

void trust_declarations(QueueService& service) { Access::state(service)->trusts_declarations() = true; }

Result<void> check_intent(NodeState& state, std::string_view name, const QueueOptions& wanted,
                          const QueueOptions* stored) {
  if (state.trusts_declarations()) return {};
  if (auto checked = check_deduplication(wanted, stored); !checked) return checked;
  if (stored == nullptr) {
    if (auto checked = check_name_fits_type(name, wanted.type); !checked) return checked;
  } else if (stored->dead_letter_queue == wanted.dead_letter_queue) {
    return {};
  }
  // A missing dead-letter queue is created with the type of its source.
  auto checked = check_name_fits_type(wanted.dead_letter_queue, wanted.type);
  if (checked) return {};
  const Error lookup = find_queue(state, wanted.dead_letter_queue, state.call_timeout()).error();
  if (node::is_outage(lookup)) return lookup;
  if (lookup == errc::queue_not_found) return checked;
  return {};
}

Result<void> check_intent_by_name(NodeState& state, std::string_view name, const QueueOptions& wanted,
                                  bool may_create) {
  auto as_new = check_intent(state, name, wanted, nullptr);
  if (as_new) return {};
  const auto queue = find_queue(state, name, state.call_timeout());
  if (queue) return check_intent(state, name, wanted, &queue->options);
  if (may_create && queue.error() == errc::queue_not_found) return as_new;
  return engine::with_queue_name(name, queue.error());
}

Result<void> check_implied_durability(NodeState& state, const engine::QueueConfig& queue,
                                      const QueueDeclaration& declaration) {
  // A named durability is compared with the queue's like any other fixed option.
  Durability existing = queue.options.durability;
  Durability implied = node::default_durability(state.cluster_id());
  declaration.durability.assign_to(existing);
  declaration.durability.assign_to(implied);
  if (state.trusts_declarations()) return {};
  return check_durability(queue.name, existing, implied);
}

Result<QueueOptions> declared_options(const NodeState& state, const engine::QueueConfig& queue,
                                      const QueueDeclaration& declaration) {
  QueueOptions wanted =
      engine::at_home(queue.options, with_declared(with_unnamed_poison(state, queue.options), declaration));
  resolve_poison(state, wanted, &queue.options);
  if (!wanted.unknown_options.empty() && wanted == queue.options) return wanted;
  Error error = prepare_options(state.core().calendar(), queue.name, wanted);
  // A missing zone does not block a declaration that keeps the queue's windows.
  if (error != errc::ok && wanted.windows == queue.options.windows) error = engine::validate(wanted);
  if (error != errc::ok) return error;
  return wanted;
}

std::optional<engine::QueueConfig> find_without_quorum(NodeState& state, std::string_view name,
                                                       bool is_topic) {
  constexpr Milliseconds local_timeout{2'000};
  const auto lookup = node::make_query(
      node::FindQueue{.name = std::string(name), .is_topic = is_topic, .accepts_unconfirmed = true});
  lookup->stale_ok = true;
  state.call(lookup, std::min(local_timeout, state.call_timeout()));
  if (lookup->error != errc::ok) return std::nullopt;
  return std::move(lookup->result.config);
}

std::optional<engine::QueueConfig> find_as_declared(NodeState& state, std::string_view name,
                                                    const QueueDeclaration& declaration) {
  auto queue = find_without_quorum(state, name, false);
  if (!queue) return std::nullopt;
  const auto wanted = declared_options(state, *queue, declaration);
  if (!wanted || *wanted != queue->options) return std::nullopt;
  return queue;
}

Result<engine::QueueConfig> declare_without_quorum(NodeState& state, std::string_view name,
                                                   const QueueDeclaration& declaration,
                                                   const Error& no_quorum) {
  auto queue = find_as_declared(state, name, declaration);
  if (!queue || !check_implied_durability(state, *queue, declaration)) return no_quorum;
  const auto plan = [declared = queue->name, declaration](NodeState& node, const DeclaredState& found) {
    return plan_queue_declaration(node, declared, declaration, found.queue);
  };
  state.pending_declarations().add(state.acting_user(),
                                   {.queue = queue->name, .id = queue->id, .plan = plan});
  return std::move(*queue);
}

}  // namespace peerq::detail
