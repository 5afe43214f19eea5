#pragma once
// Runs one shard: its replica, the requests that wait on it, and the replies of its entries.
//
// A runner knows no other shard. What it cannot finish by itself it hands back through `Results`. Each of its
// requests is in exactly one place: pending, waiting, or in an unapplied entry.

#include <memory>
#include <vector>

#include "shard/batcher.hpp"
#include "shard/blocked_senders.hpp"
#include "shard/outcome_waiters.hpp"

namespace peerq::node {

/// **Thread** the strand.
class ShardRunner {
 public:
  /// `guard` is null for a shard of queues.
  ShardRunner(ShardId id, ShardParts&& parts, const ShardServices& services, const AccessControl& access,
              ChangeGuard* guard);

  /// Applies the next entry, which `Replica::can_apply` must allow, and answers its requests. Returns its
  /// type.
  port::EntryType apply_next();
  /// Completes the request once its payloads are in memory.
  void finish_with_payloads(const RequestPointer& request);

  /// Ends a pending or waiting request with `cancelled`.
  void cancel(const RequestPointer& request);
  /// Ends the waiting requests whose time is over.
  void expire_waiting();
  /// Ends the pending and proposed requests whose deadline has passed. Returns how many it examined.
  std::size_t expire_admitted();
  SteadyTime next_deadline();
  /// Whether nothing is pending or in flight.
  bool idle() const noexcept { return intake.pending.empty() && replica.log.empty(); }

  /// This peer is the leader and has applied the whole log.
  void begin_serving();
  /// Hands back all requests that are not proposed. They continue at the next leader (S22, S81).
  void stop_serving();

  /// Whether the shard has stopped. Stops it first if a read has found corruption.
  bool has_stopped();
  /// The shard serves nothing any more, and all its requests end.
  void stop(Error error);
  /// Finishes a request that was answered by reading the state. Corruption must not look like a missing row.
  void finish_read(const RequestPointer& request, Error result);
  void end_waiting(const Error& error);
  /// Ends all requests. The outcome of proposed ones is unknown.
  void end_all(const Error& error);

  Replica replica;
  Intake intake;
  Ticker ticker;
  ReceiveWaiters receivers;
  BlockedSenders senders;
  OutcomeWaiters outcomes;
  Batcher batcher;

 private:
  Result<void> apply(const InFlightEntry& entry);
  void deliver(const RequestPointer& request, engine::Reply& reply);
  void deliver_send(const std::shared_ptr<SendRequest>& send);
  void deliver_receive(const std::shared_ptr<ReceiveRequest>& receive);
  void deliver_settle(const std::shared_ptr<SettleRequest>& settle);
  void wake_after_entry();
  void remove_pending(const RequestPointer& request, errc code);
  std::vector<RequestPointer> take_waiting();

  Context& context_;
  Strand& strand_;
  ChangeGuard* guard_;
};

}  // namespace peerq::node
