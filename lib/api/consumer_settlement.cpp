#include "api/consumer_settlement.hpp"

#include <algorithm>
#include <exception>
#include <string>
#include <utility>

namespace peerq::detail {

namespace {

using SettlementAnswer = UniqueFunction<void(const Settlement&)>;

std::string text_of_exception(const std::exception_ptr& exception) {
  try {
    std::rethrow_exception(exception);
  } catch (const std::exception& error) {
    return error.what();
  } catch (...) {
    return "an exception of unknown type";
  }
}

bool is_failure(const Outcome& outcome) {
  return outcome.kind == Outcome::Kind::retry || outcome.kind == Outcome::Kind::reject;
}

bool is_removal(OwnSettlement own) { return own >= OwnSettlement::erase && own <= OwnSettlement::reject; }

/// For a handler that did not say whether it succeeded.
Outcome implied_outcome(OwnSettlement own, Interruption interruption) {
  if (interruption == Interruption::consumer_stopped) return release;
  if (interruption == Interruption::lease_lost) return retry("the lease was lost while the handler ran");
  return own == OwnSettlement::transaction ? retry("the handler's transaction did not take effect") : done;
}

/// Another receiver may have taken the group after the lease lapsed, and deleted the message.
MessageFate fate_of_missing(const Delivery& delivery) {
  return delivery.lease_left() > Milliseconds(0) ? MessageFate::removed : MessageFate::unknown;
}

auto on_deleted(const Delivery& delivery, SettlementAnswer answer) {
  return [delivery, answer = std::move(answer)](const Result<Deleted>& result) mutable {
    if (!result) return answer({.error = result.error()});
    answer({result->already_gone ? fate_of_missing(delivery) : MessageFate::removed});
  };
}

auto on_returned(SettlementAnswer answer) {
  return [answer = std::move(answer)](const Result<Returned>& result) mutable {
    answer(result ? Settlement{MessageFate::returned} : Settlement{.error = result.error()});
  };
}

void apply_outcome(const Queue& queue, const Delivery& delivery, const Outcome& outcome,
                   SettlementAnswer answer) {
  switch (outcome.kind) {
    case Outcome::Kind::done:
      if (outcome.result.empty()) return queue.erase_async(delivery, on_deleted(delivery, std::move(answer)));
      return queue.done_async(delivery, outcome.result, {}, on_deleted(delivery, std::move(answer)));
    case Outcome::Kind::reject:
      return queue.reject_async(delivery, outcome.reason, on_deleted(delivery, std::move(answer)));
    case Outcome::Kind::release: return queue.release_async(delivery, on_returned(std::move(answer)));
    case Outcome::Kind::retry: break;
  }
  NackOptions options{.delay = {}, .reason = outcome.reason};
  if (outcome.delay >= Milliseconds(0)) options.delay = outcome.delay;
  queue.nack_async(delivery, options, on_returned(std::move(answer)));
}

}  // namespace

bool Decision::returns_message() const noexcept {
  if (own > OwnSettlement::receipt) return !is_removal(own);
  return outcome.kind == Outcome::Kind::retry || outcome.kind == Outcome::Kind::release;
}

Decision decide(const Delivery& delivery, const Verdict& verdict, Interruption interruption,
                bool is_coroutine) {
  Decision decision{.outcome = {}, .own = Access::state(delivery)->own_settlement.load()};
  // Cancellation ends a coroutine with an exception, which is not the handler's fault.
  const bool was_cancelled = is_coroutine && interruption == Interruption::consumer_stopped;
  if (verdict.exception && !was_cancelled) {
    decision.outcome = retry(text_of_exception(verdict.exception));
  } else {
    decision.outcome = verdict.outcome ? *verdict.outcome : implied_outcome(decision.own, interruption);
  }
  const bool is_reported = verdict.outcome || verdict.exception || decision.own <= OwnSettlement::receipt;
  decision.failed = (is_reported && is_failure(decision.outcome)) || decision.own == OwnSettlement::nack ||
                    decision.own == OwnSettlement::reject;
  if (decision.outcome.kind == Outcome::Kind::done && decision.own >= OwnSettlement::reject) {
    decision.outcome = retry("the handler's nack, release or reject did not take effect");
  }
  return decision;
}

void carry_out(const Queue& queue, const Delivery& delivery, const Decision& decision,
               SettlementAnswer answer) {
  if (decision.own == OwnSettlement::none)
    return apply_outcome(queue, delivery, decision.outcome, std::move(answer));
  // A delete succeeds even after a nack (S32), but an extension succeeds only while the lease is live. So an
  // extension tells whether the handler's own settlement took effect, wherever it was made.
  auto probed = [queue, delivery, decision,
                 answer = std::move(answer)](const Result<Extended>& live) mutable {
    if (live) return apply_outcome(queue, delivery, decision.outcome, std::move(answer));
    const errc code = live.error().code;
    if (code == errc::message_not_found && is_removal(decision.own))
      return answer({fate_of_missing(delivery)});
    const bool has_ended =
        code == errc::message_not_found || code == errc::lease_expired || code == errc::stale_receipt;
    answer({.error = has_ended ? Error() : live.error()});
  };
  const Milliseconds length = std::max(Access::state(delivery)->lease_length, Milliseconds(1));
  queue.extend_async(delivery, length, std::move(probed));
}

}  // namespace peerq::detail
