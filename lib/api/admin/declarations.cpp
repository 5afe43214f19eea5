#include "api/admin/declarations.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "adapters/calendar/spelling.hpp"
#include "api/admin/pending_declarations.hpp"
#include "api/calls.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq::detail {
namespace {

void log_queue_warning(const NodeState& state, std::string_view line) {
  const os::CancellationDisabled no_cancellation;
  state.core().observer().log(LogLevel::warning, line);
}

DeclaringCommand plan_queue_declaration(const NodeState& state, std::string_view name,
                                        const QueueDeclaration& declaration,
                                        const std::optional<engine::QueueConfig>& queue) {
  if (!queue) {
    engine::CreateQueue create{name, with_declared({}, declaration)};
    if (Error error = prepare_options(state.core().calendar(), name, create.options); error != errc::ok)
      return error;
    return node::make_command(std::move(create));
  }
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

void warn_of_slow_rates(NodeState& state, std::string_view name, const QueueOptions& options,
                        const QueueOptions& before) {
  constexpr std::uint64_t usual_thousandths_min = 100;
  const auto check = [&](std::string_view option, const RateLimit QueueOptions::*rate) {
    const std::uint64_t thousandths = (options.*rate).per_second_thousandths;
    if (thousandths == 0 || thousandths >= usual_thousandths_min) return;
    if (thousandths == (before.*rate).per_second_thousandths || state.rates_have_units()) return;
    const os::CancellationDisabled no_cancellation;
    state.warn_once(fmt::format(
        "queue {0}: its {1} allows one delivery every {2} s, because per_second_thousandths is {3}; if you "
        "meant {3} a second, write RateLimit::per_second({3})",
        name, option, (1'000 + thousandths / 2) / thousandths, thousandths));
  };
  check("rate", &QueueOptions::rate);
  check("group_rate", &QueueOptions::group_rate);
}

void note_rates_have_units(QueueService& service) { Access::state(service)->rates_have_units() = true; }

Result<QueueOptions> declared_options(const NodeState& state, const engine::QueueConfig& queue,
                                      const QueueDeclaration& declaration) {
  QueueOptions wanted = engine::at_home(queue.options, with_declared(queue.options, declaration));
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
      {.question = port::Question::find_queue, .name = name, .stale_ok = true, .of_topics = is_topic});
  lookup->accepts_unconfirmed = true;
  state.call(lookup, std::min(local_timeout, state.call_timeout()));
  if (lookup->error != errc::ok) return std::nullopt;
  return std::move(lookup->answer.configs.front());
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
  if (!queue) return no_quorum;
  const auto plan = [declared = queue->name, declaration](NodeState& node, const DeclaredState& found) {
    return plan_queue_declaration(node, declared, declaration, found.queue);
  };
  state.pending_declarations().add(state.acting_user(),
                                   {.queue = queue->name, .id = queue->id, .plan = plan});
  return std::move(*queue);
}

}  // namespace peerq::detail
