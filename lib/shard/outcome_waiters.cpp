// Who waits for what becomes of a message (S77). The outcome is durable; the waiting is not: after a restart
// it is asked for again.

#include <algorithm>

#include "node/core.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {

void Core::admit_outcome(const std::shared_ptr<Request>& request, Shard& shard) {
  auto outcome = std::static_pointer_cast<OutcomeRequest>(request);
  // Who asks has a right to this queue, not to what was sent to others of the shard.
  if (outcome->id.incarnation != outcome->queue) return finish(request, Error(errc::message_not_found));
  if (answer_outcome(shard, *outcome)) return finish(request, std::move(outcome->failure));
  if (shard.outcome_waiters.size() >= limits::waiters_max) {
    return finish(request, engine::limit_reached(limits::waiters_max, "calls waiting for an outcome"));
  }
  request->stage = Stage::waiting;
  outcome->place = ++shard.last_place;
  shard.waits.emplace(std::pair(outcome->deadline, outcome->place), outcome.get());
  shard.outcome_waiters.emplace(std::pair(outcome->id, outcome->place), std::move(outcome));
}

/// False while it is open.
bool Core::answer_outcome(Shard& shard, OutcomeRequest& request) {
  auto found = shard.queues->outcome(request.id);
  if (found && found->fate == engine::Fate::open) return false;
  if (!found) {
    request.failure = found.error();
    return true;
  }
  request.outcome = std::move(*found);
  return true;
}

/// An entry has settled these.
void Core::wake_outcomes(Shard& shard) {
  for (const MessageId id : shard.effects.outcomes) {
    auto at = shard.outcome_waiters.lower_bound({id, 0});
    while (at != shard.outcome_waiters.end() && at->first.first == id) {
      const auto request = (at++)->second;
      if (answer_outcome(shard, *request)) end_outcome(shard, *request, std::move(request->failure));
    }
  }
}

void Core::end_outcome(Shard& shard, const OutcomeRequest& waiting, Error error) {
  const auto request = shard.outcome_waiters.extract({waiting.id, waiting.place}).mapped();
  shard.waits.erase({request->deadline, request->place});
  finish(request, std::move(error));
}

void Core::end_outcomes(Shard& shard, const Error& error) {
  while (!shard.outcome_waiters.empty()) {
    end_outcome(shard, *shard.outcome_waiters.begin()->second, error);
  }
}

}  // namespace peerq::node
