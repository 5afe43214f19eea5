#pragma once
// The state machine of a shard of queues: apply(entry) -> replies + effects. It is deterministic and uses no
// clock, I/O, threads or randomness. What it caches between entries is derived from the tables and never
// changes a result.
//
// Invariants:
// - A message has exactly the rows that rows/rows.hpp lists for its state.
// - Counters are exact after every entry.
// - A command checks first and changes afterwards, because the tables have no rollback.
// - The engine never reads a payload, throws only `TablesFailure`, and never asserts on a condition that
//   stored data or a client can cause.
//
// The engine has two layers of parts. Those in state/ keep the rows consistent; those in this folder handle
// commands, due timers and queries. A part calls only parts that are constructed before it.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/browser.hpp"
#include "peerq/engine/queue/clock_steps.hpp"
#include "peerq/engine/queue/handovers.hpp"
#include "peerq/engine/queue/inspector.hpp"
#include "peerq/engine/queue/message_admin.hpp"
#include "peerq/engine/queue/parking_forecast.hpp"
#include "peerq/engine/queue/publisher.hpp"
#include "peerq/engine/queue/queue_admin.hpp"
#include "peerq/engine/queue/receiver.hpp"
#include "peerq/engine/queue/reclaimer.hpp"
#include "peerq/engine/queue/redrives.hpp"
#include "peerq/engine/queue/schedules.hpp"
#include "peerq/engine/queue/sender.hpp"
#include "peerq/engine/queue/session_requests.hpp"
#include "peerq/engine/queue/settler.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"
#include "peerq/engine/queue/sweeper.hpp"
#include "peerq/engine/queue/transactions.hpp"
#include "peerq/engine/queue/transfers.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The state machine of a shard of queues, over tables that it does not own. It can be neither copied nor
/// moved, because its parts refer to each other.
///
/// **Errors** every method lets `TablesFailure` through; the engine and its tables must then be discarded
/// (S55).
/// **Thread** one at a time.
template <Tables T>
class QueueEngine {
 public:
  explicit QueueEngine(T& tables) noexcept : state_(tables) {}
  QueueEngine(const QueueEngine&) = delete;
  QueueEngine& operator=(const QueueEngine&) = delete;

  /// Applies one entry: fires due timers, runs its commands, and reclaims some rows. Clears `effects` first.
  /// **Errors** `TablesFailure{version_mismatch}` for an entry of a newer format, before any change (S53).
  void apply(LogIndex index, const EntryView& entry, Effects& effects);

  /// When the shard next needs an entry even if no request arrives.
  NextDue next_due() const;
  /// By how much the stored times are behind the clock (S64).
  ClockLag clock_lag() const;

  /// Empties the queue cache if it has grown too large. Returns the number of queues still cached.
  std::size_t trim() noexcept;
  /// The queue's configuration, or null if it is unknown or deleted. Valid until the next `apply` or `trim`.
  const QueueConfig* config(QueueId queue) const;
  /// How many messages a receive could get now, given the queue's pause, window, rate and in-flight cap.
  std::uint64_t deliverable(QueueId queue) const;
  /// How many groups of a FIFO queue can deliver now, counted up to `max`. Each serves one receive (S43).
  std::uint64_t open_groups(QueueId queue, std::uint64_t max) const;
  /// Whether the queue is FIFO or has ever had a message with a group.
  bool has_groups(QueueId queue) const;
  /// Whether a receive of `max` messages may now serve a group that waits at another level too (S29).
  bool spans_levels(QueueId queue, std::uint64_t max) const;
  /// The message of which `item`, sent at `now`, would be a duplicate (S17).
  std::optional<MessageId> sent_as(QueueId queue, const SendItem& item, WallTime now) const;
  /// The message that `item`, sent at `now`, would replace (S97).
  std::optional<ReplacedMessage> replaced(QueueId queue, const SendItem& item, WallTime now) const;
  /// Whether a transaction at `now` would accept this receipt (S76).
  Result<void> lease_state(QueueId queue, const LeaseRef& lease, Stamps now) const;
  /// The messages and bytes that count against the queue's limits; zero for an unknown queue.
  Depth depth(QueueId queue) const;
  /// What this part of a transaction would do to the depth of its queue (S112).
  DepthChange depth_change(const Transact::Part& part) const;
  /// Zero for an unknown queue.
  ParkedCounts parked(QueueId queue) const;
  /// The earliest time at which an entry with these commands, stamped `now`, can lead to a group that a
  /// failure parks. It is `now` if the entry itself may park one. A later time is the end of a lease that the
  /// commands set, which matters to the entries that are proposed before this one is applied.
  std::optional<LeaseTime> earliest_parking(std::span<const Command> commands, LeaseTime now) const;
  /// Whether a receive with this attempt id may still have live leases (S21).
  bool remembers(QueueId queue, std::string_view attempt_id) const;
  /// Whether a reply is stored for this request of a session (S18).
  bool remembers(const Origin& origin) const;
  /// Whether a retry of this send, with so many messages, is answered without being run (S86).
  bool has_answered(const Origin& origin, std::size_t messages) const;
  /// The highest number above `origin`'s under which its session has stored a message in `queue`, or 0 (S61).
  std::uint64_t later_send(const Origin& origin, QueueId queue) const;
  /// What a parent tells of its handover, with up to `max` groups after the given name.
  /// **Errors** queue_not_found, queue_deleted.
  Result<HandoverReport> handover(QueueId queue, std::string_view after, std::size_t max, WallTime now) const;
  /// The session, if it is open or has not been cleaned up yet.
  std::optional<SessionRow> session(SessionId id) const;
  /// Up to `max` of the sessions that `session` finds, whose ids follow `after`.
  std::vector<SessionId> sessions(SessionId after, std::size_t max) const {
    return sessions_.list(after, max);
  }
  /// The epoch of the receipts that the queue issues now (S58).
  std::uint32_t receipt_epoch(QueueId queue) const;
  /// No new message gets a lower sequence number (S58).
  std::uint64_t number_floor() const { return state_.queues.epoch().number_floor; }
  /// The queue's exact counters. **Errors** queue_not_found, queue_deleted.
  Result<QueueStats> facts(QueueId queue, Stamps now) const;
  /// A page of messages, in delivery order with `deliverable_only` and otherwise by sequence (S28).
  /// **Errors** queue_not_found, queue_deleted, invalid_argument.
  Result<MessagePage> page(const PageRequest& request, Stamps now) const;
  /// One message by id. **Errors** queue_not_found, queue_deleted, message_not_found.
  Result<MessageInfo> get(QueueId queue, MessageId id, Stamps now) const;
  /// Why a message is not being delivered. **Errors** queue_not_found, queue_deleted, message_not_found.
  Result<Explanation> explain(QueueId queue, MessageId id, Stamps now) const;
  /// Groups whose names follow `after`, optionally only those in `state`.
  /// **Errors** queue_not_found, queue_deleted.
  Result<GroupPage> groups(QueueId queue, std::string_view after, std::size_t max,
                           std::optional<GroupState> state) const;
  /// The running or most recent redrive of a dead-letter queue. **Errors** queue_not_found, queue_deleted.
  Result<std::optional<RedriveRow>> redrive(QueueId queue) const;
  /// The first messages that wait for another shard to accept them, in chain order (S41).
  std::vector<MovingMessage> moving(QueueId queue, std::size_t max) const;
  std::vector<MovingMessage> moving(QueueId queue, QueueId target, std::size_t max) const;
  /// The distinct targets of those messages.
  std::vector<QueueId> targets_moving(QueueId queue) const;
  /// The queues that have such messages, including deleted ones.
  std::vector<QueueId> queues_moving() const;
  /// The outcome of a message that was sent with `outcome_until`. **Errors** message_not_found.
  Result<OutcomeRow> outcome(MessageId message) const;
  /// Recurring schedules whose names follow `after`. **Errors** queue_not_found, queue_deleted.
  Result<std::vector<ScheduleInfo>> schedules(QueueId queue, std::string_view after, std::size_t max) const;
  std::optional<ScheduleRow> schedule(const ScheduleKey& key) const;
  /// **Errors** queue_not_found, queue_deleted.
  Result<std::optional<ScheduleInfo>> schedule_with_message(const ScheduleKey& key) const;
  std::uint64_t schedule_count() const;
  /// The id and configuration version of every live queue, ordered by id.
  std::vector<std::pair<QueueId, std::uint64_t>> queues() const;
  /// Up to `max` queues whose ids follow `after`, including deleted ones that still have rows.
  std::vector<Configure> queues_after(QueueId after, std::size_t max) const {
    return state_.queues.list_after(after, max);
  }
  /// Up to `max` schedules of any queue whose keys follow `after`.
  std::vector<std::pair<ScheduleKey, ScheduleRow>> schedules_after(const ScheduleKey& after,
                                                                   std::size_t max) const {
    return schedules_.list_after(after, max);
  }

 private:
  /// Passes a command to the part that handles it.
  struct Dispatch;
  /// Stores the cached changes of the current entry and reports its events.
  void write_back();

  detail::ShardState<T> state_;
  detail::Sender<T> sender_{state_};
  detail::Publisher<T> publisher_{state_, sender_};
  detail::Receiver<T> receiver_{state_};
  detail::Settler<T> settler_{state_};
  detail::MessageAdmin<T> message_admin_{state_};
  detail::Transactions<T> transactions_{state_, sender_, publisher_, settler_};
  detail::Schedules<T> schedules_{state_, sender_};
  detail::ClockSteps<T> clock_steps_{state_, schedules_};
  detail::Redrives<T> redrives_{state_};
  detail::Transfers<T> transfers_{state_, redrives_};
  detail::Reclaimer<T> reclaimer_{state_};
  detail::QueueAdmin<T> queue_admin_{state_, schedules_, redrives_, reclaimer_};
  detail::SessionRequests<T> sessions_{state_, settler_};
  detail::Sweeper<T> sweeper_{state_, schedules_, redrives_, sessions_};
  detail::ParkingForecast<T> parking_forecast_{state_, sessions_};
  detail::Browser<T> browser_{state_};
  detail::Inspector<T> inspector_{state_, browser_};
  detail::Handovers<T> handovers_{state_, sessions_, inspector_};
  /// The index of the last entry that this object applied.
  LogIndex applied_;
};

template <Tables T>
struct QueueEngine<T>::Dispatch {
  void operator()(const Tick&) const {}
  void operator()(const Send& body) const {
    if (self.publisher_.is_topic(body.queue)) return self.publisher_.publish(body, reply);
    self.sender_.send(body, reply);
  }
  void operator()(const Receive& body) const { self.receiver_.receive(body, origin.session, reply); }
  void operator()(const ReceiveSeveral& body) const {
    self.receiver_.receive_several(body, origin.session, reply);
  }
  void operator()(const Settle& body) const { self.settler_.settle(body, origin.session.value != 0, reply); }
  void operator()(const Kick& body) const { self.message_admin_.kick(body, reply); }
  void operator()(const Cancel& body) const { self.message_admin_.cancel(body, reply); }
  void operator()(const RetryNow& body) const { self.message_admin_.retry_now(body, reply); }
  void operator()(const CancelByKey& body) const { self.message_admin_.cancel(body, reply); }
  void operator()(const CancelRunning& body) const { self.message_admin_.cancel(body, reply); }
  void operator()(const Transact& body) const { self.transactions_.transact(body, reply); }
  void operator()(const PutSchedule& body) const { self.schedules_.put(body, reply); }
  void operator()(const ExtendSchedule& body) const { self.schedules_.extend(body, reply); }
  void operator()(const RemoveSchedule& body) const { self.schedules_.remove(body, reply); }
  void operator()(const StartRedrive& body) const { self.redrives_.start(body, reply); }
  void operator()(const StopRedrive& body) const { self.redrives_.stop(body, reply); }
  void operator()(const ResolveDeadLetters& body) const { self.redrives_.resolve(body, reply); }
  void operator()(const Arrive& body) const { self.transfers_.accept(body, reply); }
  void operator()(const Moved& body) const { self.transfers_.complete(body); }
  void operator()(const Configure& body) const { self.queue_admin_.configure(body, reply); }
  void operator()(const Purge& body) const { self.queue_admin_.purge(body, reply); }
  void operator()(const OpenSession& body) const { self.sessions_.open(body, origin.principal, reply); }
  void operator()(const CloseSession& body) const {
    self.sessions_.close(body.session, origin.principal, reply);
  }
  void operator()(const ChangeGroup& body) const { self.state_.groups.change(body, reply); }
  void operator()(const SetWindow& body) const { self.state_.windows.set(body, reply); }
  void operator()(const AwaitGroups& body) const { self.handovers_.await_groups(body, reply); }
  void operator()(const NewEpoch& body) const { self.state_.queues.new_epoch(body, reply); }
  void operator()(const SetClockLag& body) const {
    self.clock_steps_.set(body.lag, reply);
    self.clock_steps_.run_slice();
    self.sweeper_.sweep();  // the entry's other commands see what a confirmation has made due
  }
  void operator()(const auto&) const {
    detail::fail(reply, errc::invalid_argument, "a command of the catalog in a shard of queues");
  }

  QueueEngine& self;
  const Origin& origin;
  Reply& reply;
};

// The methods are defined outside the class so that they are not inline. A unit that declares the engine as
// an `extern template` then instantiates neither them nor the methods of the parts.

template <Tables T>
void QueueEngine<T>::apply(LogIndex index, const EntryView& entry, Effects& effects) {
  if (!reads_entry_version(entry.header.version))
    throw TablesFailure{check_entry_version(entry.header.version)};
  state_.entry.begin(entry, effects);
  trim();
#ifdef PEERQ_PLANTS
  state_.dead_letters.release_held_back();
#endif
  clock_steps_.run_slice();
  sweeper_.sweep();
  state_.entry.followers_left =
      state_.entry.rules().paces_settles() ? limits::followers_per_paced_entry : limits::followers_per_entry;
  for (std::size_t i = 0; i < entry.commands.size(); ++i) {
    const Command& command = entry.commands[i];
    Reply& reply = effects.replies[i];
    const detail::Admission admission = sessions_.admit(command, reply);
    if (admission == detail::Admission::answered) continue;
    state_.entry.principal = command.origin.principal;
    std::visit(Dispatch{*this, command.origin, reply}, command.body);
    if (admission != detail::Admission::run) sessions_.store(command, reply, admission);
  }
  reclaimer_.run_slice();
  write_back();
  state_.entry.end();
  applied_ = index;
}

template <Tables T>
void QueueEngine<T>::write_back() {
  state_.attempts.write_back();
  std::size_t ids_left = limits::deduplication_budget;
  for (detail::QueueContext* queue : state_.queues.touched_by_id()) {
    if (!queue->erased) {
      if (queue->groups.is_touched()) state_.groups.write_back(*queue);
      state_.deduplication.reclaim_slice(*queue, ids_left);
      state_.queues.write_back(*queue);
    }
    state_.queues.report(*queue);
  }
  state_.queues.end_entry();
}

template <Tables T>
NextDue QueueEngine<T>::next_due() const {
  NextDue due = state_.timers.next_due();
  due.needs_stamps = due.lease != LeaseTime::never();
  due.lease = std::min(due.lease, sessions_.next_due());
  due.wall = std::min(due.wall, schedules_.next_due());
  due.wall = std::min(due.wall, state_.outcomes.next_due());
  due.more = state_.entry.more_due || reclaimer_.has_work() || clock_steps_.has_work();
  due.only_reclaims = !state_.entry.more_due;
  return due;
}

template <Tables T>
ClockLag QueueEngine<T>::clock_lag() const {
  return state_.queues.epoch().clock.lag;
}

template <Tables T>
const QueueConfig* QueueEngine<T>::config(QueueId queue) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  return found == nullptr || found->removed ? nullptr : &found->config;
}

template <Tables T>
std::uint64_t QueueEngine<T>::deliverable(QueueId queue) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  return found == nullptr ? 0 : found->deliverable();
}

template <Tables T>
Depth QueueEngine<T>::depth(QueueId queue) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  if (found == nullptr) return {};
  return {found->row.live(), found->row.bytes + found->row.moving_bytes};
}

template <Tables T>
DepthChange QueueEngine<T>::depth_change(const Transact::Part& part) const {
  return transactions_.depth_change(part);
}

template <Tables T>
ParkedCounts QueueEngine<T>::parked(QueueId queue) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  if (found == nullptr) return {};
  return {found->row.parked, found->row.parked_groups};
}

template <Tables T>
std::optional<LeaseTime> QueueEngine<T>::earliest_parking(std::span<const Command> commands,
                                                          LeaseTime now) const {
  return parking_forecast_.earliest(commands, now);
}

template <Tables T>
std::uint32_t QueueEngine<T>::receipt_epoch(QueueId queue) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  const std::uint32_t own = found == nullptr ? QueueRow{}.receipt_epoch : found->row.receipt_epoch;
  return own + state_.queues.epoch().receipt_epoch;
}

template <Tables T>
std::size_t QueueEngine<T>::trim() noexcept {
  return state_.queues.trim();
}

template <Tables T>
std::uint64_t QueueEngine<T>::open_groups(QueueId queue, std::uint64_t max) const {
  return state_.groups.count_open(queue, max);
}

template <Tables T>
bool QueueEngine<T>::has_groups(QueueId queue) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  return found != nullptr && !found->removed && (found->is_fifo() || found->has_lane(limits::group_lane));
}

template <Tables T>
bool QueueEngine<T>::spans_levels(QueueId queue, std::uint64_t max) const {
  return state_.groups.spans_levels(queue, max);
}

template <Tables T>
std::optional<MessageId> QueueEngine<T>::sent_as(QueueId queue, const SendItem& item, WallTime now) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  if (found == nullptr || found->config.options.deduplication_mode != DeduplicationMode::keep_first)
    return state_.deduplication.sent_as(queue, item, now);
  const auto holder = state_.holders.find(*found, item, now);
  if (!holder) return std::nullopt;
  return holder->row.id(holder->key);
}

template <Tables T>
std::optional<ReplacedMessage> QueueEngine<T>::replaced(QueueId queue, const SendItem& item,
                                                        WallTime now) const {
  const detail::QueueContext* found = state_.queues.find(queue);
  if (found == nullptr || !detail::keeps_last(*found)) return std::nullopt;
  const auto holder = state_.holders.find(*found, item, now);
  if (!holder) return std::nullopt;
  const MessageRow& row = holder->row;
  return ReplacedMessage{row.counted_bytes, row.arrived, row.retention_base(), holder->latest_due};
}

template <Tables T>
Result<void> QueueEngine<T>::lease_state(QueueId queue, const LeaseRef& lease, Stamps now) const {
  return transactions_.lease_state(queue, lease, now);
}

template <Tables T>
bool QueueEngine<T>::remembers(QueueId queue, std::string_view attempt_id) const {
  return state_.tables.template find<AttemptIdRow>({queue, std::string(attempt_id)}).has_value();
}

template <Tables T>
bool QueueEngine<T>::remembers(const Origin& origin) const {
  return sessions_.has_reply(origin);
}

template <Tables T>
bool QueueEngine<T>::has_answered(const Origin& origin, std::size_t messages) const {
  return sessions_.has_answered(origin, messages);
}

template <Tables T>
std::uint64_t QueueEngine<T>::later_send(const Origin& origin, QueueId queue) const {
  return sessions_.later_send(origin, queue);
}

template <Tables T>
Result<HandoverReport> QueueEngine<T>::handover(QueueId queue, std::string_view after, std::size_t max,
                                                WallTime now) const {
  return handovers_.report(queue, after, max, now);
}

template <Tables T>
std::optional<SessionRow> QueueEngine<T>::session(SessionId id) const {
  return sessions_.find(id);
}

template <Tables T>
Result<QueueStats> QueueEngine<T>::facts(QueueId queue, Stamps now) const {
  return inspector_.statistics(queue, now);
}

template <Tables T>
Result<MessagePage> QueueEngine<T>::page(const PageRequest& request, Stamps now) const {
  return browser_.read_page(request, now, applied_);
}

template <Tables T>
Result<MessageInfo> QueueEngine<T>::get(QueueId queue, MessageId id, Stamps now) const {
  return browser_.get(queue, id, now);
}

template <Tables T>
Result<Explanation> QueueEngine<T>::explain(QueueId queue, MessageId id, Stamps now) const {
  return inspector_.explain(queue, id, now);
}

template <Tables T>
Result<GroupPage> QueueEngine<T>::groups(QueueId queue, std::string_view after, std::size_t max,
                                         std::optional<GroupState> state) const {
  return inspector_.list_groups(queue, after, max, state);
}

template <Tables T>
Result<std::optional<RedriveRow>> QueueEngine<T>::redrive(QueueId queue) const {
  return redrives_.status(queue);
}

template <Tables T>
std::vector<MovingMessage> QueueEngine<T>::moving(QueueId queue, std::size_t max) const {
  return transfers_.pending(queue, max);
}

template <Tables T>
std::vector<MovingMessage> QueueEngine<T>::moving(QueueId queue, QueueId target, std::size_t max) const {
  return transfers_.pending_to(queue, target, max);
}

template <Tables T>
std::vector<QueueId> QueueEngine<T>::targets_moving(QueueId queue) const {
  return transfers_.targets(queue);
}

template <Tables T>
std::vector<QueueId> QueueEngine<T>::queues_moving() const {
  return transfers_.sources();
}

template <Tables T>
Result<OutcomeRow> QueueEngine<T>::outcome(MessageId message) const {
  return state_.outcomes.find(message);
}

template <Tables T>
Result<std::vector<ScheduleInfo>> QueueEngine<T>::schedules(QueueId queue, std::string_view after,
                                                            std::size_t max) const {
  return schedules_.list(queue, after, max);
}

template <Tables T>
std::optional<ScheduleRow> QueueEngine<T>::schedule(const ScheduleKey& key) const {
  return schedules_.find(key);
}

template <Tables T>
Result<std::optional<ScheduleInfo>> QueueEngine<T>::schedule_with_message(const ScheduleKey& key) const {
  return schedules_.read_with_message(key);
}

template <Tables T>
std::uint64_t QueueEngine<T>::schedule_count() const {
  return schedules_.total();
}

template <Tables T>
std::vector<std::pair<QueueId, std::uint64_t>> QueueEngine<T>::queues() const {
  return state_.queues.list();
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
