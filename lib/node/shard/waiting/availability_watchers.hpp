#pragma once
// Answers `Question::available` (see `Availability`). The question takes no lease and needs no entry.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "shard/waiting/receive_waiters.hpp"

namespace peerq::node {

/// **Thread** the strand.
class AvailabilityWatchers {
 public:
  using Query = std::shared_ptr<QueryRequest>;

  AvailabilityWatchers(Context& context, const Replica& replica, ReceiveWaiters& receivers) noexcept
      : context_(context), replica_(replica), receivers_(receivers) {}

  /// Lets the query wait, or returns its result without finishing it.
  std::optional<Error> admit(const Query& query);
  /// The queue may have messages.
  void wake(QueueId queue);
  /// Answers as many watches of a woken queue as it has messages, oldest first, and those that have expired.
  void poll();
  SteadyTime next_deadline() const noexcept { return next_deadline_; }
  void cancel(const QueryRequest& query);
  void queue_deleted(QueueId queue);
  /// Removes all watches.
  std::vector<Query> take_all();

 private:
  struct Watch {
    Query query;
    SteadyTime until;
  };
  /// A queue has at most about one watch per peer.
  struct Watched {
    std::deque<Watch> watches;
    SteadyTime check_at = SteadyTime::never();
  };

  void answer(QueueId queue, Watched& watched);

  Context& context_;
  const Replica& replica_;
  ReceiveWaiters& receivers_;
  std::map<QueueId, Watched> queues_;
  /// No later than any `until` or `check_at`.
  SteadyTime next_deadline_ = SteadyTime::never();
};

}  // namespace peerq::node
