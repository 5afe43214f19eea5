#pragma once
// Runs one shard: its replica, the requests that wait on it, and the replies of its entries.
//
// A runner has its own strand. It reads other shards only through its `NodeView`, and acts on them only by
// `tell`, `ask` and `call`. What it cannot finish by itself it hands back through `Results`. Each of its
// requests is in exactly one place: pending, waiting, or in an unapplied entry.
//
// `tell` and `ask` stay within the store: they configure a queue, transfer leadership or change the members.
// `call` reaches the leader of any shard, to move a message, keep a session or configure a part.

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "call/inline.hpp"
#include "peerq/base/time.hpp"
#include "shard/batcher.hpp"
#include "shard/corrupt_messages.hpp"
#include "shard/rate_window.hpp"
#include "shard/time/clock_keeper.hpp"
#include "shard/time/schedule_resolver.hpp"
#include "shard/waiting/availability_watchers.hpp"
#include "shard/waiting/blocked_senders.hpp"
#include "shard/waiting/outcome_waiters.hpp"
#include "shard/waiting/send_pacer.hpp"

namespace peerq::node {

/// A session (S18) that this process has opened on a shard, or taken over; see `SessionKeeper`.
struct SessionUse {
  SessionInfo info;
  /// When the shard last refreshed it, and when it last asked the other shards to.
  SteadyTime touched_at;
  SteadyTime announced_at = {};
};

/// **Thread** its strand.
class ShardRunner {
 public:
  /// `runners` will hold all runners of the node, by shard id. `guard` is null for a shard of queues.
  ShardRunner(ShardId id, ShardParts&& parts, const ShardServices& shard_services,
              const std::vector<ShardRunner*>& runners, ChangeGuard* guard);

  /// After this step, calls `message` with a shard's runner, on its strand. Messages to one shard keep their
  /// order. They are lost only if the executor has stopped.
  template <class Message>
  void tell(ShardId to, Message message) {
    ShardRunner& target = *runners_[to.value];
    services.strand.send(target.services.strand,
                         [&target, message = std::move(message)]() mutable { message(target); });
  }
  /// As `tell`, and then calls `then` with the result, on this strand.
  template <class Question, class Then>
  void ask(ShardId to, Question question, Then then) {
    tell(to, [from = replica.id, question = std::move(question),
              then = std::move(then)](ShardRunner& target) mutable {
      target.tell(from, [answer = question(target), then = std::move(then)](ShardRunner&) mutable {
        then(std::move(answer));
      });
    });
  }

  /// After this step, submits the request like any caller of this peer, so that it reaches the leader of any
  /// shard. Then calls `then` on this strand, unless the node has ended.
  void call(const RequestPointer& request, UniqueFunction<void(const Request&)> then);

  /// Applies the next entry, which `Replica::can_apply` must allow and which must be in memory, and answers
  /// its requests. Returns its type.
  port::EntryType apply_next();
  /// Completes the request once its payloads are in memory.
  void finish_with_payloads(const RequestPointer& request);

  /// Ends a pending or waiting request with `cancelled`.
  void cancel(const RequestPointer& request);
  /// Ends the waiting requests whose time is over.
  PEERQ_INLINE void expire_waiting() {
    if (receivers.next_deadline() <= context_.now) receivers.expire();
    if (senders.next_deadline() <= context_.now) senders.expire();
    if (outcomes.next_deadline() <= context_.now) outcomes.expire();
  }
  /// Ends the pending and proposed requests whose deadline has passed. Returns how many it examined.
  std::size_t expire_admitted();
  SteadyTime next_deadline();
  /// Whether nothing is pending or in flight.
  bool idle() const noexcept { return intake.pending.empty() && replica.log.empty(); }

  /// This peer is the leader and has applied the whole log.
  void begin_serving();
  /// Hands back all requests that are not proposed. They continue at the next leader (S22, S81).
  void stop_serving();

  /// Stops the shard if a read has found corruption. Returns whether it is stopped, for any reason.
  PEERQ_INLINE bool stop_if_damaged() {
    if (!replica.is_stopped() && replica.machine->damage() != errc::ok) stop_for_damage();
    return replica.is_stopped();
  }
  /// The shard serves nothing any more, and all its requests end.
  void stop(Error error);
  /// Finishes a request that was answered by reading the state. Corruption must not look like a missing row.
  void finish_read(const RequestPointer& request, Error result);
  void end_waiting(const Error& error);
  /// Ends all requests. The outcome of proposed ones is unknown.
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
  /// The messages sent, received or settled by the requests that this peer has answered.
  RateWindow operations{.length = std::chrono::seconds(2)};
  /// A corrupt payload was found since the open, and the shard has continued.
  bool has_corrupt_message = false;
  /// Of the interval and the memory shard: the catalog restores their lost queues in slices, so a call can
  /// arrive before its queue. It is never reset.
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
  /// The entry that is being applied; vacant outside `apply_next`. A field only to keep its memory.
  InFlightEntry applying_;
};

}  // namespace peerq::node
