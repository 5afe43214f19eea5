#pragma once
// Tells the proposer whether an entry may park a group by a failure (S45). Only such an entry needs the
// version that records the cause, and the first entry of that version ends the rollback to the last release.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <variant>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/poison_rules.hpp"
#include "peerq/engine/queue/session_requests.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Changes nothing. A forecast that is too early only gives an entry a version that it does not need.
template <Tables T>
class ParkingForecast {
 public:
  ParkingForecast(ShardState<T>& state, SessionRequests<T>& sessions) noexcept
      : tables_(state.tables), queues_(state.queues), timers_(state.timers), sessions_(sessions) {}

  /// See `QueueEngine::earliest_parking`.
  std::optional<LeaseTime> earliest(std::span<const Command> commands, LeaseTime now) const {
    if (timers_.next_lease_due() <= now && ends_last_attempt_by_timer(now)) return now;
    if (sessions_.next_due() <= now && ends_last_attempt_by_session(now)) return now;
    Milliseconds delay = never;
    for (const Command& command : commands) delay = std::min(delay, delay_of(command.body));
    if (delay == never) return std::nullopt;
    return now + delay;
  }

 private:
  static constexpr Milliseconds never = Milliseconds::max();
  static constexpr Milliseconds at_once{0};
  static constexpr QueueId past_all_queues{~std::uint64_t{0}};

  /// How soon the command can lead to a parked group.
  Milliseconds delay_of(const CommandBody& body) const {
    if (const auto* settle = std::get_if<Settle>(&body)) return delay_of(*settle);
    if (const auto* receive = std::get_if<Receive>(&body))
      return receive->erase ? never : lease_of(receive->queue, receive->visibility_ms);
    if (const auto* several = std::get_if<ReceiveSeveral>(&body)) {
      Milliseconds delay = never;
      for (const WeightedQueue& one : several->queues)
        delay = std::min(delay, lease_of(one.queue, several->visibility_ms));
      return delay;
    }
    if (const auto* close = std::get_if<CloseSession>(&body))
      return has_last_attempt(close->session) ? at_once : never;
    const auto* configure = std::get_if<Configure>(&body);
    return configure != nullptr && may_make_attempts_last(*configure) ? at_once : never;
  }

  Milliseconds delay_of(const Settle& settle) const {
    if (settle.verb == Verb::erase || settle.verb == Verb::release) return never;
    const QueueContext* queue = parking_queue(settle.queue);
    if (queue == nullptr) return never;
    Milliseconds delay = never;
    for (const SettleItem& item : settle.items) {
      if (settle.verb == Verb::reject) {
        if (item.value_ms == reject_may_park && rejects_park_groups(queue->config.options)) return at_once;
      } else if (queue->config.options.max_receives == 0) {
        return never;
      } else if (settle.verb == Verb::extend && item.value_ms > 0) {
        delay = std::min<Milliseconds>({delay, Milliseconds(item.value_ms), limits::max_lease_time_max});
      } else if (last_attempt(settle.queue, item.lease.sequence)) {
        return at_once;
      }
    }
    return delay;
  }

  /// The length of the leases that a receive starts, if their end can park a group.
  Milliseconds lease_of(QueueId id, std::int64_t visibility_ms) const {
    const QueueContext* queue = parking_queue(id);
    if (queue == nullptr || queue->config.options.max_receives == 0) return never;
    const QueueOptions& options = queue->config.options;
    return std::min<Milliseconds>(
        visibility_ms > 0 ? Milliseconds(visibility_ms) : options.visibility_timeout, options.max_lease_time);
  }

  bool may_make_attempts_last(const Configure& configure) const {
    const QueueOptions& wanted = configure.config.options;
    if (configure.removed || !parks_groups(wanted)) return false;
    const QueueContext* queue = queues_.find(configure.config.id);
    if (queue == nullptr || queue->row.in_flight == 0) return false;
    const QueueOptions& former = queue->config.options;
    if (!parks_groups(former)) return true;
    return wanted.max_receives != 0 &&
           (former.max_receives == 0 || wanted.max_receives < former.max_receives);
  }

  /// Null unless a failure can park a group of the queue.
  const QueueContext* parking_queue(QueueId id) const {
    const QueueContext* queue = queues_.find(id);
    return queue != nullptr && !queue->removed && parks_groups(queue->config.options) ? queue : nullptr;
  }

  /// The message, if it is in flight and a failure of this attempt parks its group.
  std::optional<MessageRow> last_attempt(QueueId id, Sequence sequence) const {
    const QueueContext* queue = parking_queue(id);
    if (queue == nullptr || queue->config.options.max_receives == 0 || !queue->contains(sequence))
      return std::nullopt;
    auto row = tables_.template find<MessageRow>(MessageKey{id, sequence});
    const bool is_last = row && row->state == MessageState::in_flight &&
                         row->receive_count >= queue->config.options.max_receives;
    return is_last ? row : std::nullopt;
  }

  bool has_last_attempt(SessionId session) const {
    SessionLeaseRow::Key from{session, QueueId{0}, Sequence{0}};
    while (const auto found =
               first_between<SessionLeaseRow>(tables_, from, {session, past_all_queues, Sequence{0}})) {
      const SessionLeaseRow::Key& key = found->key;
      if (last_attempt(key.queue, key.sequence)) return true;
      from = {session, key.queue, key.sequence.next()};
      if (parking_queue(key.queue) == nullptr) from = {session, QueueId{key.queue.value + 1}, Sequence{0}};
    }
    return false;
  }

  [[gnu::noinline]] bool ends_last_attempt_by_timer(LeaseTime now) const {
    LeaseDueRow::Key from{timers_.next_lease_due(), QueueId{0}, Sequence{0}};
    for (std::size_t reads = 0; reads < limits::due_rows_per_entry; ++reads) {
      const auto found = first_between<LeaseDueRow>(tables_, from, {now, past_all_queues, Sequence{0}});
      if (!found) return false;
      if (last_attempt(found->key.queue, found->key.sequence)) return true;
      from = {found->key.at, found->key.queue, found->key.sequence.next()};
    }
    return any_last_attempt([now](const MessageRow& row) { return row.deadline <= now; });
  }

  [[gnu::noinline]] bool ends_last_attempt_by_session(LeaseTime now) const {
    SessionTimerRow::Key from{sessions_.next_due(), SessionId{0}};
    for (std::size_t reads = 0; reads < limits::due_rows_per_entry; ++reads) {
      const auto found = first_between<SessionTimerRow>(tables_, from, {LeaseTime{now.us + 1}, SessionId{0}});
      if (!found) return false;
      from = found->key;
      if (has_expired(from.session, now) && has_last_attempt(from.session)) return true;
      if (++from.session.value == 0) ++from.at.us;
    }
    return any_last_attempt([&](const MessageRow& row) { return has_expired(row.session, now); });
  }

  bool has_expired(SessionId session, LeaseTime now) const {
    const auto row = sessions_.find(session);
    return row && row->end() <= now;
  }

  /// Searches the leases of FIFO queues instead of the due timers, when one entry cannot handle all of those.
  bool any_last_attempt(const auto& ends) const {
    GroupFlightRow::Key from{};
    while (const auto found =
               first_between<GroupFlightRow>(tables_, from, {past_all_queues, 0, Sequence{0}})) {
      const GroupFlightRow::Key& key = found->key;
      if (const auto row = last_attempt(key.queue, key.sequence); row && ends(*row)) return true;
      from = {key.queue, key.group, key.sequence.next()};
      if (parking_queue(key.queue) == nullptr) from = {QueueId{key.queue.value + 1}, 0, Sequence{0}};
    }
    return false;
  }

  T& tables_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
  SessionRequests<T>& sessions_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
