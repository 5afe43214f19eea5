// WorkerDriver: committing the sends that handlers have returned (S127).

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/queue/outgoing.hpp"
#include "api/queue/settle.hpp"
#include "api/queue/transact.hpp"
#include "consumer/driver.hpp"

namespace peerq::detail {

namespace {

/// A wait for room is logged and renewed after this long.
constexpr std::chrono::seconds room_wait{60};

Refusal refusal_of(const Shipment& shipment, const Error& error) {
  if (error == errc::storage_full) return Refusal::disk_full;
  if (error == errc::cancelled && shipment.wait.stop_possible()) return Refusal::lacks_room;
  const bool is_unavailable = error == errc::timeout || error == errc::no_quorum ||
                              error == errc::unreachable || error == errc::closed || error == errc::forked;
  if (is_unavailable || error.happened() != Happened::no) return Refusal::not_settled;
  if (shipment.work.size() > 1) return Refusal::of_several;
  const HeldList& jobs = shipment.work.front().jobs;
  const RefusedTransaction::Cause cause = Access::state(jobs.front()->delivery)->back_pressure.cause();
  if (cause == RefusedTransaction::Cause::back_pressure) return Refusal::lacks_room;
  if (jobs.size() > 1) return Refusal::of_batch;
  if (has_lease_ended(error.code)) return Refusal::not_settled;
  return cause == RefusedTransaction::Cause::too_large ? Refusal::too_large : Refusal::of_job;
}

/// A worker that `goes_on` pauses before it returns a job that is held back (S94).
Decision decision_after(Refusal refusal, const Error& error, bool goes_on) {
  if (refusal == Refusal::of_job) return {.outcome = retry(error.text()), .failed = true};
  if (refusal == Refusal::too_large) return {.outcome = reject(error.text()), .failed = true};
  // One lease of the batch may have ended, so each is checked first.
  if (refusal == Refusal::of_batch)
    return {.outcome = release, .own = OwnSettlement::transaction, .runs_singly = true};
  if (refusal == Refusal::not_settled || !goes_on) return {.outcome = release};
  return {.outcome = retry(error.text()), .is_held_back = true};
}

/// Whether the work sends more to its own queue than it deletes.
bool adds_to(const Queue& own, const FinishedWork& work) {
  std::size_t messages = 0;
  std::size_t sent_bytes = 0;
  for (const auto& [target, message] : Access::sends(*work.outcome.sends)) {
    if (Access::handle(target)->id != Access::handle(own)->id) continue;
    ++messages;
    sent_bytes += size_of(message.body, message.options);
  }
  std::size_t deleted_bytes = 0;
  for (const HeldPtr& job : work.jobs)
    deleted_bytes += size_of(job->delivery.body(), job->delivery.attributes());
  return messages > work.jobs.size() || sent_bytes > deleted_bytes;
}

}  // namespace

void WorkerDriver::ship(Shipment shipment) {
  const Transaction transaction = shipment.transaction();
  TransactOptions options{.wait_for_room = shipment.wait.stop_possible(), .stop = shipment.wait};
  if (options.wait_for_room) options.timeout = room_wait;
  auto answer = [this, pending = Pending(*this), sent_at = now(),
                 sent = std::move(shipment)](const Result<std::vector<Sent>>& result) mutable {
    pending.end([&] {
      if (result) return committed(sent, sent_at);
      refused(std::move(sent), result.error(), sent_at);
    });
  };
  transact_for_consumer(queue_, transaction, std::move(options), std::move(answer));
}

void WorkerDriver::committed(const Shipment& shipment, SteadyTime sent_at) {
  Lock lock(mutex_);
  if (shipment.wait.stop_possible()) {
    intake_.window().note_stall(now());
  } else {
    note_delete(sent_at);
  }
  outbox_.end(shipment, errc::ok);
  for (const FinishedWork& work : shipment.work) {
    for (const HeldPtr& job : work.jobs) {
      leases_->forget(job);
      end_settlement(*job, MessageFate::removed);
    }
  }
  advance(lock);
}

void WorkerDriver::refused(Shipment shipment, const Error& error, SteadyTime sent_at) {
  const Refusal refusal = refusal_of(shipment, error);
  const FinishedWork& first = shipment.work.front();
  if (refusal == Refusal::lacks_room && error == errc::queue_full && now() >= sent_at + room_wait / 2) {
    node().warn(fmt::format("queue {}: its worker is held back: {}", queue_.name(), error.text()));
  } else if (refusal == Refusal::of_batch) {
    node().warn(
        fmt::format("queue {}: the {} jobs of a batch run again singly, because its sends were refused: {}",
                    queue_.name(), first.jobs.size(), error.text()));
  } else if (refusal == Refusal::not_settled) {
    report({error.code, fmt::format("a job's delete and sends have failed: {}", error.text())});
  }
  const bool adds_to_own = refusal == Refusal::lacks_room && adds_to(queue_, first);

  Lock lock(mutex_);
  if (adds_to_own) due().reads_options = true;  // for the next refusal, if the queue has become bounded
  // If its own queue is the full one, only the jobs behind it can make room.
  const bool may_wait = !adds_to_own || !intake_.window().is_bounded();
  if (refusal == Refusal::of_several) {
    outbox_.divide(std::move(shipment), error.code);
  } else if (refusal == Refusal::lacks_room && may_wait) {
    const bool was_stopped = shipment.wait.stop_requested();
    outbox_.hold_back(std::move(shipment));
    if (was_stopped || !may_wait_for_room()) {
      for (const FinishedWork& work : outbox_.take_waiting()) settle_refused(work, refusal, error);
    }
  } else {
    outbox_.end(shipment, error.code);
    for (const FinishedWork& work : shipment.work) settle_refused(work, refusal, error);
  }
  lock.unlock();
  advance_later();  // a refusal can come inside the call, and so can the next one
}

bool WorkerDriver::may_wait_for_room() const {
  return !progress_.is_stopping && handlers_ > 0 && now() < outbox_.latest_return();
}

/// Under the lock. The jobs must return while their leases last, or they would use an attempt.
void WorkerDriver::review_wait_for_room() {
  limit_waiting(now());
  if (may_wait_for_room()) return check_at(std::min(outbox_.latest_return(), now() + room_wait));
  if (!outbox_.wait_source().stop_requested()) due().room_wait = outbox_.wait_source();
}

/// Under the lock, for work that has left the outbox.
void WorkerDriver::settle_refused(const FinishedWork& work, Refusal refusal, const Error& error) {
  const Decision decision = decision_after(refusal, error, !progress_.is_stopping && handlers_ > 0);
  if (decision.is_held_back) close_window();
  for (const HeldPtr& job : work.jobs) {
    leases_->forget(job);
    if (refusal == Refusal::not_settled) {
      end_settlement(*job, MessageFate::unknown);
      continue;
    }
    if (std::exchange(job->is_leaving, false)) --progress_.leaving;
    if (decision.runs_singly) ++progress_.rerunning;
    if (decision.failed) {
      ++progress_.failed;
      intake_.window().note_failure(job->delivery);
    }
    due().settlements.push_back({job, decision});
  }
}

}  // namespace peerq::detail
