// WorkerDriver: settling the jobs that have ended, and releasing the messages that will not start.

#include <unordered_set>
#include <utility>

#include "api/queue/settle.hpp"
#include "call/batches.hpp"
#include "consumer/driver.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

/// Under the lock.
void WorkerDriver::end_turn(Held& held) noexcept {
  if (std::exchange(held.has_had_turn, true)) return;
  const SteadyTime time = now();
  intake_.window().end_turn(std::exchange(held.since, time), time);
}

/// Under the lock.
void WorkerDriver::end_job(Held& held, bool has_failed) noexcept {
  PEERQ_ASSERT(held.begun && progress_.running > 0);
  --progress_.running;
  end_turn(held);
  intake_.isolation().note_end(held.delivery, has_failed || held.lost);
}

bool WorkerDriver::may_delay_delete(Held& held) {
  end_turn(held);
  const bool has_company = order_.ready() > 0 || !unsent_.empty() || intake_.is_refilling();
  return has_company && !progress_.is_stopping && !held.lost &&
         intake_.window().may_delay_delete(held.delivery);
}

void WorkerDriver::finish(Lock lock, const HeldPtr& held, const Decision& decision, SettleAnswer answer,
                          bool may_commit) {
  end_job(*held, decision.failed);
  held->is_leaving = !progress_.is_stopping && !held->lost && removes_message(decision);
  begin_settlement(held);
  if (answer) ++progress_.awaited;
  // Such a job keeps its slot for a while, so that the worker does not run through the backlog.
  if (decision.is_held_back) intake_.window().close();
  const bool commits = may_commit && held->is_leaving && order_.ready() == 0;
  const bool is_plain_delete =
      held->is_leaving && decision.outcome.kind == Outcome::Kind::done && decision.outcome.result.empty();
  node::SubmitBatch batch;  // the settlement and the next receive share an entry
  if (is_plain_delete && !answer && may_delay_delete(*held)) {
    unsent_.push_back(held);
    check_at(held->since + ReceiveWindow::hold_max);
  } else {
    lock.unlock();
    settle(held, decision, std::move(answer));
    lock.lock();
  }
  advance(lock);
  batch.end(commits);
}

void WorkerDriver::let_go(const HeldPtr& held) {
  const DeliveryState& job = *Access::state(held->delivery);
  // A lease that is left to expire counts like a nack, as when a supervisor's child has died.
  const OwnSettlement own = job.own_settlement;
  end_job(*held, own <= OwnSettlement::receipt || own == OwnSettlement::nack);
  held->settled = true;
  held_.erase(*held);
  pass_fate_on(*held, job.settled_as.load().value_or(MessageFate::unknown));
}

void WorkerDriver::take_back(const HeldPtr& held) {
  --progress_.running;
  pass_fate_on(*held, MessageFate::returned);
  held->begun = false;
  release({held});
}

/// Under the lock.
void WorkerDriver::begin_settlement(const HeldPtr& held) {
  held->settled = true;
  leases_->forget(held);
  ++progress_.requests;
  ++progress_.settling;
  progress_.leaving += held->is_leaving ? 1U : 0U;
}

/// Under the lock.
void WorkerDriver::end_settlement(Held& held) noexcept {
  PEERQ_ASSERT(held.settled && progress_.settling > 0);
  --progress_.requests;
  --progress_.settling;
  progress_.leaving -= held.is_leaving ? 1U : 0U;
  held_.erase(held);
}

void WorkerDriver::settle(const HeldPtr& held, const Decision& decision, SettleAnswer answer) {
  auto settled = [this, pending = Pending(*this), held,
                  answer = std::move(answer)](const Settlement& settlement) mutable {
    pending.end([&] {
      if (!answer && settlement.error.code != errc::ok) report(settlement.error);
      Lock lock(mutex_);
      if (held->is_leaving) note_delete(held->since);
      end_settlement(*held);
      if (answer) --progress_.awaited;
      pass_fate_on(*held, settlement.fate);
      advance(lock);
    });
    if (answer) answer(settlement.error);
  };
  apply_decision(queue_, held->delivery, decision, std::move(settled));
}

/// Under the lock. Decides about the later messages of its FIFO group.
void WorkerDriver::pass_fate_on(const Held& held, MessageFate fate) {
  if (held.group_lease() == nullptr) return;
  if (fate == MessageFate::unknown) release(order_.drop_lease_of(held));
  if (fate == MessageFate::returned) {
    for (const auto& returned : order_.drop_lease_of(held)) forget(returned);
  }
  order_.finish(held);
}

/// Under the lock, before the settlement ends.
void WorkerDriver::note_delete(SteadyTime sent_at) {
  const SteadyTime time = now();
  intake_.window().note_delete(time - sent_at);
  if (order_.ready() > 0 && progress_.running < intake_.slots() && startable() == 0)
    intake_.window().note_stall(time);
}

/// Under the lock.
void WorkerDriver::flush_deletes() {
  if (unsent_.empty()) return;
  HeldList& deletes = due().deletes;
  if (deletes.empty()) return deletes.swap(unsent_);
  deletes.append_range(std::exchange(unsent_, {}));
}

/// These messages belong to no FIFO group, so their fate decides about no others.
void WorkerDriver::send_deletes(HeldList messages) {
  std::vector<Delivery> deliveries;
  deliveries.reserve(messages.size());
  for (const auto& held : messages) deliveries.push_back(held->delivery);
  auto deleted = [this, pending = Pending(*this), sent_at = now(),
                  batch = std::move(messages)](const Result<std::vector<Result<Deleted>>>& results) mutable {
    pending.end([&] {
      if (results) {
        for (const Result<Deleted>& result : *results) {
          if (!result) report(result.error());
        }
      } else {
        report(results.error());
      }
      Lock lock(mutex_);
      note_delete(sent_at);
      for (const auto& held : batch) end_settlement(*held);
      advance(lock);
    });
  };
  queue_.erase_async(deliveries, std::move(deleted), RunOn::any_thread);
}

/// Under the lock.
void WorkerDriver::forget(const HeldPtr& held) {
  held->settled = true;
  held_.erase(*held);
  leases_->forget(held);
}

/// The first message of each lease takes the later ones with it (S44). The requests count from here, so that
/// a stop cannot complete before them.
void WorkerDriver::release(const HeldList& messages) {
  std::unordered_set<const GroupLease*> seen;
  for (const auto& held : messages) {
    forget(held);
    if (held->group_lease() != nullptr && !seen.insert(held->group_lease()).second) continue;
    held_.insert(held);
    due().releases.push_back(held);
    ++progress_.requests;
    ++progress_.releasing;
  }
}

void WorkerDriver::send_releases(const HeldList& messages) {
  for (auto next = messages.begin(); next != messages.end();) {
    HeldList batch;
    std::vector<Delivery> deliveries;
    std::vector<std::size_t> seen;
    for (; next != messages.end() && batch.size() < limits::batch_max; ++next) {
      if ((*next)->begun) seen.push_back(batch.size());  // `release` has made the flag final
      batch.push_back(*next);
      deliveries.push_back((*next)->delivery);
    }
    // A single message fails only if its lease has ended, which is as good as a release.
    auto released = [this, pending = Pending(*this),
                     batch = std::move(batch)](const Result<std::vector<Result<Returned>>>& result) mutable {
      pending.end([&] {
        if (!result && !ends_consumer(result.error().code)) report(result.error());
        Lock lock(mutex_);
        PEERQ_ASSERT(progress_.releasing >= batch.size());
        progress_.requests -= batch.size();
        progress_.releasing -= batch.size();
        for (const auto& held : batch) held_.erase(*held);
        advance(lock);
      });
    };
    release_unseen(queue_, deliveries, std::move(released), seen);
  }
}

}  // namespace peerq::detail
