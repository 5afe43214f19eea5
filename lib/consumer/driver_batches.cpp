// WorkerDriver: the jobs of handlers that take batches (S128).

#include <algorithm>
#include <utility>

#include "api/queue/settle.hpp"
#include "consumer/driver.hpp"

namespace peerq::detail {

void WorkerDriver::set_handlers(std::size_t handlers) {
  handlers_ = handlers;
  if (!batching_) return intake_.set_slots(handlers);
  if (order_.ready() == 0) batching_->end_wait();
  std::size_t room = batching_->room(free_handlers(), progress_.rerunning);
  // The nack of one job of a failed batch must not displace another.
  if (order_.reruns() > 0) room += progress_.settling - progress_.leaving - progress_.rerunning;
  intake_.set_slots(progress_.running + progress_.companions + room);
}

/// Under the lock. Without a window, a handler's next batch starts when the deletes of its last are durable.
bool WorkerDriver::may_start_batch() const {
  if (free_handlers() == 0 || progress_.rerunning > 0 || !batching_->is_due(now())) return false;
  return progress_.leaving <= intake_.window().undeleted_max() + (free_handlers() - 1) * batching_->size();
}

/// The messages now wait for their own handler, so they leave the window.
void WorkerDriver::collect_batch() {
  if (!batching_ || order_.ready() == 0 || free_handlers() == 0 || progress_.is_stopping ||
      outbox_.lacks_room())
    return;
  const SteadyTime time = now();
  if (batching_->is_due(time)) return;
  if (is_outdated(order_.first_ahead(), time)) close_window();
  if (order_.ready() == 0) return;
  order_.for_each_ready([](Held& held) { held.ahead.reset(); });
  check_at(batching_->collect(time));
}

/// Under the lock. The messages that are left over may have been received for this handler, and must not wait
/// behind it without a limit.
void WorkerDriver::fill_batch(Held& first) {
  const SteadyTime time = now();
  if (batching_->wait_end() != SteadyTime::never()) first.since = time;
  batching_->note_start(first);
  const std::size_t size = runs_singly(first) ? 1 : batching_->size();
  while (first.companions.size() + 1 < size && order_.ready() > 0) {
    const Held& next = order_.next();
    if (runs_singly(next) || next.lost || was_cancelled(next.delivery) || is_outdated(&next, time)) break;
    first.companions.push_back(order_.take());
    first.companions.back()->is_companion = true;
    first.companions.back()->place = static_cast<std::uint16_t>(first.companions.size());
    first.companions.back()->stop = first.stop;
    ++progress_.companions;
  }
  set_handlers(handlers_);
  limit_waiting(time);
}

/// Under the lock, when the job's settlement has ended. Its lease is still live.
void WorkerDriver::run_again(const HeldPtr& job) {
  DeliveryState& state = *Access::state(job->delivery);
  if (state.own_settlement != OwnSettlement::receipt) state.own_settlement = OwnSettlement::none;
  state.back_pressure.set({});
  job->begun = job->settled = job->has_ended = job->has_had_turn = job->is_companion = false;
  job->is_rerun = true;
  job->ahead.reset();
  job->ends_at = SteadyTime::never();
  held_.insert(job);
  if (progress_.is_stopping || handlers_ == 0 || job->lost || !order_.add_rerun(job)) {
    pass_fate_on(*job, MessageFate::returned);
    return release({job});
  }
  if (has_tokens_) job->stop = std::stop_source();
  check_leases_at(leases_->take_over(job));
}

}  // namespace peerq::detail
