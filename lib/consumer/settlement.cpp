#include "consumer/settlement.hpp"

#include <algorithm>
#include <exception>
#include <memory>
#include <string>
#include <system_error>
#include <utility>

#include "api/queue/settle.hpp"
#include "consumer/failed_jobs.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

using SettlementAnswer = UniqueFunction<void(const Settlement&)>;

bool is_failure(const Outcome& outcome) {
  return outcome.kind == Outcome::Kind::retry || outcome.kind == Outcome::Kind::reject;
}

bool is_removal(OwnSettlement own) { return own >= OwnSettlement::erase && own <= OwnSettlement::reject; }

/// For a handler that did not say whether it succeeded.
Outcome implied_outcome(OwnSettlement own, Interruption interruption) {
  if (interruption == Interruption::consumer_stopped) return release;
  if (interruption == Interruption::lease_lost) return retry(lost_lease_reason);
  if (own != OwnSettlement::transaction) return done;
  return retry("the handler's transaction did not take effect");
}

/// The outermost of peerq's errors in an exception and those nested in it, or `ok`.
Error error_in_exception(std::exception_ptr exception) {
  while (exception) {
    try {
      std::rethrow_exception(std::exchange(exception, nullptr));
    } catch (const BadResult& bad) {
      return bad.error();
    } catch (const Error& error) {
      return error;
    } catch (const std::system_error& error) {
      return own_code_of(error.code());
    } catch (const std::nested_exception& outer) {
      exception = outer.nested_ptr();
    } catch (...) {
      break;
    }
  }
  return {};
}

/// Whether a shutdown ends calls with this error.
bool is_interrupted_call(errc code) {
  return code == errc::cancelled || code == errc::closed || code == errc::outcome_unknown;
}

/// Another receiver may have taken the group after the lease lapsed, and deleted the message.
MessageFate fate_of_missing(const Delivery& delivery) {
  return delivery.lease_left() > Milliseconds(0) ? MessageFate::removed : MessageFate::unknown;
}

auto on_deleted(const Delivery& delivery, SettlementAnswer answer) {
  return [delivery, answer = std::move(answer)](const Result<Deleted>& result) mutable {
    answer({fate_of_delete(delivery, result), result.error()});
  };
}

/// `refusal` is reported even if the message returns.
void return_message(const Delivery& delivery, FailedJob job, SettlementAnswer answer, Error refusal = {}) {
  auto returned = [delivery, answer = std::move(answer),
                   refusal = std::move(refusal)](const ReturnedJobs& results) mutable {
    const Result<Returned>& result = results.front();
    if (was_cancelled(delivery)) return answer({MessageFate::unknown});
    answer(result ? Settlement{MessageFate::returned, refusal} : Settlement{.error = result.error()});
  };
  return_failed_jobs(Access::queue(Access::state(delivery)->queue), {&delivery, 1}, std::move(job),
                     std::move(returned));
}

/// A full disk may refuse a reject. The message then returns as after a failure, instead of staying leased.
auto on_rejected(const Delivery& delivery, const std::string& reason, SettlementAnswer answer) {
  return [delivery, reason, answer = std::move(answer)](const Result<Deleted>& result) mutable {
    if (result.error() == errc::storage_full)
      return return_message(delivery, {.end = JobEnd::counted, .reason = reason}, std::move(answer),
                            result.error());
    on_deleted(delivery, std::move(answer))(result);
  };
}

void apply_outcome(const Queue& queue, const Delivery& delivery, const Decision& decision,
                   SettlementAnswer answer) {
  if (decision.runs_singly) return answer({.runs_singly = true});
  const Outcome& outcome = decision.outcome;
  PEERQ_ASSERT(outcome.sends == nullptr);
  constexpr RunOn where = RunOn::any_thread;
  switch (outcome.kind) {
    case Outcome::Kind::done:
      if (outcome.result.empty())
        return queue.erase_async(delivery, on_deleted(delivery, std::move(answer)), where);
      return queue.done_async(delivery, outcome.result, {}, on_deleted(delivery, std::move(answer)), where);
    case Outcome::Kind::reject:
      return queue.reject_async(delivery, outcome.reason,
                                on_rejected(delivery, outcome.reason, std::move(answer)), where);
    case Outcome::Kind::release:
      return return_message(delivery,
                            {.end = JobEnd::stopped, .delay = std::max(outcome.delay, Milliseconds(0))},
                            std::move(answer));
    case Outcome::Kind::retry: break;
  }
  FailedJob job{.end = decision.is_held_back ? JobEnd::held_back : JobEnd::counted, .reason = outcome.reason};
  if (outcome.delay >= Milliseconds(0)) job.delay = outcome.delay;
  return_message(delivery, std::move(job), std::move(answer));
}

}  // namespace

Decision decide(const Delivery& delivery, const Verdict& verdict, const HandlerEnd& end) {
  const Interruption interruption = end.interruption;
  Decision decision{.outcome = {}, .own = Access::state(delivery)->own_settlement.load()};
  if (was_cancelled(delivery)) {
    decision.outcome = done;  // the message is gone, so the delete changes nothing
    return decision;
  }
  // Cancellation ends a coroutine with an exception, which is not the handler's fault.
  const bool was_stopped = end.is_coroutine && interruption == Interruption::consumer_stopped;
  if (verdict.exception && !was_stopped) {
    decision.outcome = retry(text_of_exception(verdict.exception));
  } else {
    decision.outcome = verdict.outcome ? *verdict.outcome : implied_outcome(decision.own, interruption);
  }
  bool is_too_large = false;
  if (decision.outcome.kind == Outcome::Kind::retry) {
    const Error error = verdict.exception ? error_in_exception(verdict.exception) : verdict.error;
    const JobEnd cause = interruption == Interruption::lease_lost ? JobEnd::counted
                                                                  : resolve_job_end(delivery, JobEnd::failed);
    decision.is_held_back = cause == JobEnd::held_back;
    is_too_large = cause == JobEnd::too_large;
    if (is_too_large) decision.outcome = reject(Access::state(delivery)->back_pressure.error().text());
    const bool is_stopping = interruption == Interruption::consumer_stopped ||
                             Access::state(delivery)->queue->consumer_stop.stop_requested();
    if (is_stopping && (decision.is_held_back || is_interrupted_call(error.code))) decision.outcome = release;
    if (end.was_told_to_stop && verdict.is_unexplained) decision.outcome = release;
  } else if (decision.outcome.kind == Outcome::Kind::release && interruption == Interruption::lease_lost) {
    decision.outcome =
        retry_in(std::min<Milliseconds>(decision.outcome.delay, limits::delay_max), lost_lease_reason);
  }
  const bool is_reported =
      verdict.outcome || verdict.exception || is_too_large || decision.own <= OwnSettlement::receipt;
  decision.failed = (is_reported && is_failure(decision.outcome) && !decision.is_held_back) ||
                    decision.own == OwnSettlement::nack || decision.own == OwnSettlement::reject;
  if (decision.outcome.kind == Outcome::Kind::done && decision.own >= OwnSettlement::reject) {
    decision.outcome = retry("the handler's nack, release or reject did not take effect");
  }
  if (decision.outcome.sends == nullptr) return decision;
  const bool is_unsettled = decision.own != OwnSettlement::erase && decision.own < OwnSettlement::reject &&
                            !Access::state(delivery)->settled_as.load();
  if (is_unsettled && has_sends(verdict)) {
    decision.own = OwnSettlement::none;  // the transaction checks the lease
  } else {
    decision.outcome.sends = nullptr;
  }
  return decision;
}

Decision decide_in_batch(const Delivery& delivery, const Verdict& verdict, const HandlerEnd& end) {
  // The sends may include those of the cancelled job, so their transaction must fail.
  if (was_cancelled(delivery) && has_sends(verdict)) return {.outcome = *verdict.outcome};
  Decision decision = decide(delivery, verdict, end);
  const bool is_to_blame =
      end.interruption == Interruption::lease_lost || decision.own >= OwnSettlement::reject;
  if (!is_failure(decision.outcome) || decision.is_held_back || is_to_blame) return decision;
  return {.outcome = release, .own = decision.own, .runs_singly = true};
}

MessageFate fate_of_delete(const Delivery& delivery, const Result<Deleted>& result) {
  if (!result) return MessageFate::unknown;
  if (result->group_parked) return MessageFate::returned;
  return result->already_gone ? fate_of_missing(delivery) : MessageFate::removed;
}

void apply_decision(const Queue& queue, const Delivery& delivery, const Decision& decision,
                    SettlementAnswer answer) {
  if (decision.own == OwnSettlement::none) return apply_outcome(queue, delivery, decision, std::move(answer));
  if (const auto fate = Access::state(delivery)->settled_as.load()) return answer({*fate});
  // A delete succeeds even after a nack (S32), but an extension succeeds only while the lease is live. So an
  // extension tells whether a settlement took effect whose success this process has not seen.
  auto probed = [queue, delivery, decision,
                 answer = std::move(answer)](const Result<Extended>& live) mutable {
    const errc code = live.error().code;
    // The handler only read the receipt, and the lease ran out by itself.
    const bool has_lapsed = code == errc::lease_expired && decision.own == OwnSettlement::receipt &&
                            !decision.runs_singly && delivery.lease_left() <= Milliseconds(0);
    if (live || has_lapsed) return apply_outcome(queue, delivery, decision, std::move(answer));
    if (code == errc::message_not_found && is_removal(decision.own))
      return answer({fate_of_missing(delivery)});
    answer({.error = has_lease_ended(code) ? Error() : live.error()});
  };
  const Milliseconds length = std::max(Access::state(delivery)->lease_length, Milliseconds(1));
  queue.extend_async(delivery, length, std::move(probed), RunOn::any_thread);
}

Queue with_consumer_role(const Queue& queue, bool is_of_consumer) {
  auto handle = std::make_shared<QueueHandle>(*Access::handle(queue));
  handle->is_of_consumer = is_of_consumer;
  if (is_of_consumer) {
    handle->consumer_stop = std::stop_source();
    handle->free_retries = std::make_shared<FreeRetries>();
  }
  return Access::queue(std::move(handle));
}

bool has_lease_ended(errc code) {
  return code == errc::lease_expired || code == errc::stale_receipt || code == errc::message_not_found;
}

bool ends_consumer(errc code) {
  return code == errc::closed || code == errc::queue_deleted || code == errc::queue_not_found ||
         code == errc::node_failed || code == errc::corrupt || code == errc::forked ||
         code == errc::version_mismatch;
}

std::string text_of_exception(const std::exception_ptr& exception) {
  try {
    std::rethrow_exception(exception);
  } catch (const std::exception& error) {
    return error.what();
  } catch (...) {
    return "an exception of unknown type";
  }
}

}  // namespace peerq::detail
