#pragma once
// Holds the sends that wait for capacity in a queue with `Overflow::block` (S15), and proposes them in their
// order of arrival. They wait in memory, not in the log (S81).
//
// A send is proposed when the queue has capacity both for this send and for the earlier sends that are not
// applied yet. A duplicate needs no capacity (S17) and does not wait. The engine makes the final decision: a
// send that the engine refuses returns to its position in the wait queue.
//
// Under the deduplication mode `keep_last`, a duplicate does wait. It replaces the stored message that has
// the same deduplication id (S97), so duplicates must be applied in order for the newest body to remain. A
// duplicate also reserves capacity, because it becomes a new message if a consumer receives the stored
// message first. Without the reservation, the engine could then refuse the duplicate, and a later send could
// overtake it.
//
// Transactions wait in the same wait queues (S112); blocked_transactions.cpp has their rules.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "node/shard/intake/intake.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class BlockedSenders {
 public:
  using Send = std::shared_ptr<SendRequest>;

  BlockedSenders(Context& context, Replica& replica, Intake& intake) noexcept
      : context_(context), replica_(replica), intake_(intake) {}

  /// Proposes the send or makes it wait. `options` are the options of the send's queue.
  void admit(const RequestPointer& request, const QueueOptions& options);
  /// Proposes the transaction or makes it wait. The caller must have set the sizes in
  /// `TransactRequest::wait`. If the transaction is refused at once, returns the error, and the caller must
  /// finish the request.
  std::optional<Error> admit_transaction(const RequestPointer& request);
  /// Records that the queue may have more capacity, so that the next `poll` checks its waiting sends.
  void wake(QueueId queue) { woken_.insert(queue); }
  /// Proposes the sends that now fit.
  void poll() {
    if (!woken_.empty()) propose_woken();
  }
  /// Releases the capacity that was reserved for the request. Call it when the request is no longer pending
  /// or proposed.
  void release(Request& request) {
    if (auto* send = request.as<SendRequest>()) return release_send(*send);
    if (auto* transact = request.as<TransactRequest>()) drop_claims(*transact);
  }
  /// Handles a send that the engine has refused, wholly or partly, for lack of capacity. Returns true if the
  /// refused messages wait again, and false if the caller must finish the send.
  bool wait_again(const Send& send);
  /// Handles a transaction that the engine has refused for lack of capacity. The transaction either waits
  /// again or is finished.
  void transaction_refused(const RequestPointer& request);

  /// Ends a waiting send or transaction.
  void end(Request& request, Error error);
  void expire();
  SteadyTime next_deadline() const noexcept {
    return by_deadline_.empty() ? SteadyTime::never() : by_deadline_.begin()->first.first;
  }
  void queue_deleted(QueueId queue);
  /// Ends the queue's waiting sends as if their deadlines had passed. Until `reopen` is called, a send to
  /// this queue that the engine refuses ends instead of waiting again.
  void close(QueueId queue);
  void reopen(QueueId queue) { closed_.erase(closed_.find(queue)); }
  /// Removes and returns all waiting sends and transactions.
  std::vector<RequestPointer> take_all();
  /// Forgets all reserved capacity. Call it only when no send is waiting.
  void reset();

  /// Returns whether the queue has `Overflow::block`.
  bool blocks(QueueId queue) const;
  /// Returns whether any send or transaction waits for this queue.
  bool has_waiting(QueueId queue) const;
  /// Returns the total payload size of all waiting sends.
  const Gauge& bytes() const noexcept { return bytes_; }

 private:
  struct WaitQueue {
    /// The waiting requests, by `wait_position`.
    std::map<std::uint64_t, RequestPointer> waiting;
    /// The capacity that is reserved for pending and proposed requests, and for transactions that still wait
    /// for another queue.
    engine::Depth reserved;
  };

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
  /// The queues that the next `poll` examines.
  std::set<QueueId> woken_;
  std::multiset<QueueId> closed_;
  /// All waiting requests, by deadline and position. A transaction is listed under the time of its next
  /// periodic check (`review_at`) instead of its deadline.
  std::map<std::pair<SteadyTime, std::uint64_t>, RequestPointer> by_deadline_;
  Gauge bytes_;
  std::uint64_t last_position_ = 0;
};

inline bool found_queue_full(const engine::ItemReply& item) noexcept { return item.code == errc::queue_full; }

}  // namespace peerq::node
