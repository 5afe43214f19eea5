#include "bindings/c/receive_ahead.hpp"

#include <algorithm>
#include <utility>

#include "api/consumer/crashing_jobs.hpp"
#include "api/consumer/failed_jobs.hpp"
#include "api/consumer/settlement.hpp"
#include "api/deadline.hpp"
#include "api/queue/receive.hpp"
#include "node/call/batches.hpp"
#include "node/call/tasks.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/detail/tool_support.hpp"

namespace peerq::c {

namespace {

constexpr Milliseconds hold_max{50};
/// How often a loop looks whether the job that runs alone has ended.
constexpr Milliseconds turn_poll{20};
/// The messages of a crash return together, so other loops are about to get those that must not share the
/// next.
constexpr Milliseconds lone_start_pause{100};

}  // namespace

ReceiveAhead::ReceiveAhead(Queue queue, ReceiveOptions options, std::shared_ptr<LoopIsolation> isolation,
                           std::shared_ptr<WorkerWindow> shared, bool may_wait_longer)
    : queue_(std::move(queue)),
      options_(std::move(options)),
      isolation_(std::move(isolation)),
      shared_(std::move(shared)),
      may_wait_longer_(may_wait_longer) {
  PEERQ_ASSERT(options_.max_messages == 1);
  if (shared_ != nullptr) shared_->join();
}

void ReceiveAhead::next(const std::stop_token& stop, UniqueFunction<void(Received)> answer) {
  end_turn();
  const SteadyTime asked_at = now();
  if (isolation_->begin_receive(*this, asked_at)) return take_next(stop, std::move(answer));
  release();
  wait_for_turn(detail::deadline_after(asked_at, options_.wait), stop, std::move(answer));
}

/// If the call has been stopped, the receive reports that.
void ReceiveAhead::wait_for_turn(SteadyTime until, const std::stop_token& stop,
                                 UniqueFunction<void(Received)> answer) {
  const SteadyTime time = now();
  if (stop.stop_requested() || isolation_->begin_receive(*this, time))
    return take_next(stop, std::move(answer));
  if (time >= until) return answer(std::vector<Delivery>());
  auto again = [self = shared_from_this(), until, stop, answer = std::move(answer)](bool is_stopped) mutable {
    if (is_stopped) return answer(Error(errc::closed));
    self->wait_for_turn(until, stop, std::move(answer));
  };
  node().call_at(std::min(until, time + turn_poll), node::CertainTask(std::move(again)));
}

void ReceiveAhead::take_next(const std::stop_token& stop, UniqueFunction<void(Received)> answer) {
  const SteadyTime asked_at = now();
  Lock lock(mutex_);
  // If the timer is late, the lease may have ended.
  if (held_ && (asked_at >= held_until_ || window_.is_overtaken(*held_, mark_))) {
    start_release(std::move(lock));
    lock = Lock(mutex_);
  }
  is_prompt_ = erased_at_ && asked_at < *erased_at_ + hold_max;
  erased_at_.reset();
  current_.reset();
  if (is_busy() && !node().has_failed()) {  // a receive would miss the message that is in transit
    deferred_.emplace_back(
        [this, stop, answer = std::move(answer)]() mutable { next(stop, std::move(answer)); });
    return;
  }
  if (held_) {
    std::vector<Delivery> taken{*held_};
    held_.reset();
    state_ = State::idle;
    lock.unlock();
    return offer_own(std::move(taken), stop, std::move(answer));
  }
  lock.unlock();
  if (shared_ == nullptr) return receive(stop, std::move(answer));
  shared_->take([self = shared_from_this(), stop,
                 answer = std::move(answer)](std::optional<WorkerWindow::Turn> turn) mutable {
    if (!turn) return self->receive(stop, std::move(answer));
    self->begin_turn(turn->began);
    self->offer({std::move(turn->job)}, stop, std::move(answer));
  });
}

void ReceiveAhead::receive(const std::stop_token& stop, UniqueFunction<void(Received)> answer) {
  ReceiveOptions options = options_;
  options.stop = stop;
  auto note = [self = shared_from_this(), stop, answer = std::move(answer)](Received received) mutable {
    if (!received || received->empty()) return answer(std::move(received));
    self->offer_own(std::move(*received), stop, std::move(answer));
  };
  if (!may_wait_longer_) return queue_.receive_async(options, std::move(note), RunOn::any_thread);
  detail::receive_for_consumer(queue_, options, [noted = std::move(note)](Received&& received, bool) mutable {
    noted(std::move(received));
  });
}

/// For a message that the loop has received by itself.
void ReceiveAhead::offer_own(std::vector<Delivery> taken, const std::stop_token& stop,
                             UniqueFunction<void(Received)> answer) {
  if (shared_ != nullptr) begin_turn(shared_->note_own_receive(taken.front()));
  offer(std::move(taken), stop, std::move(answer));
}

void ReceiveAhead::begin_turn(SteadyTime began) {
  const std::lock_guard lock(mutex_);
  turn_began_ = began;
}

void ReceiveAhead::end_turn() {
  if (shared_ == nullptr) return;
  Lock lock(mutex_);
  const std::optional<SteadyTime> began = std::exchange(turn_began_, std::nullopt);
  lock.unlock();
  if (began) shared_->end_turn(*began);
}

/// Answers with the message if its job may run now. If its release or reject fails, its lease ends.
void ReceiveAhead::offer(std::vector<Delivery> taken, const std::stop_token& stop,
                         UniqueFunction<void(Received)> answer) {
  const Delivery& job = taken.front();
  const LoopIsolation::Admission admission = isolation_->admit(*this, job, now());
  if (admission == LoopIsolation::Admission::run) {
    Lock lock(mutex_);
    current_ = job.id();
    lock.unlock();
    if (!detail::is_crash_suspect(job)) return answer(std::move(taken));
    const SteadyTime latest = now() + job.lease_left() / 4;  // Nothing extends the lease yet.
    return start_alone(std::move(taken), latest, stop, std::move(answer));
  }
  auto go_on = [self = shared_from_this(), stop, answer = std::move(answer)](const auto&) mutable {
    self->next(stop, std::move(answer));
  };
  if (admission == LoopIsolation::Admission::release)
    return detail::release_unseen(queue_, taken, std::move(go_on));
  queue_.reject_async(job, detail::crash_reason(job), std::move(go_on), RunOn::any_thread);
}

/// Answers after a pause, once the other loops have released their messages.
void ReceiveAhead::start_alone(std::vector<Delivery> taken, SteadyTime latest, const std::stop_token& stop,
                               UniqueFunction<void(Received)> answer) {
  auto after_pause = [self = shared_from_this(), taken = std::move(taken), latest, stop,
                      answer = std::move(answer)](bool is_stopped) mutable {
    if (is_stopped) return answer(Error(errc::closed));
    if (stop.stop_requested()) {  // The job will not start, so the log must not say that it does.
      auto released = [answer = std::move(answer)](const auto&) mutable { answer(Error(errc::cancelled)); };
      return detail::release_unseen(self->queue_, taken, std::move(released));
    }
    if (self->now() < latest && self->isolation_->has_releases())
      return self->start_alone(std::move(taken), latest, stop, std::move(answer));
    detail::warn_if_job_may_crash(self->queue_, taken.front());
    answer(std::move(taken));
  };
  node().call_at(std::min(latest, now() + lone_start_pause), node::CertainTask(std::move(after_pause)));
}

/// Under the lock.
bool ReceiveAhead::may_receive_after(const Delivery& delivery) const noexcept {
  if (state_ != State::idle || is_stopped_ || !is_prompt_) return false;
  return window_.may_receive_with_delete(delivery);
}

void ReceiveAhead::refresh_options() {
  const SteadyTime time = now();
  {
    const std::lock_guard lock(mutex_);
    if (!is_prompt_ || !window_.begin_read(time)) return;
    window_.forget_options();  // After a long job, the old ones would be as old as that job.
  }
  detail::read_queue_options(queue_, [self = shared_from_this()](const Result<QueueOptions>& options) {
    if (!options) return;
    const std::lock_guard lock(self->mutex_);
    self->window_.set_options(*options);
  });
}

void ReceiveAhead::erase(const Delivery& delivery, UniqueFunction<void(Result<Deleted>)> answer) {
  refresh_options();
  const bool is_next_in_window = shared_ != nullptr && shared_->has_messages();
  Lock lock(mutex_);
  if (current_ != delivery.id()) {
    lock.unlock();
    return queue_.erase_async(delivery, std::move(answer), RunOn::any_thread);
  }
  const bool receives = !is_next_in_window && may_receive_after(delivery);
  if (receives) {
    state_ = State::receiving;
    mark_ = window_.begin_receive();
  }
  current_.reset();
  lock.unlock();

  const auto self = shared_from_this();
  auto on_erased = [self, sent_at = now(), answer = std::move(answer)](Result<Deleted> result) mutable {
    if (self->shared_ != nullptr) self->shared_->note_delete(self->now() - sent_at);
    self->erased(std::move(result), std::move(answer));
  };
  if (!receives) return queue_.erase_async(delivery, std::move(on_erased), RunOn::any_thread);
  const bool is_submitted = node().contain([&] {
    const auto on_received = [self](Received received) { self->arrived(std::move(received)); };
    node::SubmitBatch batch;
    queue_.erase_async(delivery, std::move(on_erased), RunOn::any_thread);
    queue_.receive_async({.visibility_timeout = options_.visibility_timeout}, on_received, RunOn::any_thread);
    batch.end();
  });
  if (!is_submitted) throw BadResult(detail::out_of_memory());
}

bool ReceiveAhead::erase_later(const Delivery& delivery) {
  if (shared_ == nullptr) return false;
  {
    const std::lock_guard lock(mutex_);
    if (current_ != delivery.id()) return false;
  }
  end_turn();
  return shared_->delete_later(delivery);
}

void ReceiveAhead::erased(Result<Deleted> result, UniqueFunction<void(Result<Deleted>)> answer) {
  Lock lock(mutex_);
  if (is_busy() && !node().has_failed()) {
    deferred_.emplace_back([this, result = std::move(result), answer = std::move(answer)]() mutable {
      erased(std::move(result), std::move(answer));
    });
    return;
  }
  erased_at_ = now();
  lock.unlock();
  answer(std::move(result));
}

/// An error is dropped. If it lasts, the loop's own receive reports it.
void ReceiveAhead::arrived(Received received) {
  Lock lock(mutex_);
  PEERQ_ASSERT(state_ == State::receiving && !held_);
  if (!received || received->empty()) return resume(std::move(lock), State::idle);
  held_ = std::move(received->front());
  if (is_stopped_) return start_release(std::move(lock));
  held_until_ = now() + hold_max;
  const bool had_timer = std::exchange(has_timer_, true);
  resume(std::move(lock), State::holding);
  if (!had_timer) check_hold();
}

/// If the release fails, the message returns when its lease ends.
void ReceiveAhead::start_release(Lock lock) {
  PEERQ_ASSERT(held_.has_value());
  const Delivery delivery = std::move(*held_);
  held_.reset();
  state_ = State::releasing;
  give_up_at_ = std::chrono::steady_clock::now() + detail::settlement_patience;
  lock.unlock();
  const auto on_released = [self = shared_from_this()](const Result<std::vector<Result<Returned>>>&) {
    self->resume(Lock(self->mutex_), State::idle);
  };
  node().contain([&] { detail::release_unseen(queue_, {&delivery, 1}, on_released); });
}

/// Ends a busy state.
void ReceiveAhead::resume(Lock lock, State state) {
  PEERQ_ASSERT(is_busy() && held_.has_value() == (state == State::holding));
  state_ = state;
  std::vector<Task> tasks = std::exchange(deferred_, {});
  lock.unlock();
  resumed_.notify_all();
  for (Task& task : tasks) task();
}

void ReceiveAhead::check_hold() {
  Lock lock(mutex_);
  const SteadyTime until = held_until_;
  has_timer_ = now() < until;
  if (has_timer_) {
    lock.unlock();
    node().call_at(until, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->check_hold();
    });
  } else if (held_) {
    start_release(std::move(lock));
  }
}

bool ReceiveAhead::release() {
  const bool is_flushing = shared_ != nullptr && shared_->flush();
  Lock lock(mutex_);
  erased_at_.reset();
  if (!held_) return is_flushing || state_ == State::releasing;
  start_release(std::move(lock));
  return true;
}

void ReceiveAhead::stop() {
  Lock lock(mutex_);
  const bool leaves = !std::exchange(is_stopped_, true) && shared_ != nullptr;
  if (held_) {
    start_release(std::move(lock));
  } else {
    lock.unlock();
  }
  if (leaves) shared_->leave();
}

void ReceiveAhead::await_release(std::chrono::steady_clock::time_point deadline) {
  if (shared_ != nullptr) shared_->await_flush(deadline);
  Lock lock(mutex_);
  const auto until = std::min(deadline, give_up_at_);
  resumed_.wait_until(lock, until, [this] { return state_ != State::releasing; });
}

void ReceiveAhead::after_release(Task task) {
  Lock lock(mutex_);
  if (state_ == State::releasing && !node().has_failed()) {
    deferred_.emplace_back([this, later = std::move(task)]() mutable { after_release(std::move(later)); });
    return;
  }
  lock.unlock();
  if (shared_ != nullptr) return shared_->after_flush(std::move(task));
  task();
}

}  // namespace peerq::c
