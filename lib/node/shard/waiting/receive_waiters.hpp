#pragma once
// The receives of a shard: which are proposed at once, which wait for a message (S22), and when those are
// woken.
//
// A waiting receive is piggybacked on the entry that brings its messages, so one commit covers both the send
// and the delivery. It is either waiting or in exactly one unapplied entry.
//
// Receives with one attempt id are copies of one call (S21). If they come over different connections, the
// last to arrive may be a late copy that nobody listens to any more. So all of them wait and get the same
// messages.

#include <memory>
#include <optional>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "shard/access_control.hpp"
#include "shard/intake/intake.hpp"
#include "shard/time/ticker.hpp"
#include "shard/waiting/waiters.hpp"

namespace peerq::node {

/// **Thread** the strand.
class ReceiveWaiters {
 public:
  using Receive = std::shared_ptr<ReceiveRequest>;

  ReceiveWaiters(Context& context, const AccessControl& access, Replica& replica, Intake& intake,
                 Ticker& ticker) noexcept
      : context_(context), access_(access), replica_(replica), intake_(intake), ticker_(ticker) {}

  /// Proposes the receive or lets it wait. If it ends at once instead, returns its result without finishing
  /// it.
  std::optional<Error> admit(const RequestPointer& request);

  /// How many messages, or groups of a FIFO queue, are deliverable and not promised to a waiter. With
  /// `counts_due` it is at least 1 if the next entry may make some deliverable.
  std::uint64_t unclaimed(QueueId queue, bool counts_due);
  /// Whether the attempt id has leases, or may have once the entries in flight are applied (S21).
  bool is_repeated(QueueId queue, std::string_view attempt_id) const;

  /// The queue may have messages for its waiters.
  void wake(QueueId queue);
  bool has_woken() const noexcept { return !woken_.empty(); }
  std::size_t waiting_on(QueueId queue) const { return waiters_.count(queue); }
  /// Appends to the requests of a new entry the waiters that can get something after those requests.
  void piggyback(std::vector<RequestPointer>& requests) {
    if (!waiters_.empty() || has_woken()) append_waiters(requests);
  }
  /// The receive's entry was applied: releases what was reserved for it.
  void release_promise(ReceiveRequest& receive);
  /// The receive has got messages. Proposes its waiting copies, which get the same ones.
  void propose_copies(const ReceiveRequest& receive);
  /// The receive's entry was applied and granted nothing. It ends, is proposed again, or waits.
  void found_nothing(const Receive& receive);
  /// Releases the grants of a receive whose caller has gone, without counting an attempt (S23).
  void give_back(const ReceiveRequest& receive);

  void cancel(const ReceiveRequest& receive);
  /// Ends the waiters whose wait is over, with no messages.
  void expire();
  SteadyTime next_deadline() const noexcept { return waiters_.next_deadline(); }
  void queue_deleted(QueueId queue);
  /// Ends the waiters whose users have lost their right. It skips the users who have not changed since
  /// `checked`, the permissions of the last call.
  void check_rights(const port::Permissions& checked = {});
  /// After `part` was sealed, its waiters that do not know of the new parts are routed again (S86).
  void hand_back_outdated(QueueId part);
  /// Removes all waiters.
  std::vector<Receive> take_all();
  /// Forgets what was reserved for proposed receives.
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
  /// Queues whose waiters are considered for the next entry.
  std::unordered_set<QueueId> woken_;
  /// What the piggybacked receives in flight may take, by queue.
  std::unordered_map<QueueId, Available> promised_;
  /// What the new entry sends, by queue. A field only to keep its memory.
  std::vector<std::pair<QueueId, Available>> arriving_;
  /// A sorted copy of `woken_`, and a field for the same reason.
  std::vector<QueueId> woken_in_order_;
};

}  // namespace peerq::node
