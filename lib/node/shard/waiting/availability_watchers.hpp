#pragma once
// Answers `Question::available` (see `Availability`). The question takes no lease and needs no entry.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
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
  /// Lets a joint watch wait, or finishes it (call/joint_watch.hpp).
  void admit_joint(const Query& query);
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
    std::vector<QueueId> queues;
  };

  void add(const Query& query, std::vector<QueueId> queues);
  Watch remove(std::uint64_t position);
  std::vector<std::uint64_t> oldest_of(QueueId queue, std::uint64_t max) const;
  void answer(QueueId queue);
  void report(std::uint64_t position, QueueId queue, std::uint64_t count, errc code);

  Context& context_;
  const Replica& replica_;
  ReceiveWaiters& receivers_;
  /// By `Request::wait_position`, so oldest first. The two sets index the same watches.
  std::map<std::uint64_t, Watch> watches_;
  std::set<std::pair<QueueId, std::uint64_t>> by_queue_;
  std::set<std::pair<SteadyTime, std::uint64_t>> by_deadline_;
  std::uint64_t last_position_ = 0;
  /// When to count the messages of a queue again. It has only queues that have just been woken or reported.
  std::map<QueueId, SteadyTime> checks_;
  /// No later than any deadline or check.
  SteadyTime next_deadline_ = SteadyTime::never();
};

}  // namespace peerq::node
