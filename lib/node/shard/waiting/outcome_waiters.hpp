#pragma once
// Holds the calls that wait for the outcome of a message (S77). The outcome is stored in the shard's state,
// but the waiting calls exist only in memory.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "node/shard/access_control.hpp"
#include "node/shard/replica.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class OutcomeWaiters {
 public:
  using Waiter = QueryOf<AwaitOutcome>;
  using Query = std::shared_ptr<Waiter>;

  OutcomeWaiters(Context& context, const AccessControl& access, const Replica& replica) noexcept
      : context_(context), access_(access), replica_(replica) {}

  /// Answers the query, or makes it wait.
  void admit(const Query& waiter);
  /// Answers the queries that wait for the message, if it has an outcome now.
  void wake(MessageId message);
  /// Ends a waiting query.
  void end(const Waiter& waiter, Error error);
  void expire();
  SteadyTime next_deadline() const noexcept {
    return by_deadline_.empty() ? SteadyTime::never() : by_deadline_.begin()->first.first;
  }
  /// Removes and returns all waiting queries.
  std::vector<Query> take_all();

 private:
  std::optional<Error> answer(Waiter& waiter) const;

  Context& context_;
  const AccessControl& access_;
  const Replica& replica_;
  /// Each of these two maps holds every waiting query. The second part of each key is the query's
  /// `wait_position`.
  std::map<std::pair<MessageId, std::uint64_t>, Query> by_message_;
  std::map<std::pair<SteadyTime, std::uint64_t>, const Waiter*> by_deadline_;
  std::uint64_t last_position_ = 0;
};

}  // namespace peerq::node
