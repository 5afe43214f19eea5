#include "bindings/c/worker_window.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/consumer/settlement.hpp"
#include "api/queue/settle.hpp"
#include "node/call/batches.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/batch.hpp"
#include "peerq/detail/tool_support.hpp"

namespace peerq::c {

WorkerWindow::WorkerWindow(Queue queue, WindowOptions options, std::shared_ptr<detail::LeaseKeeper> keeper)
    : queue_(std::move(queue)),
      options_(options),
      keeper_(options.prefetch ? std::move(keeper) : nullptr),
      window_(queue_, options.prefetch) {}

void WorkerWindow::join() {
  const std::lock_guard lock(mutex_);
  ++loops_;
}

void WorkerWindow::leave() {
  {
    const std::lock_guard lock(mutex_);
    PEERQ_ASSERT(loops_ > 0);
    --loops_;
  }
  flush();
}

/// Under the lock. A node that has failed may never answer.
bool WorkerWindow::is_busy() const noexcept {
  const std::size_t unsettled = unwanted_.size() + unsent_deletes_.size() + deleting_ + releasing_;
  return (is_receiving_ || unsettled > 0) && !node().has_failed();
}

/// Under the lock.
bool WorkerWindow::may_start(const Waiting& waiting, SteadyTime time) const {
  const Delivery& job = waiting.lease.delivery();
  if (window_.adapts()) return window_.may_start(job, waiting.terms, time);
  return !detail::has_outrun_lease(*detail::Access::state(job)) && !detail::was_cancelled(job);
}

void WorkerWindow::take(TurnAnswer answer) {
  const SteadyTime time = now();
  Lock lock(mutex_);
  if (!waiting_.empty() && !may_start(waiting_.front(), time)) return_waiting();
  std::optional<Turn> turn;
  if (!waiting_.empty() && (unsent_deletes_.size() + deleting_ <= window_.undeleted_max() || !is_busy())) {
    turn.emplace(Turn{waiting_.front().lease.delivery(), window_.begin_turn(waiting_.front().arrived_at)});
    waiting_.pop_front();
  } else if (is_busy()) {
    deferred_.emplace_back([this, later = std::move(answer)]() mutable { take(std::move(later)); });
    return advance(std::move(lock), time);
  } else {
    lock.unlock();
    return answer(std::nullopt);
  }
  advance(std::move(lock), time);
  answer(std::move(turn));
}

SteadyTime WorkerWindow::note_own_receive(const Delivery& job) {
  const SteadyTime time = now();
  Lock lock(mutex_);
  note_receive(1, {&job, 1});
  if (window_.is_at_risk(job)) job_at_risk_ = detail::Access::state(job);
  advance(std::move(lock), time);
  return time;
}

/// Under the lock.
void WorkerWindow::note_receive(std::size_t asked, std::span<const Delivery> arrived) {
  const auto job = job_at_risk_.lock();
  const bool holds_risk = job != nullptr && !detail::may_be_settled(detail::Access::delivery(job)) &&
                          window_.is_at_risk(detail::Access::delivery(job));
  window_.note_receive(asked, arrived, holds_risk);
  if (window_.is_suspended() && !waiting_.empty()) return_waiting();
}

/// Under the lock.
void WorkerWindow::return_waiting() {
  window_.close();
  for (const Waiting& waiting : waiting_) unwanted_.push_back(waiting.lease.delivery());
  waiting_.clear();
}

void WorkerWindow::end_turn(SteadyTime began) {
  const SteadyTime time = now();
  const std::lock_guard lock(mutex_);
  window_.end_turn(began, time);
}

bool WorkerWindow::delete_later(const Delivery& job) {
  const SteadyTime time = now();
  Lock lock(mutex_);
  const bool has_company = !waiting_.empty() || is_receiving_;
  if (!has_company || is_flushing_ || !window_.may_delay_delete(job) || node().has_failed()) return false;
  unsent_deletes_.push_back(job);
  detail::Access::state(job)->note(detail::OwnSettlement::erase);
  advance(std::move(lock), time);
  return true;
}

void WorkerWindow::note_delete(std::chrono::nanoseconds took) {
  const std::lock_guard lock(mutex_);
  window_.note_delete(took);
}

bool WorkerWindow::has_messages() {
  const std::lock_guard lock(mutex_);
  return !waiting_.empty() || is_receiving_ || releasing_ > 0;
}

/// Called after every change of state: starts whatever has become possible.
void WorkerWindow::advance(Lock lock, SteadyTime time) {
  Requests requests;
  requests.releases.swap(unwanted_);
  releasing_ += requests.releases.size();
  const std::size_t room = window_.size() - std::min(window_.size(), waiting_.size());
  if (loops_ > 0 && !is_flushing_ && !is_receiving_ && releasing_ == 0 && window_.wants_refill(room)) {
    is_receiving_ = true;
    requests.receive_count = room;
    requests.mark = window_.begin_receive();
  }
  if (requests.receive_count > 0 || window_.are_deletes_due(unsent_deletes_.size(), waiting_.size()))
    requests.deletes.swap(unsent_deletes_);
  deleting_ += requests.deletes.size();
  requests.reads_options = window_.needs_options() && window_.begin_read(time);
  const bool holds_briefly = window_.adapts() && !waiting_.empty();
  if ((holds_briefly || !unsent_deletes_.empty()) && !std::exchange(has_timer_, true))
    requests.timer_at = holds_briefly ? waiting_.front().terms.until : time + detail::ReceiveWindow::hold_max;
  lock.unlock();
  node().contain([&] { start(requests); });
}

/// If a release fails, its messages return when their leases end.
void WorkerWindow::start(const Requests& requests) {
  node::SubmitBatch batch;
  if (!requests.deletes.empty()) {
    auto answer = [self = shared_from_this(), count = requests.deletes.size(),
                   sent_at = now()](const auto& results) { self->deleted(results, count, sent_at); };
    queue_.erase_async(requests.deletes, std::move(answer), RunOn::any_thread);
  }
  if (!requests.releases.empty()) {
    auto answer = [self = shared_from_this(), count = requests.releases.size()](const auto&) {
      Lock lock(self->mutex_);
      self->releasing_ -= count;
      self->resume(std::move(lock));
    };
    detail::release_unseen(queue_, requests.releases, std::move(answer));
  }
  if (requests.receive_count > 0) {
    auto answer = [self = shared_from_this(), asked = requests.receive_count,
                   mark = requests.mark](Result<std::vector<Delivery>> received) {
      self->arrived(std::move(received), asked, mark);
    };
    queue_.receive_async({.max_messages = static_cast<std::uint32_t>(requests.receive_count),
                          .visibility_timeout = options_.visibility_timeout},
                         std::move(answer), RunOn::any_thread);
  }
  batch.end();
  if (requests.reads_options) {
    detail::read_queue_options(queue_, [self = shared_from_this()](const Result<QueueOptions>& options) {
      Lock lock(self->mutex_);
      if (options) self->window_.set_options(*options);
      self->resume(std::move(lock));
    });
  }
  if (requests.timer_at == SteadyTime::never()) return;
  node().call_at(requests.timer_at, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->check_hold();
  });
}

/// After a request has ended.
void WorkerWindow::resume(Lock lock) {
  std::vector<Task> tasks = std::exchange(deferred_, {});
  if (is_flushing_ && !is_busy()) {
    // No receive begins yet, because the caller of `flush` is about to look at the queue.
    is_flushing_ = false;
    flushed_.notify_all();
    lock.unlock();
  } else {
    advance(std::move(lock), now());
  }
  for (Task& task : tasks) task();
}

/// An error is dropped. If it lasts, a loop's own receive reports it.
void WorkerWindow::arrived(Result<std::vector<Delivery>> received, std::size_t asked,
                           detail::Overtakes::Mark mark) {
  const std::vector<Delivery> jobs = received ? std::move(*received) : std::vector<Delivery>();
  std::vector<Lease> leases;
  leases.reserve(jobs.size());
  for (const Delivery& job : jobs) leases.emplace_back(job, keeper_);
  const SteadyTime time = now();
  const detail::AheadTerms terms{.mark = mark, .until = time + detail::ReceiveWindow::hold_max};
  Lock lock(mutex_);
  is_receiving_ = false;
  for (Lease& lease : leases) waiting_.push_back({std::move(lease), terms, time});
  note_receive(asked, jobs);
  if (!waiting_.empty() && (is_flushing_ || !may_start(waiting_.back(), time))) return_waiting();
  resume(std::move(lock));
}

void WorkerWindow::deleted(const Result<std::vector<Result<Deleted>>>& results, std::size_t count,
                           SteadyTime sent_at) {
  if (const auto all = all_succeeded(results); !all) {
    node().warn(fmt::format("queue {}: a finished job was not deleted, and may run again: {}", queue_.name(),
                            all.error().text()));
  }
  const SteadyTime time = now();
  Lock lock(mutex_);
  window_.note_delete(time - sent_at);
  if (!deferred_.empty()) window_.note_stall(time);
  deleting_ -= count;
  resume(std::move(lock));
}

/// Sends the deletes that wait, and returns the messages that a slow job holds up.
void WorkerWindow::check_hold() {
  const SteadyTime time = now();
  Lock lock(mutex_);
  has_timer_ = false;
  Requests requests;
  requests.deletes.swap(unsent_deletes_);
  deleting_ += requests.deletes.size();
  if (!waiting_.empty() && !may_start(waiting_.front(), time)) return_waiting();
  advance(std::move(lock), time);
  node().contain([&] { start(requests); });
}

bool WorkerWindow::flush() {
  const SteadyTime time = now();
  Lock lock(mutex_);
  if (!waiting_.empty() || is_receiving_) return_waiting();
  if (!is_busy()) return false;
  is_flushing_ = true;
  advance(std::move(lock), time);
  return true;
}

void WorkerWindow::after_flush(Task task) {
  Lock lock(mutex_);
  if (is_flushing_ && is_busy()) {
    deferred_.emplace_back([this, later = std::move(task)]() mutable { after_flush(std::move(later)); });
    return;
  }
  lock.unlock();
  task();
}

void WorkerWindow::await_flush(std::chrono::steady_clock::time_point deadline) {
  Lock lock(mutex_);
  const auto until = std::min(deadline, std::chrono::steady_clock::now() + detail::settlement_patience);
  flushed_.wait_until(lock, until, [this] { return !is_flushing_; });
}

}  // namespace peerq::c
