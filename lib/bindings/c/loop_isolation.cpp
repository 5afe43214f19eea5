#include "bindings/c/loop_isolation.hpp"

#include <algorithm>

#include "api/queue/settle.hpp"
#include "consumer/crashing_jobs.hpp"

namespace peerq::c {

namespace {

/// Null if the job has ended.
std::shared_ptr<detail::DeliveryState> running_job(const std::weak_ptr<detail::DeliveryState>& job) {
  auto state = job.lock();
  if (state != nullptr && detail::may_be_settled(detail::Access::delivery(state))) state.reset();
  return state;
}

}  // namespace

bool LoopIsolation::begin_receive(const ConsumerLoop& loop, SteadyTime now) {
  const std::lock_guard lock(mutex_);
  if (const auto own = jobs_.find(&loop); own != jobs_.end()) own->second.reset();
  releasing_.erase(&loop);
  return !is_isolating_ || !has_leased_job(now);
}

LoopIsolation::Admission LoopIsolation::admit(const ConsumerLoop& loop, const Delivery& delivery,
                                              SteadyTime now) {
  const std::shared_ptr<detail::DeliveryState>& state = detail::Access::state(delivery);
  const bool is_suspect = detail::is_crash_suspect(delivery);
  const std::lock_guard lock(mutex_);
  if (detail::keeps_crashing(delivery) && !is_running(state->id)) return Admission::reject;
  if ((is_suspect || is_isolating_) && has_leased_job(now)) {
    is_isolating_ = true;
    releasing_.insert(&loop);
    return Admission::release;
  }
  jobs_[&loop] = state;
  is_isolating_ = is_suspect;
  return Admission::run;
}

bool LoopIsolation::has_releases() {
  const std::lock_guard lock(mutex_);
  return !releasing_.empty();
}

void LoopIsolation::forget(const ConsumerLoop& loop) {
  const std::lock_guard lock(mutex_);
  jobs_.erase(&loop);
  releasing_.erase(&loop);
}

/// Under the lock. Nothing waits for a job that has lost its lease, because it may never end.
bool LoopIsolation::has_leased_job(SteadyTime now) const {
  return std::ranges::any_of(jobs_, [now](const auto& entry) {
    const auto job = running_job(entry.second);
    return job != nullptr && now < job->deadline();
  });
}

/// Under the lock.
bool LoopIsolation::is_running(MessageId id) const {
  return std::ranges::any_of(jobs_, [id](const auto& entry) {
    const auto job = running_job(entry.second);
    return job != nullptr && job->id == id;
  });
}

}  // namespace peerq::c
