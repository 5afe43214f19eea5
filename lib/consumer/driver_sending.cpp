// WorkerDriver: committing the sends that handlers have returned (S127).

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "api/queue/outgoing.hpp"
#include "api/queue/settle.hpp"
#include "api/queue/transact.hpp"
#include "consumer/driver.hpp"

namespace peerq::detail {

namespace {

/// A wait for room is logged and renewed after this long.
constexpr std::chrono::seconds room_wait{60};

/// Whether a transaction with the work of other jobs might not get this error.
bool may_be_caused_by_job(const Error& error) {
  const bool is_unavailable = error == errc::timeout || error == errc::no_quorum ||
                              error == errc::unreachable || error == errc::closed || error == errc::forked;
  return !is_unavailable && error.happened() == Happened::no;
}

RefusedTransaction::Cause cause_of_refusal(const Shipment& shipment, const Error& error) {
  if (error == errc::cancelled && shipment.wait.stop_possible())
    return RefusedTransaction::Cause::back_pressure;
  return Access::state(shipment.work.front().jobs.front()->delivery)->back_pressure.cause();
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
  const auto cause = cause_of_refusal(shipment, error);
  const bool is_single = shipment.work.size() == 1;
  const bool lacks_room = is_single && cause == RefusedTransaction::Cause::back_pressure;
  const bool fails_job = is_single && may_be_caused_by_job(error) && !has_lease_ended(error.code);
  const bool fails_batch = is_single && may_be_caused_by_job(error) && shipment.work.front().jobs.size() > 1;
  const bool is_divided = !is_single && may_be_caused_by_job(error);
  if (lacks_room && now() >= sent_at + room_wait / 2 && error == errc::queue_full)
    node().warn(fmt::format("queue {}: its worker is held back: {}", queue_.name(), error.text()));
  if (!lacks_room && !fails_job && !fails_batch && !is_divided)
    report({error.code, fmt::format("a job's delete and sends have failed: {}", error.text())});

  const bool adds_to_own = lacks_room && adds_to(queue_, shipment.work.front());

  Lock lock(mutex_);
  if (adds_to_own) due().reads_options = true;  // for the next refusal, if the queue has become bounded
  if (is_divided) {
    outbox_.divide(std::move(shipment), error.code);
  } else if (lacks_room && !(adds_to_own && intake_.window().is_bounded())) {
    const bool was_stopped = shipment.wait.stop_requested();
    outbox_.hold_back(std::move(shipment));
    if (was_stopped || !may_wait_for_room()) return_held_back(outbox_.take_waiting(), error);
  } else {
    outbox_.end(shipment, error.code);
    if (lacks_room) {
      // If its own queue is the full one, only the jobs behind it can make room.
      return_held_back({std::move(shipment.work.front())}, error);
    } else if (fails_batch) {
      settle_refused(shipment.work.front(),
                     {.outcome = peerq::release, .own = OwnSettlement::transaction, .runs_singly = true});
    } else if (fails_job) {
      const bool is_too_large = cause == RefusedTransaction::Cause::too_large;
      settle_refused(shipment.work.front(),
                     {.outcome = is_too_large ? reject(error.text()) : retry(error.text()), .failed = true});
    } else {
      for (const HeldPtr& job :
           shipment.work | std::views::transform(&FinishedWork::jobs) | std::views::join) {
        leases_->forget(job);
        end_settlement(*job, MessageFate::unknown);
      }
    }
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

/// Under the lock. A worker that goes on pauses first, as after any job that is held back (S94).
void WorkerDriver::return_held_back(const std::deque<FinishedWork>& work, const Error& error) {
  Decision decision{.outcome = peerq::release};
  if (!progress_.is_stopping && handlers_ > 0)
    decision = {.outcome = retry(error.text()), .is_held_back = true};
  close_window();
  for (const FinishedWork& one : work) settle_refused(one, decision);
}

/// Under the lock.
void WorkerDriver::settle_refused(const FinishedWork& work, const Decision& decision) {
  for (const HeldPtr& job : work.jobs) {
    leases_->forget(job);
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
