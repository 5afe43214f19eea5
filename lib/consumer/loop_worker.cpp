#include "consumer/loop_worker.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/deadline.hpp"
#include "api/queue/settle.hpp"
#include "consumer/failed_jobs.hpp"

namespace peerq::detail {

namespace {

/// How often a call that has no receive looks at its stop token, its deadline and the other loops' jobs.
constexpr Milliseconds taker_poll{50};

bool is_last_job_of(const JobLoop& loop, const Delivery& delivery) noexcept {
  return loop.job != nullptr && Access::state(loop.job->delivery) == Access::state(delivery);
}

}  // namespace

LoopWorker::LoopWorker(Queue queue, const WorkerOptions& options)
    : WorkerDriver(std::move(queue), options, std::nullopt, /*has_tokens=*/false) {}

void LoopWorker::next(const LoopPtr& loop, std::stop_token stop,
                      UniqueFunction<void(Result<LoopJob>)> answer) {
  const SteadyTime time = now();
  auto taker = std::make_shared<Taker>(shared(), loop, deadline_after(time, loop->options.wait),
                                       std::move(stop), std::move(answer));
  Lock lock(mutex());
  takers_.push_back(std::move(taker));
  if (!loop->has_ended && !std::exchange(loop->is_slot, true)) {
    ++loops_;
    read_options_if_due(time);
  }
  const std::optional<SteadyTime> erased_at = std::exchange(loop->erased_at, std::nullopt);
  loop->is_prompt = erased_at && *erased_at > flushed_at_ && time < *erased_at + ReceiveWindow::loop_hold_max;
  is_flushed_ = false;
  contain([&] {
    Lock own = std::move(lock);
    end_job_of(*loop);
    advance(own);
  });
}

/// Under the lock.
void LoopWorker::end_job_of(JobLoop& loop) {
  const HeldPtr job = std::exchange(loop.job, nullptr);
  if (job != nullptr && job->is_running()) let_go(job);
}

/// Under the lock. A job of a batch, even the only one, is deleted like any other message, and the batch goes
/// on.
bool LoopWorker::is_job_of(const JobLoop& loop, const Delivery& delivery) const noexcept {
  return is_last_job_of(loop, delivery) && loop.job->is_running() && !takes_batches();
}

void LoopWorker::erase(const LoopPtr& loop, const Delivery& delivery, SettleAnswer answer) {
  Lock lock(mutex());
  if (!is_job_of(*loop, delivery)) {
    lock.unlock();
    auto ended = [answer = std::move(answer)](const Result<Deleted>& result) mutable {
      answer(result.error());
    };
    return queue().erase_async(delivery, std::move(ended), RunOn::any_thread);
  }
  SettleAnswer on_end = [self = shared(), loop, answer = std::move(answer)](const Error& error) mutable {
    {
      const std::lock_guard again(self->mutex());
      loop->erased_at = self->now();
    }
    answer(error);
  };
  const ReceiveWindow& window = intake().window();
  const bool may_lose_turn = !loop->options.is_worker && window.loses_turns();
  if (loop->is_prompt && !may_lose_turn && window.may_receive_with_delete(delivery, now()))
    erasing_.push_back(loop);
  const HeldPtr job = std::exchange(loop->job, nullptr);
  if (node().contain([&] { finish(std::move(lock), job, {}, std::move(on_end)); })) return;
  give_up();
  throw BadResult(out_of_memory());
}

bool LoopWorker::erase_later(const LoopPtr& loop, const Delivery& delivery) {
  if (Access::state(delivery)->settled_as.load()) return true;
  Lock lock(mutex());
  if (!is_job_of(*loop, delivery) || node().has_failed() || !may_delay_delete(*loop->job)) return false;
  const HeldPtr job = std::exchange(loop->job, nullptr);
  loop->erased_at = job->since;
  Access::state(delivery)->note(OwnSettlement::erase);
  contain([&] { finish(std::move(lock), job, {}); });
  return true;
}

Error LoopWorker::complete(const LoopPtr& loop, const Delivery& first, Outcome outcome) {
  if (node().has_failed()) return node().failure();
  Lock lock(mutex());
  if (progress().is_stopping) return progress().status;
  if (!is_last_job_of(*loop, first))
    return {errc::invalid_argument,
            "the message is not the last that this consumer has returned, or was acked"};
  const auto is_unseen = [](const HeldPtr& other) {
    return other->is_unclaimed && !may_be_settled(other->delivery);
  };
  if (std::ranges::any_of(loop->job->companions, is_unseen))
    return {
        errc::invalid_argument,
        "the batch has a message that was neither taken nor borrowed; take it, or free the results first"};
  const HeldPtr job = std::exchange(loop->job, nullptr);
  lock.unlock();
  contain([&] {
    DecidedJobs decided = decide_all(job, {.outcome = std::move(outcome)}, {});
    finish_all(Lock(mutex()), std::move(decided));
  });
  return {};
}

bool LoopWorker::give_back(const HeldPtr& job) {
  Lock lock(mutex());
  if (!job->is_running()) return false;
  contain([&] {
    Lock own = std::move(lock);
    take_back(job);
    advance(own);
  });
  return true;
}

void LoopWorker::end_loop(JobLoop& loop) {
  update([&] {
    loop.has_ended = true;
    if (std::exchange(loop.is_slot, false)) --loops_;
    end_job_of(loop);
    count_handlers();
    begin_flush(/*keeps_lone=*/true);
  });
}

/// Under the lock. Several threads may share a loop. A call that was stopped takes no job, and must not make
/// sends wait for room after the last loop has ended.
void LoopWorker::count_handlers() {
  const auto is_asking = [](const TakerPtr& taker) { return !taker->stop.stop_requested(); };
  const auto asking = static_cast<std::size_t>(std::ranges::count_if(takers_, is_asking));
  set_handlers(std::max(loops_, progress().running + asking));
}

void LoopWorker::advance(Lock& lock) {
  count_handlers();
  drop_surplus();
  std::vector<TakerPtr> answered;
  bool is_polled = false;
  for (const TakerPtr& taker : takers_) {
    if (!taker->result) serve(*taker);
    if (taker->result) answered.push_back(taker);
    is_polled = is_polled || (!taker->result && !taker->is_receiving);
  }
  if (flush_deadline_) flush_window(/*keeps_lone=*/true);
  // A message may have been received for a call that was stopped.
  const auto was_stopped = [](const TakerPtr& taker) { return taker->result->error() == errc::cancelled; };
  if (order().ready() > 0 && std::ranges::any_of(answered, was_stopped)) begin_flush(/*keeps_lone=*/true);
  std::vector<Task> tasks;
  if (flush_deadline_ && !is_flushing()) {
    flush_deadline_.reset();
    tasks.swap(after_flush_);
    flushed_.notify_all();
  }
  if (is_polled) check_at(now() + taker_poll);
  std::optional<Requests> requests = plan();
  erasing_.clear();
  // Only now, so that `give_up` still finds them after a failed allocation.
  std::erase_if(takers_, [](const TakerPtr& taker) { return taker->result.has_value(); });
  lock.unlock();
  for (const TakerPtr& taker : answered) {
    if (const Result<LoopJob>& job = *taker->result; job && job->held != nullptr)
      warn_if_job_may_crash(queue(), job->held->delivery);
    taker->answer(std::move(*taker->result));
  }
  for (Task& task : tasks) task();
  if (requests) submit(std::move(*requests));
}

/// Under the lock. Sets the result of the call, if it has one now.
void LoopWorker::serve(Taker& taker) {
  if (node().has_failed()) {
    taker.result = node().failure();
  } else if (taker.is_receiving) {
    return;
  } else if (taker.stop.stop_requested()) {
    taker.result = errc::cancelled;
  } else if (progress().is_stopping) {
    taker.result = progress().status;
  }
  // No flush is about the message of its own receive, which has no limit on its wait.
  const auto has_no_terms = [](const HeldPtr& held) { return !held->ahead; };
  const HeldPtr own = std::exchange(taker.has_received, false) ? order().find(has_no_terms) : nullptr;
  if (!taker.result) collect_batch();
  while (!taker.result && (!flush_deadline_ || (own != nullptr && !own->settled)) && startable() > 0) {
    // A loop may have paused for longer than the leases of a fixed window could be extended.
    const Held& first = order().next();
    if (&first != own.get() && !first.ahead && now() >= Access::state(first.delivery)->loss_time()) {
      begin_flush(/*keeps_lone=*/false);
      break;
    }
    const HeldPtr job = take();
    if (job == nullptr) continue;
    if (own != nullptr)
      own->ahead = job->ahead;  // If an earlier message came first, this one waits in its place.
    hand_over(taker, job);
  }
  if (taker.result || now() < taker.until) return;
  // The caller may be the one that has to make room. A worker would take it for an empty queue.
  if (outbox().is_held_back() && !taker.loop->options.is_worker) taker.result = LoopJob();
  if (!intake().isolation().is_on()) return;
  if (std::ranges::any_of(held(), [this](const HeldPtr& job) { return is_working(*job) && !job->lost; }))
    taker.result = LoopJob();
}

/// Under the lock.
void LoopWorker::hand_over(Taker& taker, const HeldPtr& job) {
  taker.result = LoopJob{job, taker.worker, job->companions};
  // A group's next lease does not wait for its job, because nothing tells when the program has settled it.
  order().finish_if_last(*job);
  for (const HeldPtr& other : job->companions) order().finish_if_last(*other);
  end_job_of(*taker.loop);
  taker.loop->job = job;
  if (taker.loop->has_ended) end_job_of(*taker.loop);
}

/// Under the lock. A loop need not come back after it has settled or freed its messages.
bool LoopWorker::is_working(const Held& job) const {
  return (job.is_running() && leases()->watches(job) && !may_be_settled(job.delivery)) ||
         std::ranges::any_of(job.companions, [this](const HeldPtr& other) { return is_working(*other); });
}

/// A refill must not overtake the receive of one loop, which would then idle while the messages wait here.
std::optional<PlannedReceive> LoopWorker::choose_receive() {
  if (flush_deadline_ || intake().is_refilling()) return std::nullopt;
  const ReceiveWindow& window = intake().window();
  if (!is_flushed_ && window.size() > 0 && window.was_full() && !intake().isolation().is_on() &&
      std::ranges::none_of(takers_, &Taker::is_receiving))
    return begin_receive(ReceiveFor::loops);
  // The next message of a group becomes ready when the previous one has left.
  const bool has_messages =
      has_enough() || progress().rerunning > 0 || (order().groups() > 0 && progress().leaving > 0);
  const auto lacking = std::ranges::find_if(takers_, [&](const TakerPtr& taker) {
    if (taker->awaits_sends && outbox().jobs() > 0) return false;
    return !has_messages && !taker->result && !taker->is_receiving && !taker->loop->is_receiving;
  });
  // Without a window, the messages that wait here came with the deletes of other loops.
  const bool joins_delete = !erasing_.empty() && !is_flushed_ && (!has_messages || window.size() == 0);
  if (lacking == takers_.end() && !joins_delete) return std::nullopt;
  auto plan = begin_receive(lacking != takers_.end() ? ReceiveFor::one_loop : ReceiveFor::prompt_loop);
  if (!plan) return plan;
  if (lacking == takers_.end()) {
    erasing_.back()->is_receiving = true;
    plan->asker = std::move(erasing_.back());
    erasing_.pop_back();
    return plan;
  }
  Taker& taker = **lacking;
  taker.is_receiving = true;
  const auto left = std::chrono::ceil<Milliseconds>(taker.until - std::min(taker.until, now()));
  plan->options.wait = std::min(taker.loop->options.wait, left);
  plan->may_wait_longer = taker.loop->options.may_wait_longer;
  plan->second_stop = taker.stop;
  if (order().ready() > 0) plan->options.wait = limits::batch_wait_max;
  limit_wait(*plan);
  plan->asker = *lacking;
  return plan;
}

/// The error of a receive ahead is dropped. If it lasts, the receive of a loop reports it.
void LoopWorker::note_receive(Lock& /*lock*/, const PlannedReceive& plan,
                              const Result<std::vector<Delivery>>& result, bool /*is_message_corrupt*/) {
  if (plan.purpose == ReceiveFor::prompt_loop) static_cast<JobLoop*>(plan.asker.get())->is_receiving = false;
  if (plan.purpose != ReceiveFor::one_loop) return;
  Taker& taker = *static_cast<Taker*>(plan.asker.get());
  taker.is_receiving = false;
  taker.has_received = result && !result->empty();
  if (taker.result || result.error() == errc::cancelled) return;
  if (!result) taker.result = result.error();
  if (!result || !result->empty() || order().ready() > 0) return;
  taker.awaits_sends = outbox().jobs() > 0;
  if (!taker.awaits_sends && progress().rerunning == 0) taker.result = LoopJob();
}

/// A job that was settled or freed ends one poll later, which gives its settlement time to commit before a
/// job that may crash the process.
void LoopWorker::note_check(SteadyTime time) {
  HeldList ended;
  for (const HeldPtr& job : held()) {
    if (!job->is_running() || job->is_companion || is_working(*job)) continue;
    job->ends_at = std::min(job->ends_at, time + taker_poll);
    if (time >= job->ends_at) ended.push_back(job);
  }
  for (const HeldPtr& job : ended) let_go(job);
  if (intake().isolation().is_on() && takers_.empty()) flush_window(/*keeps_lone=*/true);
}

void LoopWorker::report(const Error& error) {
  if (error == errc::invalid_argument)
    return node().warn(fmt::format("queue {}: {}", queue().name(), error.text()));
  node().warn(fmt::format("queue {}: a message was not settled, and its job may run again: {}",
                          queue().name(), error.text()));
}

/// Under the lock. The program itself waits for its settlements, and for the receives of the calls that it
/// has not stopped. A node that has failed may never answer.
bool LoopWorker::is_flushing() const {
  const auto is_wanted = [this](const TakerPtr& taker) {
    return taker->is_receiving && !taker->stop.stop_requested() && !progress().is_stopping;
  };
  const auto wanted = static_cast<std::size_t>(std::ranges::count_if(takers_, is_wanted));
  // Sends that wait for room return only when the last loop has ended.
  const std::size_t held_back = outbox().is_held_back() && may_wait_for_room() ? outbox().jobs() : 0;
  return progress().requests > progress().awaited + wanted + held_back && !node().has_failed();
}

/// Under the lock.
bool LoopWorker::begin_flush(bool keeps_lone) {
  is_flushed_ = true;
  flushed_at_ = now();
  flush_window(keeps_lone);
  if (!flush_deadline_ && is_flushing()) flush_deadline_ = Clock::now() + limits::settlement_patience;
  return flush_deadline_.has_value();
}

bool LoopWorker::flush(bool keeps_lone) {
  bool is_in_flight = false;
  update([&] { is_in_flight = begin_flush(keeps_lone); });
  return is_in_flight;
}

void LoopWorker::stop() {
  update([this] {
    begin_stop(errc::closed);
    begin_flush(/*keeps_lone=*/false);
  });
}

void LoopWorker::after_flush(Task task) {
  Lock lock(mutex());
  if (flush_deadline_ && is_flushing()) return after_flush_.push_back(std::move(task));
  lock.unlock();
  task();
}

void LoopWorker::await_flush(Clock::time_point deadline) {
  Lock lock(mutex());
  if (!flush_deadline_) return;
  flushed_.wait_until(lock, std::min(deadline, *flush_deadline_), [this] { return !flush_deadline_; });
}

}  // namespace peerq::detail
