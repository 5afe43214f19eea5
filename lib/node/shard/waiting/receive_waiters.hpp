#pragma once
// This folder holds the requests that wait in memory on a shard's leader: receives that wait for a message
// (`ReceiveWaiters`), sends and transactions that wait for capacity (`BlockedSenders`), and queries that wait
// for an outcome or for available messages (`OutcomeWaiters`, `AvailabilityWatchers`). `SendPacer` delays the
// answers to sends while consumers are behind. The admission code (lib/node/loop) passes the requests in,
// `ShardRunner` wakes them after it applies an entry, and `ShardLoop` polls their deadlines. Everything runs
// on the shard's strand.
//
// This file decides which receives are proposed at once, which wait for a message (S22), and when these
// *waiters* are woken.
//
// When a send brings messages for a waiter, the waiter is *piggybacked*: it is added to the send's entry, so
// one commit covers both the send and the delivery. A receive is either waiting or in exactly one unapplied
// entry, never both. While a piggybacked receive is in flight, the messages that it can take are *promised*
// to it: they do not count as available for other receives.
//
// A caller can give a receive an *attempt id*, so that a retry gets the same messages (S21). Receives with
// the same attempt id are *copies* of each other. If copies come over different connections, the leader
// cannot tell which of them the caller still waits for, because the last to arrive may be a delayed original.
// All these copies therefore wait, and get the same messages.

#include <memory>
#include <optional>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "node/shard/access_control.hpp"
#include "node/shard/intake/intake.hpp"
#include "node/shard/time/ticker.hpp"
#include "node/shard/waiting/waiters.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class ReceiveWaiters {
 public:
  using Receive = std::shared_ptr<ReceiveRequest>;

  ReceiveWaiters(Context& context, const AccessControl& access, Replica& replica, Intake& intake,
                 Ticker& ticker) noexcept
      : context_(context), access_(access), replica_(replica), intake_(intake), ticker_(ticker) {}

  /// Proposes the receive or makes it wait. If the receive can be answered at once instead, returns its
  /// result, and the caller must finish the request.
  std::optional<Error> admit(const RequestPointer& request);

  /// Returns how many messages, or groups of a FIFO queue, are deliverable and not promised to a waiter. If
  /// `counts_due` is true and a timer is due, the result is at least 1, because that timer may make a message
  /// deliverable.
  std::uint64_t unclaimed(QueueId queue, bool counts_due);
  /// Returns whether a receive with this attempt id has leases, or may have leases once the entries in flight
  /// are applied (S21).
  bool is_repeated(QueueId queue, std::string_view attempt_id) const;

  /// Records that the queue may have messages, so that its waiters are considered for the next entry.
  void wake(QueueId queue);
  bool has_woken() const noexcept { return !woken_.empty(); }
  std::size_t waiting_on(QueueId queue) const { return waiters_.count(queue); }
  /// Appends waiters to `requests`, the requests of a new entry. It chooses the waiters that can get a
  /// message once these requests are applied.
  void piggyback(std::vector<RequestPointer>& requests) {
    if (!waiters_.empty() || has_woken()) append_waiters(requests);
  }
  /// Releases the messages that were promised to the receive. Call it when the receive's entry has been
  /// applied.
  void release_promise(ReceiveRequest& receive);
  /// Proposes the waiting copies of a receive that has got messages. The copies get the same messages.
  void propose_copies(const ReceiveRequest& receive);
  /// Handles a receive whose entry was applied and gave it no message. The receive is finished, is proposed
  /// again, or waits.
  void found_nothing(const Receive& receive);
  /// Releases the messages that were leased to a receive whose caller has gone. The lease does not count as a
  /// delivery attempt (S23). Unless the receive has timed out, it ends with `cancelled` after the release.
  void give_back(const Receive& receive);

  void cancel(const ReceiveRequest& receive);
  /// Finishes the waiters whose wait has timed out, with an empty result.
  void expire();
  SteadyTime next_deadline() const noexcept { return waiters_.next_deadline(); }
  void queue_deleted(QueueId queue);
  /// Ends the waiters whose users have lost the right to receive. `checked` holds the permissions at the
  /// previous call. A waiter is not checked again if its user's record has not changed since then.
  void check_rights(const port::Permissions& checked = {});
  /// Hands back the waiters of `part` whose routes are outdated, so that they are routed again. Call it after
  /// this part of a spread queue has handed partitions over to new parts (S86).
  void hand_back_outdated(QueueId part);
  /// Removes and returns all waiters.
  std::vector<Receive> take_all();
  /// Forgets the woken queues, and the messages that were promised to proposed receives.
  void reset();

 private:
  void append_waiters(std::vector<RequestPointer>& requests);
  bool can_get(QueueId queue);
  bool is_fifo(QueueId queue) const;
  Available promised_on(QueueId queue) const;
  Available available(QueueId queue, Available sent, std::size_t receivers) const;
  void note_opened_groups(const SettleRequest& settle);
  void take_waiters(QueueId queue, Available left, std::vector<RequestPointer>& requests);
  void propose(const RequestPointer& request);
  void wait(const Receive& receive);
  void hand_back(const Receive& receive);

  Context& context_;
  const AccessControl& access_;
  Replica& replica_;
  Intake& intake_;
  Ticker& ticker_;
  Waiters waiters_;
  /// The queues whose waiters are considered for the next entry.
  std::unordered_set<QueueId> woken_;
  /// The messages and groups that are promised to the piggybacked receives in flight, by queue.
  std::unordered_map<QueueId, Available> promised_;
  /// The messages that the new entry makes available, by queue. This is a field only so that its memory is
  /// reused.
  std::vector<std::pair<QueueId, Available>> arriving_;
  /// A sorted copy of `woken_`. This too is a field only so that its memory is reused.
  std::vector<QueueId> woken_in_order_;
};

}  // namespace peerq::node
