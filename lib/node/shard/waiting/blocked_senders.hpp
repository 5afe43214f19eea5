#pragma once
// Sends that wait for capacity in a queue with `Overflow::block` (S15), first come, first served. They wait
// in memory, not in the log (S81).
//
// A send is proposed when it fits beside the sends ahead of it that are not applied yet. A duplicate needs no
// capacity (S17) and does not wait. The engine decides in the end: a send that it refuses returns to its
// position.
//
// A replacement (S97) keeps its position, because an earlier send with its id must not be applied after it.
// For the same reason it reserves capacity like a new message: its holder may be received meanwhile.
//
// Transactions wait in the same wait queues (S112); blocked_transactions.cpp has their rules.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "shard/intake/intake.hpp"

namespace peerq::node {

/// **Thread** the strand.
class BlockedSenders {
 public:
  using Send = std::shared_ptr<SendRequest>;

  BlockedSenders(Context& context, Replica& replica, Intake& intake) noexcept
      : context_(context), replica_(replica), intake_(intake) {}

  /// Proposes the send or lets it wait. `options` are those of its queue.
  void admit(const RequestPointer& request, const QueueOptions& options);
  /// The same for a transaction whose sizes are set in `TransactRequest::wait`. Returns its result if it ends
  /// here.
  std::optional<Error> admit_transaction(const RequestPointer& request);
  /// The queue may have more capacity.
  void wake(QueueId queue) { woken_.insert(queue); }
  /// Proposes the sends that now fit.
  void poll() {
    if (!woken_.empty()) propose_woken();
  }
  /// The request is no longer pending or proposed: releases the capacity that was reserved for it.
  void release(Request& request) {
    if (auto* send = request.as<SendRequest>()) return release_send(*send);
    if (auto* transact = request.as<TransactRequest>()) drop_claims(*transact);
  }
  /// The engine refused some or all of the send for lack of capacity. Returns whether that part waits again.
  bool wait_again(const Send& send);
  /// The engine refused the transaction for lack of capacity. It waits again, or ends.
  void transaction_refused(const RequestPointer& request);

  /// Ends a waiting send or transaction.
  void end(Request& request, Error error);
  void expire();
  SteadyTime next_deadline() const noexcept {
    return by_deadline_.empty() ? SteadyTime::never() : by_deadline_.begin()->first.first;
  }
  void queue_deleted(QueueId queue);
  /// Ends the queue's waiting sends as their deadlines would, and lets none wait again until `reopen`.
  void close(QueueId queue);
  void reopen(QueueId queue) { closed_.erase(closed_.find(queue)); }
  /// Removes all waiting sends.
  std::vector<RequestPointer> take_all();
  /// Forgets what was reserved. No send may be waiting.
  void reset();

  /// Whether sends wait for this queue.
  bool has_waiting(QueueId queue) const;
  /// The payload bytes of all waiting sends.
  const Gauge& bytes() const noexcept { return bytes_; }

 private:
  struct WaitQueue {
    /// By `wait_position`.
    std::map<std::uint64_t, RequestPointer> waiting;
    /// For the requests that are pending or proposed, and for transactions that still wait for another queue.
    engine::Depth reserved;
  };

  bool blocks(QueueId queue) const;
  void count_needs(SendRequest& send) const;
  Error check_limits(const SendRequest& send) const;
  bool fits(const WaitQueue& queue, const SendRequest& send) const;
  bool fits_by_replacing(const SendRequest& send) const;
  bool may_go(const WaitQueue& queue, SendRequest& send) const;
  void keep_duplicates(SendRequest& send) const;
  void admit_blocking(const Send& send);
  void propose_woken();
  void propose(const RequestPointer& request);
  void reserve_and_propose(WaitQueue& queue, const Send& send);
  void release_send(SendRequest& send);
  void wait(const Send& send);
  void begin_wait(const RequestPointer& request);
  void end_wait(Request& request);
  RequestPointer take(Request& request);

  using Rooms = std::vector<TransactionWait::Room>;
  bool has_earlier(QueueId queue, const Request& request) const;
  engine::Depth reserved_for_others(const TransactRequest& transact, std::size_t part) const;
  Rooms find_rooms(const TransactRequest& transact) const;
  bool may_hold_rooms(const TransactRequest& transact, const Rooms& rooms) const;
  std::optional<Error> admit_without_wait(const RequestPointer& request);
  void advance_transaction(const RequestPointer& request);
  void propose_transaction(const RequestPointer& request, const Rooms& rooms);
  void end_transaction_wait(TransactRequest& transact);
  void set_claims(const RequestPointer& request, const Rooms& rooms);
  void drop_claim(TransactRequest& transact, std::size_t part);
  void drop_claims(TransactRequest& transact);

  Context& context_;
  Replica& replica_;
  Intake& intake_;
  std::map<QueueId, WaitQueue> queues_;
  /// Queues that `poll` examines.
  std::set<QueueId> woken_;
  std::multiset<QueueId> closed_;
  /// Every waiting send, by deadline and position. A transaction is listed by the time of its next review.
  std::map<std::pair<SteadyTime, std::uint64_t>, RequestPointer> by_deadline_;
  Gauge bytes_;
  std::uint64_t last_position_ = 0;
};

inline bool found_queue_full(const engine::ItemReply& item) noexcept { return item.code == errc::queue_full; }

}  // namespace peerq::node
