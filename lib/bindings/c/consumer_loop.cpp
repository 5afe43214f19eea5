#include "bindings/c/consumer_loop.hpp"

#include <algorithm>
#include <utility>

#include "api/deadline.hpp"
#include "api/queue/receive.hpp"
#include "api/queue/settle.hpp"
#include "call/tasks.hpp"
#include "consumer/crashing_jobs.hpp"
#include "consumer/failed_jobs.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::c {

namespace {

/// How often a loop looks whether the job that runs alone has ended.
constexpr Milliseconds turn_poll{20};
/// The messages of a crash return together, so other loops are about to get those that must not share the
/// next.
constexpr Milliseconds lone_start_pause{100};

}  // namespace

ConsumerLoop::ConsumerLoop(Queue queue, ReceiveOptions options, Parts parts, bool may_wait_longer)
    : queue_(std::move(queue)),
      options_(std::move(options)),
      with_(std::move(parts)),
      may_wait_longer_(may_wait_longer) {
  PEERQ_ASSERT(options_.max_messages == 1);
}

void ConsumerLoop::next(const std::stop_token& stop, Answer answer) {
  end_turn();
  const SteadyTime asked_at = now();
  if (with_.isolation->begin_receive(*this, asked_at)) return take_next(stop, std::move(answer));
  flush();
  wait_for_turn(detail::deadline_after(asked_at, options_.wait), stop, std::move(answer));
}

/// If the call has been stopped, the receive reports that.
void ConsumerLoop::wait_for_turn(SteadyTime until, const std::stop_token& stop, Answer answer) {
  const SteadyTime time = now();
  if (stop.stop_requested() || with_.isolation->begin_receive(*this, time))
    return take_next(stop, std::move(answer));
  if (time >= until) return answer(std::vector<Delivery>());
  auto again = [self = shared_from_this(), until, stop, answer = std::move(answer)](bool is_stopped) mutable {
    if (is_stopped) return answer(Error(errc::closed));
    self->wait_for_turn(until, stop, std::move(answer));
  };
  node().call_at(std::min(until, time + turn_poll), node::CertainTask(std::move(again)));
}

void ConsumerLoop::take_next(const std::stop_token& stop, Answer answer) {
  {
    const std::lock_guard lock(mutex_);
    current_.reset();
  }
  with_.own->take(stop, [self = shared_from_this(), stop,
                         answer = std::move(answer)](std::optional<ReceiveAhead::Turn> turn) mutable {
    if (!turn) return self->take_from_window(stop, std::move(answer));
    self->offer_own({std::move(turn->job)}, stop, std::move(answer));
  });
}

void ConsumerLoop::take_from_window(const std::stop_token& stop, Answer answer) {
  if (with_.window == nullptr) return receive(stop, std::move(answer));
  with_.window->take(stop, [self = shared_from_this(), stop,
                            answer = std::move(answer)](std::optional<ReceiveAhead::Turn> turn) mutable {
    if (!turn) return self->receive(stop, std::move(answer));
    self->begin_turn(turn->began);
    self->offer({std::move(turn->job)}, stop, std::move(answer));
  });
}

void ConsumerLoop::receive(const std::stop_token& stop, Answer answer) {
  ReceiveOptions options = options_;
  options.stop = stop;
  auto note = [self = shared_from_this(), stop, answer = std::move(answer)](Received received) mutable {
    if (self->with_.window != nullptr) self->with_.window->end_own_receive();
    if (!received || received->empty()) return answer(std::move(received));
    self->offer_own(std::move(*received), stop, std::move(answer));
  };
  if (!may_wait_longer_) return queue_.receive_async(options, std::move(note), RunOn::any_thread);
  detail::receive_for_consumer(queue_, options, [noted = std::move(note)](Received&& received, bool) mutable {
    noted(std::move(received));
  });
}

/// For a message that the loop has received by itself.
void ConsumerLoop::offer_own(std::vector<Delivery> taken, const std::stop_token& stop, Answer answer) {
  if (with_.window != nullptr) {
    begin_turn(with_.window->note_own_receive(taken.front()));
    if (with_.own->is_stopped()) with_.window->flush();  // It has missed the flush of `stop`.
  }
  offer(std::move(taken), stop, std::move(answer));
}

void ConsumerLoop::begin_turn(SteadyTime began) {
  const std::lock_guard lock(mutex_);
  turn_began_ = began;
}

void ConsumerLoop::end_turn() {
  if (with_.window == nullptr) return;
  std::unique_lock lock(mutex_);
  const std::optional<SteadyTime> began = std::exchange(turn_began_, std::nullopt);
  lock.unlock();
  if (began) with_.window->end_turn(*began);
}

/// Answers with the message if its job may run now. If its release or reject fails, its lease ends.
void ConsumerLoop::offer(std::vector<Delivery> taken, const std::stop_token& stop, Answer answer) {
  const Delivery& job = taken.front();
  const LoopIsolation::Admission admission = with_.isolation->admit(*this, job, now());
  if (admission == LoopIsolation::Admission::run) {
    std::unique_lock lock(mutex_);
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
void ConsumerLoop::start_alone(std::vector<Delivery> taken, SteadyTime latest, const std::stop_token& stop,
                               Answer answer) {
  auto after_pause = [self = shared_from_this(), taken = std::move(taken), latest, stop,
                      answer = std::move(answer)](bool is_stopped) mutable {
    if (is_stopped) return answer(Error(errc::closed));
    if (stop.stop_requested()) {  // The job will not start, so the log must not say that it does.
      auto released = [answer = std::move(answer)](const auto&) mutable { answer(Error(errc::cancelled)); };
      return detail::release_unseen(self->queue_, taken, std::move(released));
    }
    if (self->now() < latest && self->with_.isolation->has_releases())
      return self->start_alone(std::move(taken), latest, stop, std::move(answer));
    detail::warn_if_job_may_crash(self->queue_, taken.front());
    answer(std::move(taken));
  };
  node().call_at(std::min(latest, now() + lone_start_pause), node::CertainTask(std::move(after_pause)));
}

void ConsumerLoop::erase(const Delivery& delivery, ReceiveAhead::DeleteAnswer answer) {
  std::unique_lock lock(mutex_);
  const bool is_current = current_ == delivery.id();
  if (is_current) current_.reset();
  lock.unlock();
  if (!is_current) return queue_.erase_async(delivery, std::move(answer), RunOn::any_thread);
  if (with_.window == nullptr) return with_.own->erase(delivery, /*may_receive=*/true, std::move(answer));
  auto note = [self = shared_from_this(), sent_at = now(),
               answer = std::move(answer)](Result<Deleted> result) mutable {
    self->with_.window->note_delete(self->now() - sent_at);
    answer(std::move(result));
  };
  with_.own->erase(delivery, !with_.window->has_messages(), std::move(note));
}

bool ConsumerLoop::erase_later(const Delivery& delivery) {
  if (with_.window == nullptr) return false;
  std::unique_lock lock(mutex_);
  if (current_ != delivery.id()) return false;
  lock.unlock();
  end_turn();
  if (!with_.window->erase_later(delivery)) return false;
  with_.own->note_erased();
  lock.lock();
  current_.reset();
  return true;
}

void ConsumerLoop::flush() {
  with_.own->flush();
  if (with_.window != nullptr) with_.window->flush();
}

void ConsumerLoop::stop() {
  with_.own->stop();
  if (with_.window != nullptr) with_.window->flush();
}

void ConsumerLoop::after_flush(Task task) {
  if (with_.window == nullptr) return with_.own->after_flush(std::move(task));
  with_.own->after_flush(
      [window = with_.window, task = std::move(task)]() mutable { window->after_flush(std::move(task)); });
}

void ConsumerLoop::await_flush(std::chrono::steady_clock::time_point deadline) {
  with_.own->await_flush(deadline);
  if (with_.window != nullptr) with_.window->await_flush(deadline);
}

}  // namespace peerq::c
