#pragma once
// Answers the queries `CountAvailable` and `WatchQueues`. A router uses them to find out whether a part of a
// queue has messages. Such a query takes no lease and needs no log entry. A query that waits for a message is
// a *watch*.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "node/shard/waiting/receive_waiters.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class AvailabilityWatchers {
 public:
  using Query = std::shared_ptr<QueryRequest>;

  AvailabilityWatchers(Context& context, const Replica& replica, ReceiveWaiters& receivers) noexcept
      : context_(context), replica_(replica), receivers_(receivers) {}

  /// Makes the query wait, and returns nothing. If the query can be answered at once, returns its result
  /// instead, and the caller must finish the query.
  std::optional<Error> admit(const std::shared_ptr<QueryOf<CountAvailable>>& query);
  /// Makes a joint watch wait, or finishes it at once. A joint watch covers several queues.
  void admit_joint(const std::shared_ptr<QueryOf<WatchQueues>>& query);
  /// Records that the queue may have messages, so that the next `poll` checks its watches.
  void wake(QueueId queue);
  /// For each woken queue, answers as many watches as the queue has messages, oldest watch first. Also
  /// finishes the watches that have expired. Call it once `next_deadline` has passed.
  void poll();
  SteadyTime next_deadline() const noexcept { return next_deadline_; }
  void cancel(const QueryRequest& query);
  void queue_deleted(QueueId queue);
  /// Removes and returns all watches.
  std::vector<Query> take_all();

 private:
  struct Watch {
    Query query;
    SteadyTime until;
    std::vector<QueueId> queues;
  };

  void add(const Query& query, Milliseconds wait, std::vector<QueueId> queues);
  Watch remove(std::uint64_t position);
  std::vector<std::uint64_t> oldest_of(QueueId queue, std::uint64_t max) const;
  void answer(QueueId queue);
  void report(std::uint64_t position, QueueId queue, std::uint64_t count, errc code);

  Context& context_;
  const Replica& replica_;
  ReceiveWaiters& receivers_;
  /// The watches by `Request::wait_position`, which puts the oldest first. The two sets below index the same
  /// watches.
  std::map<std::uint64_t, Watch> watches_;
  std::set<std::pair<QueueId, std::uint64_t>> by_queue_;
  std::set<std::pair<SteadyTime, std::uint64_t>> by_deadline_;
  std::uint64_t last_position_ = 0;
  /// The time at which to count each queue's messages again. A queue is listed only if it was just woken, or
  /// if its messages were just reported to a watch.
  std::map<QueueId, SteadyTime> checks_;
  /// A time that is no later than any time in `by_deadline_` or `checks_`.
  SteadyTime next_deadline_ = SteadyTime::never();
};

}  // namespace peerq::node
