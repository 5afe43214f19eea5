// WorkerDriver: settling the jobs that have ended, and releasing the messages that will not start.

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <unordered_set>
#include <utility>

#include "api/queue/settle.hpp"
#include "call/batches.hpp"
#include "consumer/driver.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

bool is_plain_delete(const Decision& decision) noexcept {
  const Outcome& outcome = decision.outcome;
  return removes_message(decision) && outcome.kind == Outcome::Kind::done && outcome.result.empty();
}

bool is_plain_nack(const Decision& decision) noexcept {
  return decision.own == OwnSettlement::none && decision.outcome.kind == Outcome::Kind::retry &&
         !decision.is_held_back;
}

}  // namespace

/// Under the lock.
void WorkerDriver::end_turn(Held& held) noexcept {
  if (std::exchange(held.has_had_turn, true)) return;
  const SteadyTime time = now();
  intake_.window().end_turn(std::exchange(held.since, time), time);
}

/// Under the lock. Frees the handler of a job or batch.
void WorkerDriver::end_run(Held& first) noexcept {
  PEERQ_ASSERT(first.begun && !first.has_ended && progress_.running > 0);
  PEERQ_ASSERT(progress_.companions >= first.companions.size());
  first.has_ended = true;
  --progress_.running;
  progress_.companions -= first.companions.size();
  end_turn(first);
}

bool WorkerDriver::may_delay_delete(Held& held) {
  end_turn(held);
  const bool has_company = order_.ready() > 0 || unsent() > 0 || intake_.is_refilling();
  return has_company && !progress_.is_stopping && !held.lost &&
         intake_.window().may_delay_delete(held.delivery);
}

void WorkerDriver::finish(Lock lock, const HeldPtr& held, const Decision& decision, SettleAnswer answer,
                          bool may_commit) {
  end_run(*held);
  // Only if an exception has stopped the node before a batch was decided. The other leases expire.
  for (const HeldPtr& job : std::exchange(held->companions, {})) forget(job);
  note_outcome(*held, decision);
  begin_settlement(held, decision);
  if (answer) ++progress_.awaited;
  const bool commits = may_commit && held->is_leaving && order_.ready() == 0;
  const bool is_delete = is_plain_delete(decision);
  node::SubmitBatch batch;  // the settlement and the next receive share an entry
  if ((is_delete || is_plain_nack(decision)) && !answer && may_delay_delete(*held)) {
    if (is_delete) {
      unsent_.push_back(held);
    } else {
      unsent_failures_.push_back({held, decision});
    }
    check_at(held->since + intake_.window().hold());
  } else {
    // FIFO groups get their next turns in the order of their deletes.
    HeldList earlier;
    if (held->group_lease() != nullptr) earlier.swap(unsent_);
    lock.unlock();
    if (!earlier.empty()) send_deletes(std::move(earlier));
    settle(held, decision, std::move(answer));
    lock.lock();
  }
  advance(lock);
  batch.end(commits);
}

WorkerDriver::DecidedJobs WorkerDriver::decide_all(const HeldPtr& first, const Verdict& verdict,
                                                   const HandlerEnd& end) {
  DecidedJobs decided;
  decided.reserve(1 + first->companions.size());
  decided.push_back({first, {}});
  for (const HeldPtr& job : first->companions) decided.push_back({job, {}});
  for (auto& [job, decision] : decided) {
    if (decided.size() == 1) {
      decision = decide(job->delivery, verdict, end);
      break;
    }
    HandlerEnd own_end = end;
    if (end.interruption == Interruption::lease_lost) {
      const std::lock_guard lock(mutex_);
      if (!job->lost) own_end.interruption = Interruption::none;
    }
    decision = decide_in_batch(job->delivery, verdict, own_end);
  }
  const auto explains_sends = [](const DecidedJob& one) {
    return one.decision.outcome.sends != nullptr || was_cancelled(one.job->delivery);
  };
  if (has_sends(verdict) && std::ranges::none_of(decided, explains_sends)) {
    report({errc::invalid_argument,
            fmt::format(
                "the handler has settled message {} itself, so the sends that it returned were not made; "
                "leave the delete to the worker",
                to_string(first->delivery.id()))});
  }
  return decided;
}

void WorkerDriver::finish_all(Lock lock, DecidedJobs decided, bool may_commit) {
  const HeldPtr first = decided.front().job;
  const bool was_let_go = first->has_ended;
  if (!was_let_go) end_run(*first);
  first->companions.clear();
  const bool may_wait = may_delay_delete(*first);
  HeldList senders;
  Outcome outcome;
  for (auto& [job, decision] : decided) {
    if (was_let_go && held_.contains(*job)) continue;  // it is being released
    if (was_let_go) held_.insert(job);
    job->since = first->since;
    note_outcome(*job, decision);
    begin_settlement(job, decision);
    if (decision.outcome.sends != nullptr) {
      senders.push_back(std::move(job));
      outcome = std::move(decision.outcome);
    } else if (is_plain_delete(decision)) {
      unsent_.push_back(std::move(job));
    } else {
      due().settlements.push_back({std::move(job), std::move(decision)});
    }
  }
  if (!senders.empty()) {
    intake_.window().note_sends(*outcome.sends);
    outbox_.add(std::move(senders), std::move(outcome));
  }
  if (may_wait) {
    check_at(first->since + intake_.window().hold());
  } else {
    flush_deletes();
  }
  const bool commits = may_commit && first->is_leaving && order_.ready() == 0;
  node::SubmitBatch batch;
  advance(lock);
  batch.end(commits);
}

/// Under the lock.
void WorkerDriver::note_outcome(Held& job, const Decision& decision) noexcept {
  job.is_leaving = !progress_.is_stopping && !job.lost && removes_message(decision);
  if (!job.is_rerun) ++progress_.handled;
  if (decision.failed) ++progress_.failed;
  if (decision.failed || job.lost) intake_.window().note_failure(job.delivery);
  // Such a job keeps its slot for a while, so that the worker does not run through the backlog.
  if (decision.is_held_back) intake_.window().close();
}

void WorkerDriver::let_go(const HeldPtr& held) {
  end_run(*held);
  const auto leave = [this](const HeldPtr& job) {
    const DeliveryState& state = *Access::state(job->delivery);
    // A lease that is left to expire counts like a nack, as when a supervisor's child has died.
    const OwnSettlement own = state.own_settlement;
    if (own <= OwnSettlement::receipt || own == OwnSettlement::nack || job->lost)
      intake_.window().note_failure(job->delivery);
    intake_.window().forget(job->delivery);
    job->settled = true;
    held_.erase(*job);
    pass_fate_on(*job, state.settled_as.load().value_or(MessageFate::unknown));
  };
  leave(held);
  std::ranges::for_each(held->companions, leave);
}

void WorkerDriver::take_back(const HeldPtr& held) {
  --progress_.running;
  progress_.companions -= held->companions.size();
  HeldList jobs = std::exchange(held->companions, {});
  jobs.insert(jobs.begin(), held);
  for (const HeldPtr& job : jobs) {
    pass_fate_on(*job, MessageFate::returned);
    job->begun = false;
  }
  release(jobs);
}

/// Under the lock. Sends may have to wait for room, so their job's lease is still extended.
void WorkerDriver::begin_settlement(const HeldPtr& held, const Decision& decision) {
  held->settled = true;
  if (decision.outcome.sends != nullptr) {
    check_leases_at(leases_->take_over(held));
  } else {
    leases_->forget(held);
  }
  ++progress_.requests;
  ++progress_.settling;
  progress_.rerunning += decision.runs_singly ? 1U : 0U;
  progress_.leaving += held->is_leaving ? 1U : 0U;
}

/// Under the lock.
void WorkerDriver::end_settlement(Held& held, std::optional<MessageFate> fate) {
  PEERQ_ASSERT(held.settled && progress_.settling > 0);
  --progress_.requests;
  --progress_.settling;
  progress_.leaving -= held.is_leaving ? 1U : 0U;
  held_.erase(held);
  if (!fate) return;
  intake_.window().forget(held.delivery);
  pass_fate_on(held, *fate);
}

void WorkerDriver::settle(const HeldPtr& held, const Decision& decision, SettleAnswer answer) {
  auto settled = [this, pending = Pending(*this), held, is_rerunning = decision.runs_singly,
                  answer = std::move(answer)](const Settlement& settlement) mutable {
    pending.end([&] {
      if (!answer && settlement.error.code != errc::ok) report(settlement.error);
      Lock lock(mutex_);
      if (held->is_leaving) note_delete(held->since);
      if (answer) --progress_.awaited;
      if (is_rerunning) --progress_.rerunning;
      if (settlement.runs_singly) {
        end_settlement(*held, std::nullopt);
        run_again(held);
      } else {
        end_settlement(*held, settlement.fate);
      }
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
  const std::size_t ready = order_.ready();
  order_.finish(held);
  if (order_.ready() > ready) watch_window(now());
}

/// Under the lock, before the settlement ends.
void WorkerDriver::note_delete(SteadyTime sent_at) {
  const SteadyTime time = now();
  intake_.window().note_delete(time - sent_at);
  if (order_.ready() > 0 && free_handlers() > 0 && startable() == 0) intake_.window().note_stall(time);
}

/// Under the lock.
void WorkerDriver::flush_deletes() {
  outbox_.flush();
  if (!unsent_failures_.empty())
    due().settlements.append_range(std::exchange(unsent_failures_, {}) | std::views::as_rvalue);
  if (unsent_.empty()) return;
  HeldList& deletes = due().deletes;
  if (deletes.empty()) return deletes.swap(unsent_);
  deletes.append_range(std::exchange(unsent_, {}));
}

void WorkerDriver::send_deletes(HeldList messages) {
  if (messages.size() > limits::batch_max) {
    for (const auto& part : messages | std::views::chunk(limits::batch_max))
      send_deletes(HeldList(std::from_range, part));
    return;
  }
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
      for (std::size_t i = 0; i < batch.size(); ++i) {
        Held& held = *batch[i];
        const bool has_fate = results && held.group_lease() != nullptr;
        end_settlement(held, has_fate ? fate_of_delete(held.delivery, (*results)[i]) : MessageFate::unknown);
      }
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
      if ((*next)->begun || (*next)->is_rerun)
        seen.push_back(batch.size());  // `release` has made the flag final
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
