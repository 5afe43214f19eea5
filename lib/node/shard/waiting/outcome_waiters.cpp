#include "node/shard/waiting/outcome_waiters.hpp"

#include "peerq/engine/wording.hpp"

namespace peerq::node {

void OutcomeWaiters::admit(const Query& query) {
  Results& results = context_.results;
  // The message must belong to the query's queue, because the caller's rights were checked only for that
  // queue.
  if (query->ask.id.incarnation != query->queue) return results.finish(query, errc::message_not_found);
  if (auto result = answer(*query)) return results.finish(query, std::move(*result));
  if (by_message_.size() >= limits::waiters_max)
    return results.finish(query, engine::limit_reached(limits::waiters_max, "calls waiting for an outcome"));
  query->move_to(Stage::waiting);
  query->wait_position = ++last_position_;
  by_deadline_.emplace(std::pair(query->deadline, query->wait_position), query.get());
  by_message_.emplace(std::pair(query->ask.id, query->wait_position), query);
}

/// Fills in the query's answer and returns its result. Returns nothing while the message has no outcome.
std::optional<Error> OutcomeWaiters::answer(QueryRequest& query) const {
  auto found = replica_.queues->outcome(query.ask.id);
  if (!found) return std::move(found).error();
  const auto requester = std::exchange(found->requester, std::nullopt);  // it is no part of an answer
  if (Error error = access_.check_outcome(*replica_.queues, query, requester, context_.upgrade_time);
      error != errc::ok)
    return error;
  if (found->fate == engine::Fate::open) return std::nullopt;
  query.answer.outcome = std::move(*found);
  return Error();
}

void OutcomeWaiters::wake(MessageId message) {
  for (auto at = by_message_.lower_bound({message, 0});
       at != by_message_.end() && at->first.first == message;) {
    QueryRequest& query = *(at++)->second;
    if (auto result = answer(query)) end(query, std::move(*result));
  }
}

void OutcomeWaiters::end(const QueryRequest& query, Error error) {
  by_deadline_.erase({query.deadline, query.wait_position});
  context_.results.finish(by_message_.extract({query.ask.id, query.wait_position}).mapped(),
                          std::move(error));
}

void OutcomeWaiters::expire() {
  while (!by_deadline_.empty() && next_deadline() <= context_.now)
    end(*by_deadline_.begin()->second, errc::timeout);
}

std::vector<OutcomeWaiters::Query> OutcomeWaiters::take_all() {
  std::vector<Query> all;
  for (auto& [key, query] : std::exchange(by_message_, {})) all.push_back(std::move(query));
  by_deadline_.clear();
  return all;
}

}  // namespace peerq::node
