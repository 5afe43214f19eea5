// ConsumerPipeline: stopping, interrupting the handlers, and waiting for the work in progress.

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "consumer/pipeline.hpp"

namespace peerq::detail {

namespace {

/// How long handlers may run after their tokens were stopped, before a warning.
constexpr auto interrupt_patience = std::chrono::seconds(1);

}  // namespace

void ConsumerPipeline::stop(const Error& cause) {
  contain([&] {
    Lock lock(mutex());
    const bool was_running = !progress().is_stopping;
    begin_stop(cause);
    lock.unlock();
    if (was_running && cause.code != errc::ok) with_.errors->note_end(cause);
    // This ends the waits of its deliveries' transactions (S112).
    std::stop_source(Access::handle(queue())->consumer_stop).request_stop();
    lock_and_advance();
  });
}

bool ConsumerPipeline::is_stopping() const {
  const std::lock_guard lock(mutex());
  return progress().is_stopping;
}

/// Under the lock.
ConsumerActivity ConsumerPipeline::activity() const noexcept {
  return {.handlers = progress().running,
          .futures = futures_,
          .executor_calls = executor_calls_,
          .is_settled = progress().requests == 0 || progress().has_given_up,
          .is_overdue = is_overdue_};
}

/// What `advance` does after `stop`. Unlocks.
void ConsumerPipeline::advance_stop(Lock& lock) {
  const bool has_handlers = progress().running > 0;
  const bool awaits_requests = activity().awaits_requests();
  const bool sets_timer = !has_handlers && awaits_requests && !std::exchange(has_request_timer_, true);
  std::vector<Task> tasks;
  if (!has_handlers && executor_calls_ == 0 && !awaits_requests) tasks.swap(when_idle_);
  std::optional<Requests> requests = plan();
  lock.unlock();
  with_.threads->stop();
  if (requests) submit(std::move(*requests));
  if (!has_handlers && with_.host != nullptr) with_.host->stop();
  ++changes_;
  changed_.notify_all();
  for (auto& task : tasks) run_on_callback_lane(node(), std::move(task));
  if (sets_timer) call_at(now() + limits::settlement_patience, [this] { abandon_requests(); });
}

void ConsumerPipeline::abandon_requests() {
  contain([this] {
    std::unique_lock lock(mutex());
    if (progress().running > 0 || !activity().awaits_requests()) return;
    lock.unlock();
    with_.errors->report_last({errc::timeout,
                               "the consumer has stopped without an answer to its last requests; any message "
                               "that they did not settle is delivered again when its lease ends"});
    lock.lock();
    is_overdue_ = true;
    advance_stop(lock);
  });
}

void ConsumerPipeline::stop_after_failure() {
  stop(errc::node_failed);
  if (!node().contain([this] { interrupt(running()); })) interrupt_handlers();
}

/// The messages that are being handled.
HeldList ConsumerPipeline::running() const {
  const std::lock_guard lock(mutex());
  HeldList out;
  std::ranges::copy_if(held(), std::back_inserter(out), &Held::is_running);
  return out;
}

std::string ConsumerPipeline::describe_running() const {
  const HeldList messages = running();
  if (messages.empty()) return {};
  const std::string id = to_string(messages.front()->delivery.id());
  if (takes_batches())
    return fmt::format("queue {}: the handler of a batch with message {} is still running", queue().name(),
                       id);
  return messages.size() == 1
             ? fmt::format("queue {}: the handler of message {} is still running", queue().name(), id)
             : fmt::format("queue {}: {} handlers are still running, one for message {}", queue().name(),
                           messages.size(), id);
}

void ConsumerPipeline::warn_of_running(std::string_view consequence) const {
  std::string line = describe_running();
  if (!line.empty()) node().warn(line.append(consequence));
}

void ConsumerPipeline::watch_interrupted() {
  {
    const std::lock_guard lock(mutex());
    if (progress().running == 0 || std::exchange(watching_, true)) return;
  }
  call_at(now() + interrupt_patience, [this] {
    warn_of_running("; the consumer cannot stop until its handlers obey their stop tokens or finish");
  });
}

void ConsumerPipeline::interrupt_handlers() {
  contain([this] { watch_interrupted(); });
  if (!has_tokens()) return;
  const UserCode scope(with_.key, UserCode::Kind::other);
  // Without a list of them, because a destructor calls this.
  const auto next = [this] {
    const std::lock_guard lock(mutex());
    const auto found = std::ranges::find_if(
        held(), [](const HeldPtr& job) { return job->is_running() && !job->stop.stop_requested(); });
    return found != held().end() ? *found : nullptr;
  };
  while (const HeldPtr held = next()) held->stop.request_stop();
}

void ConsumerPipeline::interrupt(const HeldList& jobs) {
  if (!has_tokens()) return;
  for (const auto& held : jobs) {
    request_stop_in_background(node(), with_.key, held->stop, creator_mask_, !with_.options.executor);
  }
}

void ConsumerPipeline::interrupt_handlers_at(SteadyTime at) {
  if (at == SteadyTime::never() || running().empty()) return;
  call_at(at, [this] {
    watch_interrupted();
    interrupt(running());
  });
}

void ConsumerPipeline::abandon_handlers() {
  update([this] { release(held() | std::views::filter(&Held::is_running) | std::ranges::to<HeldList>()); });
}

bool ConsumerPipeline::wait(SteadyTime until, const std::function<bool(const ConsumerActivity&)>& reached) {
  std::unique_lock lock(mutex());
  const auto is_reached = [&] { return reached(activity()); };
  while (node().is_simulated() && !is_reached()) {
    const std::uint32_t seen = changes_;
    lock.unlock();
    node().core().executor().wait(changes_, seen, until);
    lock.lock();
    if (changes_ == seen) return is_reached();
  }
  if (until == SteadyTime::never()) {
    changed_.wait(lock, is_reached);
    return true;
  }
  const auto left = std::max(until - now(), std::chrono::nanoseconds(0));
  return changed_.wait_for(lock, left, is_reached);
}

void ConsumerPipeline::when_idle(Task task) {
  Lock lock(mutex());
  when_idle_.push_back(std::move(task));
  advance(lock);
}

void ConsumerPipeline::drop_handler() {
  std::shared_ptr<HandlerRunner> runner;  // destroyed after the lock is released
  const std::lock_guard lock(mutex());
  runner.swap(runner_);
}

}  // namespace peerq::detail
