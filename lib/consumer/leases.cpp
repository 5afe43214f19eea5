#include "consumer/leases.hpp"

#include <map>
#include <utility>
#include <vector>

#include "call/tasks.hpp"
#include "consumer/settlement.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

/// A failed extension is retried after this fraction of the lease.
constexpr auto extend_retry_part = 8;
/// Timers cannot be cancelled; this bounds how long one outlives its consumer.
constexpr auto lease_timer_max = std::chrono::minutes(1);

Milliseconds length_of(const Held& held) { return Access::state(held.delivery)->lease_length; }

SteadyTime before(SteadyTime time, std::chrono::nanoseconds duration) { return {time.ns - duration.count()}; }

/// A FIFO group's lease is extended through its first message. That is the one being handled, and only its
/// own extension shows whether it was cancelled (S98).
void replace_by_first_of_group(std::vector<HeldPtr>& due, const HeldSet& watched) {
  std::map<const LeaseRenewal*, HeldPtr*> groups;
  for (HeldPtr& held : due) {
    if (held->group_lease() != nullptr) groups.emplace(&held->renewal(), &held);
  }
  if (groups.empty()) return;
  for (const HeldPtr& other : watched) {
    const auto group = groups.find(&other->renewal());
    if (group == groups.end()) continue;
    HeldPtr& first = *group->second;
    if (Access::state(other->delivery)->lease < Access::state(first->delivery)->lease) first = other;
  }
}

}  // namespace

LeaseKeeper::LeaseKeeper(Queue queue, bool extend, std::function<void(const HeldPtr&)> on_lost)
    : queue_(std::move(queue)), extend_(extend), on_lost_(std::move(on_lost)) {}

SteadyTime LeaseKeeper::watch(const HeldPtr& held) {
  Access::state(held->delivery)->is_kept.store(true, std::memory_order_relaxed);
  const std::lock_guard lock(mutex_);
  watched_.insert(held);
  const SteadyTime due = due_of(*held).next();
  return due < armed_at_ ? due : SteadyTime::never();
}

void LeaseKeeper::forget(const HeldPtr& held) {
  const std::lock_guard lock(mutex_);
  watched_.erase(*held);
}

SteadyTime LeaseKeeper::take_over(const HeldPtr& held) {
  const std::lock_guard lock(mutex_);
  ++held->takeovers;
  if (watched_.contains(*held)) return SteadyTime::never();
  watched_.insert(held);
  return due_of(*held).next();
}

void LeaseKeeper::forget_unless_taken_over(const HeldPtr& held, std::uint32_t takeovers) {
  const std::lock_guard lock(mutex_);
  if (held->takeovers == takeovers) watched_.erase(*held);
}

bool LeaseKeeper::watches(const Held& held) {
  const std::lock_guard lock(mutex_);
  return watched_.contains(held);
}

/// Under the lock.
LeaseKeeper::Due LeaseKeeper::due_of(const Held& held) const {
  Due due;
  const SteadyTime deadline = Access::state(held.delivery)->deadline();
  const Milliseconds length = length_of(held);
  if (extend_ && !held.renewal().extending) {
    due.extend = std::max(before(deadline, length / 2), held.renewal().extend_after);
  }
  if (!held.loss_reported) due.lose = Access::state(held.delivery)->loss_time();
  return due;
}

void LeaseKeeper::arm(SteadyTime at) {
  if (at == SteadyTime::never()) return;
  at = std::min(at, node().core().clock().steady() + lease_timer_max);
  {
    const std::lock_guard lock(mutex_);
    if (at >= armed_at_) return;
    armed_at_ = at;
  }
  node().call_at(at, node::while_alive(*this, [at](LeaseKeeper& self) { self.check(at); }));
}

void LeaseKeeper::check(SteadyTime armed_for) {
  std::vector<HeldPtr> to_extend;
  std::vector<HeldPtr> lost;
  const SteadyTime now = node().core().clock().steady();
  SteadyTime next = SteadyTime::never();
  {
    const std::lock_guard lock(mutex_);
    if (armed_at_ != armed_for) return;  // an earlier timer replaced this one
    armed_at_ = SteadyTime::never();
    for (const auto& held : watched_) {
      const Due due = due_of(*held);
      if (due.lose <= now) {
        held->loss_reported = true;
        lost.push_back(held);
      }
      if (due.extend <= now) {
        held->renewal().extending = true;
        to_extend.push_back(held);
      }
      next = std::min(next, due_of(*held).next());
    }
    replace_by_first_of_group(to_extend, watched_);
  }
  for (const auto& held : lost) on_lost_(held);
  for (const auto& held : to_extend) {
    const auto answer = [self = shared_from_this(), held](const Result<Extended>& result) {
      self->extended(held, result);
    };
    queue_.extend_async(held->delivery, length_of(*held), answer, RunOn::any_thread);
  }
  arm(next);
}

void LeaseKeeper::extended(const HeldPtr& held, const Result<Extended>& result) {
  const Milliseconds length = length_of(*held);
  const errc code = result ? errc::ok : result.error().code;
  bool lost = false;
  SteadyTime next;
  {
    const std::lock_guard lock(mutex_);
    const bool is_watched = watched_.contains(*held);
    PEERQ_ASSERT(held->renewal().extending);
    held->renewal().extending = false;
    // The later messages of a FIFO group share the lease, and need it even when this one is settled.
    if (!is_watched && held->group_lease() == nullptr) return;
    lost = is_watched && (has_lease_ended(code) || ends_consumer(code));
    const bool is_longest = result && result->granted < length;  // `max_lease_time` is reached
    const Milliseconds pause =
        std::max(result ? Milliseconds(0) : length / extend_retry_part, Milliseconds(1));
    held->renewal().extend_after =
        lost || is_longest ? SteadyTime::never() : node().core().clock().steady() + pause;
    held->loss_reported = held->loss_reported || lost;
    next = due_of(*held).next();
  }
  if (lost) on_lost_(held);
  arm(next);
}

}  // namespace peerq::detail
