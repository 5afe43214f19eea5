#include "bindings/c/receive_ahead.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/queue/known_options.hpp"
#include "api/queue/settle.hpp"
#include "call/batches.hpp"
#include "consumer/settlement.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/batch.hpp"

namespace peerq::c {

namespace {

/// How long a message that came with a delete waits for its loop.
constexpr Milliseconds single_hold_max{50};

static_assert(limits::batch_max <= limits::receive_messages_max, "one receive can fill any window");

}  // namespace

ReceiveAhead::ReceiveAhead(Queue queue, WindowOptions options, std::shared_ptr<detail::LeaseKeeper> keeper)
    : queue_(std::move(queue)),
      options_(options),
      keeper_(options.prefetch.value_or(0) > 0 ? std::move(keeper) : nullptr),
      window_(queue_, options.prefetch) {}

/// Under the lock.
bool ReceiveAhead::is_settling() const noexcept {
  return unwanted_.size() + hold_.unsent() + deleting_ + releasing_ > 0;
}

/// Under the lock. A node that has failed may never answer.
bool ReceiveAhead::is_busy() const noexcept {
  return (receiving_ > 0 || is_settling()) && !node().has_failed();
}

/// Under the lock. It checks the time too, because the timer may be late.
bool ReceiveAhead::may_start(const Waiting& waiting, SteadyTime time) const {
  const Delivery& job = waiting.lease.delivery();
  if (node().has_failed()) return false;
  if (!has_window()) return time < waiting.terms.until && !window_.is_overtaken(job, waiting.terms.mark);
  if (window_.adapts()) return window_.may_start(job, waiting.terms, time);
  return time < detail::Access::state(job)->loss_time() && !detail::was_cancelled(job);
}

SteadyTime ReceiveAhead::hold_end(SteadyTime arrived_at) const noexcept {
  if (!has_window()) return arrived_at + single_hold_max;
  return window_.adapts() ? arrived_at + detail::ReceiveWindow::hold_max : SteadyTime::never();
}

void ReceiveAhead::take(const std::stop_token& stop, TurnAnswer answer) {
  const SteadyTime time = now();
  Lock lock(mutex_);
  const auto leave_to_loop = [&] {
    if (has_window()) ++own_receives_;
    lock.unlock();
    answer(std::nullopt);
  };
  if (stop.stop_requested()) return leave_to_loop();  // Its receive reports that.
  is_prompt_ = erased_at_ && time < *erased_at_ + single_hold_max;
  erased_at_.reset();
  if (!waiting_.empty() && !may_start(waiting_.front(), time)) return_waiting();
  if (!waiting_.empty() && hold_.unsent() + deleting_ <= window_.undeleted_max()) {
    Turn turn{waiting_.front().lease.delivery(), window_.begin_turn(waiting_.front().arrived_at)};
    waiting_.pop_front();
    advance(std::move(lock), time);
    return answer(std::move(turn));
  }
  if (!is_busy()) return leave_to_loop();
  deferred_.emplace_back([this, stop, later = std::move(answer)]() mutable {
    {
      const std::lock_guard again(mutex_);
      --free_loops_;
    }
    take(stop, std::move(later));
  });
  ++free_loops_;
  advance(std::move(lock), time);
}

void ReceiveAhead::erase(const Delivery& job, bool may_receive, DeleteAnswer answer) {
  PEERQ_ASSERT(!has_window());
  const SteadyTime time = now();
  Lock lock(mutex_);
  if (is_prompt_ && window_.begin_read(time)) {
    window_.forget_options();  // After a long job, the old ones would be as old as that job.
    lock.unlock();
    read_options();
    lock.lock();
  }
  const bool is_idle = waiting_.empty() && receiving_ == 0 && !is_settling();
  const bool receives =
      may_receive && is_idle && is_prompt_ && !is_stopped_ && window_.may_receive_with_delete(job);
  const detail::Overtakes::Mark mark = receives ? window_.begin_receive() : 0;
  if (receives) receiving_ = 1;
  lock.unlock();

  auto on_erased = [self = shared_from_this(), answer = std::move(answer)](Result<Deleted> result) mutable {
    self->erased(std::move(result), std::move(answer));
  };
  if (!receives) return queue_.erase_async(job, std::move(on_erased), RunOn::any_thread);
  const bool is_submitted = contain([&] {
    node::SubmitBatch batch;
    queue_.erase_async(job, std::move(on_erased), RunOn::any_thread);
    start_receive(1, mark);
    batch.end();
  });
  if (!is_submitted) throw BadResult(detail::out_of_memory());
}

void ReceiveAhead::erased(Result<Deleted> result, DeleteAnswer answer) {
  Lock lock(mutex_);
  if (is_busy()) {
    deferred_.emplace_back([this, result = std::move(result), answer = std::move(answer)]() mutable {
      erased(std::move(result), std::move(answer));
    });
    return;
  }
  erased_at_ = now();
  lock.unlock();
  answer(std::move(result));
}

void ReceiveAhead::note_erased() {
  const std::lock_guard lock(mutex_);
  erased_at_ = now();
}

void ReceiveAhead::end_own_receive() {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(own_receives_ > 0);
  --own_receives_;
}

SteadyTime ReceiveAhead::note_own_receive(const Delivery& job) {
  const SteadyTime time = now();
  Lock lock(mutex_);
  is_wanted_ = !is_stopped_;
  window_.close_if_idle(time);
  note_receive(1, {&job, 1});
  if (window_.is_at_risk(job)) job_at_risk_ = detail::Access::state(job);
  advance(std::move(lock), time);
  return time;
}

/// Under the lock.
void ReceiveAhead::note_receive(std::size_t asked, std::span<const Delivery> arrived) {
  const auto job = job_at_risk_.lock();
  const bool holds_risk = job != nullptr && !detail::may_be_settled(detail::Access::delivery(job)) &&
                          window_.is_at_risk(detail::Access::delivery(job));
  window_.note_receive(asked, arrived, holds_risk);
  if (window_.is_suspended() && !waiting_.empty()) return_waiting();
}

/// Under the lock.
void ReceiveAhead::return_waiting() {
  unwanted_.reserve(unwanted_.size() + waiting_.size());
  window_.close();
  for (const Waiting& waiting : waiting_) unwanted_.push_back(waiting.lease.delivery());
  waiting_.clear();
}

void ReceiveAhead::end_turn(SteadyTime began) {
  const SteadyTime time = now();
  const std::lock_guard lock(mutex_);
  window_.end_turn(began, time);
}

/// It sends nothing, so that the delete can share a commit with the refill of the loop's next `take`.
bool ReceiveAhead::erase_later(const Delivery& job) {
  const SteadyTime time = now();
  Lock lock(mutex_);
  const bool has_company = !waiting_.empty() || receiving_ > 0;
  if (!has_company || flush_deadline_ || !window_.may_delay_delete(job) || node().has_failed()) return false;
  if (hold_.unsent() == limits::batch_max) return false;
  hold_.delay_delete(job);
  detail::Access::state(job)->note(detail::OwnSettlement::erase);
  const SteadyTime timer_at = claim_timer(time);
  lock.unlock();
  contain([&] { arm_timer(timer_at); });
  return true;
}

void ReceiveAhead::note_delete(std::chrono::nanoseconds took) {
  const std::lock_guard lock(mutex_);
  window_.note_delete(took);
}

bool ReceiveAhead::has_messages() {
  const std::lock_guard lock(mutex_);
  return !waiting_.empty() || receiving_ + releasing_ + unwanted_.size() > 0;
}

/// Under the lock. A refill also serves the loops that wait for it, or the window would limit their number.
std::size_t ReceiveAhead::refill_count() const noexcept {
  if (!is_wanted_ || flush_deadline_ || receiving_ + releasing_ > 0 || window_.size() == 0) return 0;
  // It could overtake that receive, whose loop would then idle while the messages wait here.
  if (own_receives_ > 0) return 0;
  // One request must be able to return them all.
  const std::size_t wanted = std::min(window_.size() + free_loops_, limits::batch_max);
  const std::size_t room = wanted - std::min(wanted, waiting_.size());
  return window_.wants_refill(room) ? room : 0;
}

/// Under the lock. Returns what to pass to `arm_timer`, which is never if no further timer is needed.
SteadyTime ReceiveAhead::claim_timer(SteadyTime time) noexcept {
  SteadyTime at = waiting_.empty() ? SteadyTime::never() : waiting_.front().terms.until;
  if (hold_.unsent() > 0) at = std::min(at, time + detail::ReceiveWindow::hold_max);
  return hold_.claim_timer(at);
}

/// Called after a change of state: starts whatever has become possible.
void ReceiveAhead::advance(Lock lock, SteadyTime time, bool are_deletes_due) {
  if (node().has_failed()) return;
  Requests requests;
  requests.releases.swap(unwanted_);
  releasing_ += requests.releases.size();
  requests.receive_count = refill_count();
  if (requests.receive_count > 0) {
    receiving_ = requests.receive_count;
    requests.mark = window_.begin_receive();
  }
  // Deletes that were sent behind a refill would take a commit of their own, and delay the next refill.
  if (are_deletes_due || requests.receive_count > 0 ||
      window_.are_deletes_due(hold_.unsent(), waiting_.size() + receiving_))
    requests.deletes = hold_.take_deletes();
  deleting_ += requests.deletes.size();
  requests.reads_options = is_wanted_ && window_.needs_options() && window_.begin_read(time);
  requests.timer_at = claim_timer(time);
  lock.unlock();
  contain([&] { start(requests); });
}

/// If a release fails, its messages return when their leases end.
void ReceiveAhead::start(const Requests& requests) {
  node::SubmitBatch batch;
  if (!requests.deletes.empty()) {
    auto answer = [self = shared_from_this(), count = requests.deletes.size(),
                   sent_at = now()](const auto& results) {
      self->contain([&] { self->deleted(results, count, sent_at); });
    };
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
  if (requests.receive_count > 0) start_receive(requests.receive_count, requests.mark);
  batch.end();
  if (requests.reads_options) read_options();
  arm_timer(requests.timer_at);
}

void ReceiveAhead::start_receive(std::size_t count, detail::Overtakes::Mark mark) {
  auto answer = [self = shared_from_this(), mark](Result<std::vector<Delivery>> received) {
    self->contain([&] { self->arrived(std::move(received), mark); });
  };
  queue_.receive_async(
      {.max_messages = static_cast<std::uint32_t>(count), .visibility_timeout = options_.visibility_timeout},
      std::move(answer), RunOn::any_thread);
}

void ReceiveAhead::read_options() {
  detail::read_queue_options(queue_, [self = shared_from_this()](const Result<QueueOptions>& options) {
    if (!options) return;
    Lock lock(self->mutex_);
    self->window_.set_options(*options);
    self->advance(std::move(lock), self->now());
  });
}

/// After a request has ended. The loops come first, so that the deletes can go with their refill.
void ReceiveAhead::resume(Lock lock) {
  std::vector<Task> tasks = std::exchange(deferred_, {});
  if (flush_deadline_ && !is_busy()) {
    flush_deadline_.reset();
    flushed_.notify_all();
  }
  lock.unlock();
  for (Task& task : tasks) task();
  lock.lock();
  advance(std::move(lock), now());
}

/// An error is dropped. If it lasts, a loop's own receive reports it.
void ReceiveAhead::arrived(Result<std::vector<Delivery>> received, detail::Overtakes::Mark mark) {
  const std::vector<Delivery> jobs = received ? std::move(*received) : std::vector<Delivery>();
  std::vector<Lease> leases;
  leases.reserve(jobs.size());
  for (const Delivery& job : jobs) leases.emplace_back(job, keeper_);
  const SteadyTime time = now();
  Lock lock(mutex_);
  const detail::AheadTerms terms{.mark = mark, .until = hold_end(time)};
  for (Lease& lease : leases) waiting_.push_back({std::move(lease), terms, time});
  const std::size_t asked = std::exchange(receiving_, 0);
  if (has_window()) note_receive(asked, jobs);
  if (!waiting_.empty() && (is_stopped_ || flush_deadline_ || !may_start(waiting_.back(), time)))
    return_waiting();
  if (is_stopped_) begin_flush();
  resume(std::move(lock));
}

void ReceiveAhead::deleted(const Result<std::vector<Result<Deleted>>>& results, std::size_t count,
                           SteadyTime sent_at) {
  if (const auto all = all_succeeded(results); !all) {
    node().warn(fmt::format("queue {}: a finished job was not deleted, and may run again: {}", queue_.name(),
                            all.error().text()));
  }
  const SteadyTime time = now();
  Lock lock(mutex_);
  window_.note_delete(time - sent_at);
  if (free_loops_ > 0) window_.note_stall(time);
  deleting_ -= count;
  resume(std::move(lock));
}

/// Sends the deletes that wait, and returns the messages that a slow job holds up.
void ReceiveAhead::check_hold() {
  const SteadyTime time = now();
  Lock lock(mutex_);
  hold_.note_timer_ended();
  if (!waiting_.empty() && !may_start(waiting_.front(), time)) return_waiting();
  advance(std::move(lock), time, /*are_deletes_due=*/true);
}

/// Under the lock.
void ReceiveAhead::begin_flush() {
  if (!flush_deadline_) flush_deadline_ = std::chrono::steady_clock::now() + limits::settlement_patience;
}

/// A receive that goes with a delete is left alone, because its loop is still waiting for it.
bool ReceiveAhead::flush() {
  const SteadyTime time = now();
  Lock lock(mutex_);
  erased_at_.reset();
  is_wanted_ = false;
  const bool is_refilling = has_window() && receiving_ > 0;
  if (!waiting_.empty() || is_refilling) return_waiting();
  if (!(is_refilling || is_settling()) || node().has_failed()) return false;
  begin_flush();
  advance(std::move(lock), time, /*are_deletes_due=*/true);
  return true;
}

void ReceiveAhead::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
  }
  flush();
}

bool ReceiveAhead::is_stopped() {
  const std::lock_guard lock(mutex_);
  return is_stopped_;
}

void ReceiveAhead::after_flush(Task task) {
  Lock lock(mutex_);
  if (flush_deadline_ && is_busy()) {
    deferred_.emplace_back([this, later = std::move(task)]() mutable { after_flush(std::move(later)); });
    return;
  }
  lock.unlock();
  task();
}

void ReceiveAhead::await_flush(std::chrono::steady_clock::time_point deadline) {
  Lock lock(mutex_);
  if (!flush_deadline_) return;
  flushed_.wait_until(lock, std::min(deadline, *flush_deadline_), [this] { return !flush_deadline_; });
}

}  // namespace peerq::c
