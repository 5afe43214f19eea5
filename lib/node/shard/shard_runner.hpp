#pragma once
// This folder runs one shard: it batches admitted requests into log entries, proposes the entries, applies
// the committed entries to the state machine, and answers the requests. `ShardRunner` owns the shard's
// components. `ShardLoop` (lib/node/loop) drives the runner one *step* at a time, and the admission, catalog
// and cluster code call its components. The code runs on the shard's *strand*, which admits one thread at a
// time, so it needs no locks. The exceptions are the published statuses (shard_status.hpp), which any thread
// may read, and the reading of payloads from disk, which runs on the executor's helper lane.
//
// A runner reads other shards only through its `NodeView`, and acts on them only through `tell`, `ask` and
// `call`. If it cannot finish a request itself, it *hands the request back* to the dispatcher through
// `Results`. Each request of a runner is in exactly one place: pending in `Intake`, in a wait queue, or in an
// unapplied entry.
//
// `tell` and `ask` reach only the shards of the same store. They are used to configure a queue, transfer
// leadership or change the members. `call` reaches the leader of any shard. It is used to move a message,
// keep a session alive or configure a part of a spread queue.

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "call/inline.hpp"
#include "node/shard/batcher.hpp"
#include "node/shard/corrupt_messages.hpp"
#include "node/shard/parked_group_log.hpp"
#include "node/shard/rate_window.hpp"
#include "node/shard/time/clock_keeper.hpp"
#include "node/shard/time/schedule_resolver.hpp"
#include "node/shard/waiting/availability_watchers.hpp"
#include "node/shard/waiting/blocked_senders.hpp"
#include "node/shard/waiting/outcome_waiters.hpp"
#include "node/shard/waiting/send_pacer.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

/// Tracks the recent use of a session (S18) on this shard, so that the `SessionKeeper` can keep the session
/// from expiring.
struct SessionUse {
  SessionInfo info;
  /// `touched_at` is when the session was last used on this shard, or *refreshed* because another shard has
  /// used it. `announced_at` is when this shard last asked the other shards to refresh the session.
  SteadyTime touched_at;
  SteadyTime announced_at = {};
};

/// **Thread** the shard's strand.
class ShardRunner {
 public:
  /// `runners` is filled later with all runners of the store, by shard id. `guard` is null for a shard of
  /// queues.
  ShardRunner(ShardId id, ShardParts&& parts, const ShardServices& shard_services,
              const std::vector<ShardRunner*>& runners, ChangeGuard* guard);

  /// After this step, calls the function `message` with the runner of the shard `to`, on that shard's strand.
  /// Functions that are sent to the same shard run in order. They are lost only if the executor has stopped.
  template <class Message>
  void tell(ShardId to, Message message) {
    ShardRunner& target = *runners_[to.value];
    services.strand.send(target.services.strand,
                         [&target, message = std::move(message)]() mutable { message(target); });
  }
  /// Runs `question` on the other shard as `tell` does, and then calls `then` with its result on this shard's
  /// strand.
  template <class Question, class Then>
  void ask(ShardId to, Question question, Then then) {
    tell(to, [from = replica.id, question = std::move(question),
              then = std::move(then)](ShardRunner& target) mutable {
      target.tell(from, [answer = question(target), then = std::move(then)](ShardRunner&) mutable {
        then(std::move(answer));
      });
    });
  }

  /// After this step, submits the request to this peer as an application would, so that it can reach the
  /// leader of any shard. When the request ends, calls `then` on this strand, unless the node has ended.
  void call(const RequestPointer& request, UniqueFunction<void(const Request&)> then);

  /// Applies the next entry, answers its requests, and returns the entry's type. `Replica::can_apply` must be
  /// true, and the entry must be in memory.
  port::EntryType apply_next();
  /// Completes the request once its payloads are in memory.
  void finish_with_payloads(const RequestPointer& request);

  /// Ends a pending or waiting request with `cancelled`.
  void cancel(const RequestPointer& request);
  /// Ends the waiting requests whose wait has timed out.
  PEERQ_INLINE void expire_waiting() {
    if (receivers.next_deadline() <= context_.now) receivers.expire();
    if (senders.next_deadline() <= context_.now) senders.expire();
    if (outcomes.next_deadline() <= context_.now) outcomes.expire();
  }
  /// Ends the pending and proposed requests whose deadline has passed. Returns the number of requests that it
  /// examined.
  std::size_t expire_admitted();
  SteadyTime next_deadline();
  /// Returns whether no request is pending and no entry is in flight.
  bool idle() const noexcept { return intake.pending.empty() && replica.log.empty(); }

  /// Makes this peer the shard's active leader. Call it when the peer is the leader and has applied its whole
  /// log.
  void begin_serving();
  /// Ends this peer's time as the active leader. Hands back all requests that are not proposed, so that they
  /// continue at the next leader (S22, S81).
  void stop_serving();

  /// Stops the shard if a read has found corruption. Returns whether it is stopped, for any reason.
  PEERQ_INLINE bool stop_if_damaged() {
    if (!replica.is_stopped() && replica.machine->damage() != errc::ok) stop_for_damage();
    return replica.is_stopped();
  }
  /// Stops the shard because of `error`, and ends all its requests. A stopped shard serves no further
  /// request.
  void stop(Error error);
  /// Finishes a request that was answered by reading the state. If the read found corruption, the request
  /// gets that error instead of `result`, because corruption must not look like a missing row.
  void finish_read(const RequestPointer& request, Error result);
  void end_waiting(const Error& error);
  /// Ends all requests. Those that were proposed get `outcome_unknown`, or `node_failed` if the node has
  /// failed.
  void end_all(const Error& error);

  const ShardServices services;
  Replica replica;
  Scans scans{services.context};
  NodeView view;
  AccessControl access;
  Intake intake;
  Ticker ticker;
  ReceiveWaiters receivers;
  BlockedSenders senders;
  OutcomeWaiters outcomes;
  AvailabilityWatchers watchers;
  Batcher batcher;
  ScheduleResolver resolver;
  ClockKeeper clock;
  SendPacer pacer;
  std::map<SessionId, SessionUse> sessions;
  /// Counts the messages that were sent, received or settled by the requests that this peer has answered.
  RateWindow operations{.length = std::chrono::seconds(2)};
  /// The shard has found a corrupt payload since the node opened, and has kept running.
  bool has_corrupt_message = false;
  /// After a restart, the catalog recreates the queues that the interval shard and the memory shard have
  /// lost. If that takes more than one slice of a scan, the catalog sets this flag in both shards. A call to
  /// an unknown queue must then check whether it has to wait for that queue, instead of failing. The flag is
  /// never reset.
  bool may_await_queues = false;

 private:
  Result<void> apply(const InFlightEntry& entry);
  Result<void> apply_commands(const InFlightEntry& entry, const engine::EntryView& decoded);
  void fail_entry(const InFlightEntry& entry, const Error& error);
  void answer_requests(const InFlightEntry& entry);
  void deliver(const RequestPointer& request, engine::Reply& reply);
  void deliver_send(const RequestPointer& request);
  void deliver_receive(const RequestPointer& request);
  void deliver_settle(const RequestPointer& request);
  Error fetch(Request& request, const std::map<QueueId, std::string>& names,
              std::vector<FetchedMessage>& messages);
  void wake_after_entry();
  void stop_for_damage();
  void remove_pending(const RequestPointer& request, errc code);
  std::vector<RequestPointer> take_waiting();

  Context& context_;
  const std::vector<ShardRunner*>& runners_;
  ChangeGuard* guard_;
  /// The entry that is being applied. It is empty outside `apply_next`, and is a field only so that its
  /// memory is reused.
  InFlightEntry applying_;
  ParkedGroupLog parked_group_log_;
};

}  // namespace peerq::node
