#include "api/admin/when_ready.hpp"

#include <algorithm>
#include <atomic>
#include <utility>

#include "api/admin/declarations.hpp"
#include "api/deadline.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/waiting.hpp"
#include "call/retries.hpp"
#include "call/stoppable_wait.hpp"
#include "os/cancellation.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq::detail {
namespace {

/// It is short, so that the log soon says why the call waits. It doubles with each attempt, for slow links.
constexpr Milliseconds first_declaration_timeout{2'000};

bool is_cured_by_waiting(const NodeState& state, const Error& error) {
  // A server can outlive its node while it restarts.
  if (error == errc::closed) return state.identity() == nullptr && !state.ended();
  return node::is_outage(error);
}

/// A single node waits for nobody. Its blocking calls also work before a `HostExecutor` has begun to run
/// tasks, unlike stoppable ones.
bool may_wait_for_others(const NodeState& state) {
  if (state.is_stranded() || state.ended()) return false;
  return state.monitor() == nullptr || state.monitor()->local_node().is_clustered();
}

void pause_before_declaring(const NodeState& state, Milliseconds pause, const std::stop_token& stop) {
  if (state.ended()) return;
  std::atomic<std::uint32_t> is_stopped{0};
  port::Executor& executor = state.core().executor();
  const std::stop_callback on_stop(stop, [&] { node::raise_flag(executor, is_stopped); });
  executor.wait(is_stopped, 0, state.core().clock().steady() + pause);
}

}  // namespace

Error check_declared_values(const QueueDeclaration& declaration) {
  const QueueOptions options = with_declared({}, declaration);
  Error error = engine::validate(options);
  const QueueOption* const option = first_invalid_option(options);
  if (option == nullptr) return error;
  const bool depends_on_others =
      !option->at_least.empty() || (option->condition != nullptr && !option->condition(options));
  if (depends_on_others) return {};
  return error;
}

Result<Queue> declare_when_ready(NodeState& state, std::string goal, const std::stop_token& stop,
                                 const std::function<Result<Queue>(const DeclarationWait&)>& declare) {
  const os::CancellationDisabled no_cancellation;
  const port::Clock& clock = state.core().clock();
  WaitingCall waiting(std::move(goal), clock, &state.core().observer());
  DeclarationWait wait{.timeout = std::min(state.call_timeout(), first_declaration_timeout),
                       .needs_leader = true};
  if (may_wait_for_others(state)) wait.stop = stop;
  const Milliseconds timeout_max =
      std::clamp<Milliseconds>(state.call_timeout(), limits::timeout_default, std::chrono::hours(1));
  bool may_have_happened = false;
  while (!stop.stop_requested()) {
    auto declared = declare(wait);
    if (declared) {
      waiting.note_success();
      return declared;
    }
    const Error& error = declared.error();
    if (error == errc::outcome_unknown) may_have_happened = true;
    if (stop.stop_requested()) break;
    if (!is_cured_by_waiting(state, error)) return declared;
    pause_before_declaring(state, waiting.note_failure(error), stop);
    wait.timeout = std::min(2 * wait.timeout, timeout_max);
  }
  Error stopped = waiting.stopped();
  if (may_have_happened) stopped.code = errc::outcome_unknown;
  return stopped;
}

Result<Queue> repeat_on_conflict(const std::shared_ptr<NodeState>& state, std::string_view subject,
                                 Milliseconds timeout, std::initializer_list<errc> conflicts,
                                 const std::function<Result<engine::QueueConfig>()>& attempt) {
  const port::Clock& clock = state->core().clock();
  const SteadyTime deadline = deadline_after(clock.steady(), timeout);
  do {
    auto config = attempt();
    if (config) return handle_of(state, *config);
    if (!std::ranges::contains(conflicts, config.error().code)) return std::move(config).error();
  } while (clock.steady() < deadline);
  return Error(errc::timeout, "other callers kept changing " + std::string(subject));
}

}  // namespace peerq::detail
