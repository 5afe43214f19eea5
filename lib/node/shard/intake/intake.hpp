#pragma once
// This folder holds a shard's admitted requests until they become part of a log entry. It decides in which
// order they are proposed, so that a busy queue cannot starve the other queues, and how long the next entry
// waits for more requests. The admission code (lib/node/loop) and the shard's own components add requests
// with `Intake::push`, and the `Batcher` takes them out. Everything runs on the shard's strand.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "call/inline.hpp"
#include "call/request.hpp"
#include "node/shard/intake/commit_delay.hpp"
#include "node/shard/intake/pending.hpp"
#include "node/shard/intake/queue_loads.hpp"
#include "node/shard/replica.hpp"

namespace peerq::node {

/// An index of the pending and proposed receives that have an *attempt id*. A caller sets this id so that it
/// can repeat a receive and get the same messages again (S21). A repeat must not be answered with "no
/// messages" while the original receive is still in flight. This index finds the original without a search of
/// all unapplied entries.
/// **Thread** the shard's strand.
class AttemptsInFlight {
 public:
  void add(const std::shared_ptr<Request>& request) {
    if (request == nullptr || request->kind != Kind::receive) return;
    const auto& receive = request->get<ReceiveRequest>();
    if (receive.attempt_id.empty() || !receive.several.empty()) return;
    const auto [first, last] = attempts_.equal_range({receive.queue, receive.attempt_id});
    // The receive may be listed already, because a receive that found nothing waits and is proposed again.
    if (std::any_of(first, last, [&](const auto& entry) { return entry.second.lock() == request; })) return;
    if (attempts_.size() >= sweep_at_) sweep();
    attempts_.emplace(std::pair(receive.queue, receive.attempt_id), request);
  }

  /// Returns whether a receive with this attempt id is pending or proposed. The result can stay true for a
  /// moment after the receive's entry was applied, but never becomes false before that.
  bool has(QueueId queue, const std::string& attempt_id) const {
    const auto [first, last] = attempts_.equal_range({queue, attempt_id});
    return std::any_of(first, last, [](const auto& entry) { return is_in_flight(entry.second); });
  }

  std::size_t size() const noexcept { return attempts_.size(); }

 private:
  static constexpr std::size_t sweep_at_least = 1'024;

  /// A log entry keeps its requests alive until it is applied, even if their callers have gone, so the weak
  /// pointer cannot expire too early.
  static bool is_in_flight(const std::weak_ptr<Request>& request) {
    const auto held = request.lock();
    return held != nullptr && held->stage != Stage::waiting;
  }
  void sweep() {
    std::erase_if(attempts_, [](const auto& entry) { return !is_in_flight(entry.second); });
    sweep_at_ = std::max(sweep_at_least, 2 * attempts_.size());
  }

  /// The receives, by queue and attempt id. Each repeat has its own element, because a repeat may end before
  /// the original receive does.
  std::multimap<std::pair<QueueId, std::string>, std::weak_ptr<Request>> attempts_;
  std::size_t sweep_at_ = sweep_at_least;
};

/// Shares the shard's throughput fairly among its queues. A queue is *heavy* if it causes much of the shard's
/// load (`QueueLoads`), and *light* otherwise. While the next commit is full or a checkpoint is overdue, the
/// sends to a heavy queue wait in a *backlog* (`Pending`), and other requests overtake them.
/// **Thread** the shard's strand.
class Intake {
 public:
  Intake(const Replica& replica, const ShardServices& services)
      : replica_(replica), context_(services.context), writer_(services.writer) {}

  /// Adds a request to the pending requests. `bytes` is its approximate size in an entry. If this peer is not
  /// the shard's active leader, the request is handed back to be forwarded instead.
  void push(RequestPointer request, std::size_t bytes = command_bytes);
  /// Returns the request that may be proposed next, or null.
  PEERQ_INLINE const Request* next() {
    return pending.next(pending.has_backlogs() && !pending.has_prompt() && admits_backlogs());
  }
  /// Removes and returns the request that `next` has returned.
  PEERQ_INLINE RequestPointer take_next() {
    return pending.has_prompt() ? pending.take_next() : take_from_backlog();
  }
  /// Records that an entry of a durable shard was applied `latency` after it was built, and that it has
  /// answered `answered` requests.
  void note_applied(std::chrono::nanoseconds latency, std::size_t answered) noexcept;
  /// Returns whether a heavy queue is being held back in favour of a light queue. Checkpoints should then be
  /// small, so that each occupies the disk only briefly. With full-sized checkpoints, the heavy queue would
  /// be up to a quarter faster, but the light queue's p99 latency would rise to about 40 ms.
  bool wants_small_checkpoints() const;

  Pending pending;
  AttemptsInFlight attempts;
  CommitDelay delay;
  /// Set this flag to build no more entries in the current step, so that other shards and new requests get a
  /// turn.
  bool yields = false;

 private:
  bool goes_to_backlog(const Request& request, std::size_t bytes);
  bool is_contended() const;
  bool awaits_checkpoint() const;
  bool admits_backlogs();
  RequestPointer take_from_backlog();

  const Replica& replica_;
  Context& context_;
  const LogWriter& writer_;
  QueueLoads loads_;
  /// The light queue that was used last, and the time until which it counts as in use.
  QueueId neighbour_;
  SteadyTime neighbour_until_;
  /// Until this time the backlogs count as in use, because a request was recently taken from one of them.
  SteadyTime backlog_until_;
  /// `commit_` identifies the latest commit that this object has seen begin (`LogWriter::commits_begun`).
  /// `backlog_bytes_` is the size of the requests that were taken from backlogs since that commit began.
  std::uint64_t commit_ = 0;
  std::size_t backlog_bytes_ = 0;
};

}  // namespace peerq::node
