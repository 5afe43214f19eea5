#include "node/shard/waiting/outcome_waiters.hpp"

#include "peerq/engine/wording.hpp"

namespace peerq::node {

void OutcomeWaiters::admit(const Query& waiter) {
  Results& results = context_.results;
  // The message must belong to the query's queue, because the caller's rights were checked only for that
  // queue.
  if (waiter->query.id.incarnation != waiter->queue) return results.finish(waiter, errc::message_not_found);
  if (auto result = answer(*waiter)) return results.finish(waiter, std::move(*result));
  if (by_message_.size() >= limits::waiters_max)
    return results.finish(waiter, engine::limit_reached(limits::waiters_max, "calls waiting for an outcome"));
  waiter->move_to(Stage::waiting);
  waiter->wait_position = ++last_position_;
  by_deadline_.emplace(std::pair(waiter->deadline, waiter->wait_position), waiter.get());
  by_message_.emplace(std::pair(waiter->query.id, waiter->wait_position), waiter);
}

/// Fills in the query's answer and returns its result. Returns nothing while the message has no outcome.
std::optional<Error> OutcomeWaiters::answer(Waiter& waiter) const {
  auto found = replica_.queues->outcome(waiter.query.id);
  if (!found) return std::move(found).error();
  const auto requester = std::exchange(found->requester, std::nullopt);  // it is no part of an answer
  if (Error error = access_.check_outcome(*replica_.queues, waiter, requester, context_.upgrade_time);
      error != errc::ok)
    return error;
  if (found->fate == engine::Fate::open) return std::nullopt;
  waiter.result = std::move(*found);
  return Error();
}

void OutcomeWaiters::wake(MessageId message) {
  for (auto at = by_message_.lower_bound({message, 0});
       at != by_message_.end() && at->first.first == message;) {
    Waiter& waiter = *(at++)->second;
    if (auto result = answer(waiter)) end(waiter, std::move(*result));
  }
}

void OutcomeWaiters::end(const Waiter& waiter, Error error) {
  by_deadline_.erase({waiter.deadline, waiter.wait_position});
  context_.results.finish(by_message_.extract({waiter.query.id, waiter.wait_position}).mapped(),
                          std::move(error));
}

void OutcomeWaiters::expire() {
  while (!by_deadline_.empty() && next_deadline() <= context_.now)
    end(*by_deadline_.begin()->second, errc::timeout);
}

std::vector<OutcomeWaiters::Query> OutcomeWaiters::take_all() {
  std::vector<Query> all;
  for (auto& [key, waiter] : std::exchange(by_message_, {})) all.push_back(std::move(waiter));
  by_deadline_.clear();
  return all;
}

}  // namespace peerq::node
