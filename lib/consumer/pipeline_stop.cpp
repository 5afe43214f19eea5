// ConsumerPipeline: stopping, interrupting the handlers, and waiting for the work in progress.

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "consumer/pipeline.hpp"

namespace peerq::detail {

namespace {

/// How long handlers may run after their tokens were stopped, before a warning.
constexpr auto interrupt_patience = std::chrono::seconds(1);

}  // namespace

void ConsumerPipeline::stop(const Error& cause) {
  contain([&] {
    HeldList unwanted;
    std::stop_source cancellation(std::nostopstate);
    bool was_running = false;
    {
      const std::lock_guard lock(mutex_);
      was_running = !std::exchange(stopping_, true);
      if (status_.code == errc::ok) status_ = cause;
      unwanted = begin_release(order_.drop_waiting(0));
      cancellation = intake_.take_cancellation();
    }
    if (was_running && cause.code != errc::ok) with_.errors->note_end(cause);
    with_.threads->stop();
    cancellation.request_stop();
    announce_stop(with_.queue);
    release_all(unwanted);
    advance();
  });
}

bool ConsumerPipeline::is_stopping() const {
  const std::lock_guard lock(mutex_);
  return stopping_;
}

/// What `advance` does after `stop`. Unlocks.
void ConsumerPipeline::advance_stop(std::unique_lock<std::mutex>& lock) {
  const bool has_handlers = activity_.handlers > 0;
  const bool awaits_requests = activity_.awaits_requests();
  const bool sets_timer = !has_handlers && awaits_requests && !std::exchange(has_request_timer_, true);
  std::vector<Task> tasks;
  if (!has_handlers && activity_.executor_calls == 0 && !awaits_requests) tasks.swap(when_idle_);
  HeldList deletes = hold_.take_deletes();
  lock.unlock();
  if (!deletes.empty()) contain([&] { send_deletes(std::move(deletes)); });
  if (!has_handlers && with_.host != nullptr) with_.host->stop();
  ++changes_;
  changed_.notify_all();
  for (auto& task : tasks) run_on_callback_lane(node(), std::move(task));
  if (!sets_timer) return;
  node().call_at(node().core().clock().steady() + limits::settlement_patience, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->abandon_requests();
  });
}

void ConsumerPipeline::abandon_requests() {
  contain([this] {
    std::unique_lock lock(mutex_);
    if (activity_.handlers > 0 || !activity_.awaits_requests()) return;
    lock.unlock();
    with_.errors->report_last({errc::timeout,
                               "the consumer has stopped without an answer to its last requests; any message "
                               "that they did not settle is delivered again when its lease ends"});
    lock.lock();
    activity_.is_overdue = true;
    advance_stop(lock);
  });
}

void ConsumerPipeline::stop_after_failure() {
  stop(errc::node_failed);
  if (!node().contain([this] { interrupt_in_background(running()); })) interrupt_handlers();
}

/// The messages that are being handled.
ConsumerPipeline::HeldList ConsumerPipeline::running() const {
  const std::lock_guard lock(mutex_);
  HeldList out;
  std::copy_if(held_.begin(), held_.end(), std::back_inserter(out),
               [](const HeldPtr& held) { return held->begun && !held->settled; });
  return out;
}

std::string ConsumerPipeline::describe_running() const {
  const HeldList messages = running();
  if (messages.empty()) return {};
  const std::string id = to_string(messages.front()->delivery.id());
  return messages.size() == 1
             ? fmt::format("queue {}: the handler of message {} is still running", with_.queue.name(), id)
             : fmt::format("queue {}: {} handlers are still running, one for message {}", with_.queue.name(),
                           messages.size(), id);
}

void ConsumerPipeline::warn_of_running(std::string_view consequence) const {
  std::string line = describe_running();
  if (!line.empty()) node().core().observer().log(LogLevel::warning, line.append(consequence));
}

void ConsumerPipeline::watch_interrupted() {
  {
    const std::lock_guard lock(mutex_);
    if (activity_.handlers == 0 || std::exchange(watching_, true)) return;
  }
  const auto check = [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->warn_of_running("; the consumer cannot stop until its handlers obey their stop tokens or finish");
  };
  node().call_at(node().core().clock().steady() + interrupt_patience, check);
}

void ConsumerPipeline::interrupt_handlers() {
  contain([this] { watch_interrupted(); });
  if (!is_interruptible_) return;
  const UserCode scope(with_.key, UserCode::Kind::other);
  // Without a list of them, because a destructor calls this.
  const auto next = [this] {
    const std::lock_guard lock(mutex_);
    const auto found = std::ranges::find_if(held_, [](const HeldPtr& held) {
      return held->begun && !held->settled && !held->stop.stop_requested();
    });
    return found != held_.end() ? *found : nullptr;
  };
  while (const HeldPtr held = next()) held->stop.request_stop();
}

void ConsumerPipeline::interrupt_in_background(const HeldList& messages) {
  if (!is_interruptible_) return;
  for (const auto& held : messages) {
    request_stop_in_background(node(), with_.key, held->stop, creator_mask_, !with_.options.executor);
  }
}

void ConsumerPipeline::interrupt_handlers_at(SteadyTime at) {
  if (at == SteadyTime::never() || running().empty()) return;
  const auto interrupt = [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->watch_interrupted();
    self->interrupt_in_background(self->running());
  };
  node().call_at(at, interrupt);
}

void ConsumerPipeline::abandon_handlers() {
  contain([this] {
    HeldList messages = running();
    {
      const std::lock_guard lock(mutex_);
      std::erase_if(messages, [](const HeldPtr& held) { return held->settled; });
      messages = begin_release(messages);
    }
    release_all(messages);
  });
}

bool ConsumerPipeline::wait(SteadyTime until, const std::function<bool(const ConsumerActivity&)>& reached) {
  std::unique_lock lock(mutex_);
  const auto is_reached = [&] { return reached(activity_); };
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
  const auto left = std::max(until - node().core().clock().steady(), std::chrono::nanoseconds(0));
  return changed_.wait_for(lock, left, is_reached);
}

void ConsumerPipeline::when_idle(Task task) {
  {
    const std::lock_guard lock(mutex_);
    when_idle_.push_back(std::move(task));
  }
  advance();
}

void ConsumerPipeline::drop_handler() {
  std::shared_ptr<HandlerRunner> runner;  // destroyed after the lock is released
  const std::lock_guard lock(mutex_);
  runner.swap(runner_);
}

}  // namespace peerq::detail
