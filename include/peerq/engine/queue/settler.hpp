#pragma once
// Delete, extend, nack, release and reject (S31-S37, S110).
//
// One entry returns or extends only so many FIFO messages (S44), because a batch could otherwise reach a
// million and block its shard for seconds. A session stores the replies so far, so that any leader can
// continue.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <string_view>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/poison_rules.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/retry.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Applies operations on receipts. The node has already verified each receipt's MAC, queue and principal;
/// this class checks it against the state of the message.
template <Tables T>
class Settler {
 public:
  explicit Settler(ShardState<T>& state) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        groups_(state.groups),
        outcomes_(state.outcomes),
        messages_(state.messages),
        dead_letters_(state.dead_letters),
        lifecycle_(state.lifecycle) {}

  /// In a session, only the end of the batch is deferred to a later entry, and `reply` already has the items
  /// of earlier entries.
  void settle(const Settle& command, bool in_session, Reply& reply) {
    if (command.items.empty())
      return fail(reply, errc::invalid_argument, "a batch needs at least one receipt");
    if (command.items.size() > limits::batch_max)
      return fail_batch_too_large(reply, limits::batch_max, "receipts in a batch");
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    reply.items.reserve(command.items.size());
    const bool may_defer = !in_session || entry_.rules().paces_settles();
    if (queue->is_fifo() && command.verb != Verb::erase) note_seen(command);
    bool deferred = false;
    for (const SettleItem& item : command.items.subspan(reply.items.size())) {
      deferred = (deferred && in_session) || (may_defer && is_deferred(*queue, command.verb, item));
      reply.items.push_back(deferred ? ItemReply{.deferred = true} : settle_one(*queue, command.verb, item));
    }
    if (command.verb == Verb::release) lifecycle_.end_releases(*queue);
  }

  ItemReply erase_message(QueueContext& queue, const SettleItem& item, const MessageKey& key,
                          MessageRow& row) {
    if (PEERQ_PLANTED(delete_after_expiry_lost)) return {};
    messages_.take_out(queue, key, row);
    const bool recorded = outcomes_.record(key, row, Fate::done, Cause::none, {}, item.result);
    ++queue.row.deleted;
    messages_.discard(queue, key, row);
    return {.requester_gone = !recorded && !item.result.empty()};
  }

  /// Ends a lease whose session has ended (S70). Nobody knows how far the receiver got in its FIFO group.
  void abandon(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    record_reason(key, row, as_bytes(std::string_view("session ended")));
    const std::uint64_t group = row.group;
    lifecycle_.end_attempt(queue, key, row, 0);
    lifecycle_.requeue_followers(queue, group, key.sequence, [](LeaseRef) { return false; });
  }

 private:
  void note_seen(const Settle& command) {
    seen_.clear();
    for (const SettleItem& item : command.items) {
      if (command.verb != Verb::release || item.value_ms != released_unseen) seen_.push_back(item.lease);
    }
    std::sort(seen_.begin(), seen_.end());
  }

  /// The turn of a group's later messages has not come, so they are unseen unless the command says otherwise.
  void requeue_followers(QueueContext& queue, std::uint64_t group, Sequence after) {
    lifecycle_.requeue_followers(queue, group, after, [this](LeaseRef lease) {
      return !std::binary_search(seen_.begin(), seen_.end(), lease);
    });
  }

  /// A `delay_ms` of -1 selects the queue's retry policy.
  ItemReply nack(QueueContext& queue, std::int64_t delay_ms, const SettleItem& item, const MessageKey& key,
                 MessageRow& row) {
    if (delay_ms == -1) {
      delay_ms = retry_delay_ms(queue.config.options.retry, row.receive_count, row.id(key), row.attempt);
    }
    record_reason(key, row, item.reason);
    const std::uint64_t group = row.group;
    lifecycle_.end_attempt(queue, key, row, delay_ms);
    if (queue.is_fifo()) requeue_followers(queue, group, key.sequence);
    return {};
  }

  /// Returns whether the item must wait for the next entry, because it would affect other leases of its FIFO
  /// group and the entry's budget for those is used up (S44). The group stays leased meanwhile, so no client
  /// sees a difference. A lease that an earlier item already ended is answered now.
  bool is_deferred(const QueueContext& queue, Verb verb, const SettleItem& item) const {
    if (entry_.followers_left > 0 || !queue.is_fifo() || verb == Verb::erase) return false;
    if (verb == Verb::reject && !parks_group(queue, item)) return false;
    const auto row = tables_.template find<MessageRow>(MessageKey{queue.id, item.lease.sequence});
    return row && row->state == MessageState::in_flight && row->attempt == item.lease.attempt;
  }

  /// Checks in the order of S60: arguments, receipt, message gone, older attempt, ended lease.
  [[gnu::always_inline]] ItemReply settle_one(QueueContext& queue, Verb verb, const SettleItem& item) {
    if (!is_valid_value(verb, item.value_ms)) return {.code = errc::invalid_argument};
    const MessageKey key{queue.id, item.lease.sequence};
    if (!queues_.was_assigned(queue, key.sequence)) return {.code = errc::invalid_receipt};
    auto row = lifecycle_.current(queue, key);
    if (!row) return reply_if_gone(verb);
    if (item.lease.attempt == 0) return {.code = errc::stale_receipt};  // from an earlier receipt epoch (S58)
    if (item.lease.attempt > row->attempt) return {.code = errc::invalid_receipt};
    // Even a late settlement shows that the receiver has survived the job (S71).
    if (row->expired_leases != 0 && ends_job(verb, item)) {
      row->expired_leases = 0;
      tables_.template update<MessageRow>(key, *row);
    }
    if (entry_.follows_sqs_rules(item) && (verb == Verb::erase || verb == Verb::extend)) {
      return queue.is_fifo() ? settle_sqs_fifo(queue, verb, item, key, *row)
                             : settle_sqs_standard(queue, verb, item, key, *row);
    }
    const bool planted = PEERQ_PLANTED(stale_receipt_accepted) && verb == Verb::erase;
    if (item.lease.attempt < row->attempt && !planted) return {.code = errc::stale_receipt};
    if (row->state != MessageState::in_flight) return settle_ended(queue, verb, item, key, *row);
    return settle_live(queue, verb, item, key, *row);
  }

  static bool ends_job(Verb verb, const SettleItem& item) noexcept {
    if (verb == Verb::extend) return item.value_ms == 0;
    return verb != Verb::release || item.value_ms != released_unseen;
  }

  /// The receipt of any attempt deletes or extends (S87).
  ItemReply settle_sqs_standard(QueueContext& queue, Verb verb, const SettleItem& item, const MessageKey& key,
                                MessageRow& row) {
    if (verb == Verb::erase) return erase_message(queue, item, key, row);
    if (row.state == MessageState::in_flight) return extend(queue, item, key, row);
    if (row.state != MessageState::ready && row.state != MessageState::fresh)
      return {.code = errc::lease_expired};
    if (item.value_ms == 0) return {};
    if (!can_lease_again(queue, row)) return {.code = errc::lease_expired};
    // A new attempt, so that no repeated receive returns this lease. It does not count as a receive.
    messages_.take_out(queue, key, row);
    ++row.attempt;
    row.latest_deadline = entry_.lease_now() + queue.config.options.max_lease_time;
    row.deadline = extended_deadline(item, row);
    messages_.enter_flight(queue, key, row);
    return granted_until(row.deadline);
  }

  bool can_lease_again(QueueContext& queue, const MessageRow& row) {
    if (queue.in_flight_capacity() == 0 || row.attempt == std::numeric_limits<std::uint32_t>::max())
      return false;
    const std::uint64_t cap = queue.config.options.max_in_flight_per_group;
    return row.group == 0 || cap == 0 || groups_.require(queue, row.group).row.in_flight < cap;
  }

  /// Only a live lease counts, and an extension does not affect the group's other leases (S87).
  ItemReply settle_sqs_fifo(QueueContext& queue, Verb verb, const SettleItem& item, const MessageKey& key,
                            MessageRow& row) {
    if (item.lease.attempt < row.attempt) return {.code = errc::stale_receipt};
    if (row.state != MessageState::in_flight) return {.code = errc::lease_expired};
    if (verb == Verb::erase) return erase_message(queue, item, key, row);
    GroupRow& group = groups_.require(queue, row.group).row;
    group.separate_leases = true;
    groups_.place(queue, row.group, group);
    return extend(queue, item, key, row);
  }

  /// An extension must not be negative. A nack delay is -1 (use the retry policy) to 10 years.
  static bool is_valid_value(Verb verb, std::int64_t value_ms) {
    if (verb == Verb::extend) return value_ms >= 0;
    return verb != Verb::nack || (value_ms >= -1 && value_ms <= limits::delay_max.count());
  }

  /// Delete and reject succeed for a message that is gone; the other verbs fail (S34).
  static ItemReply reply_if_gone(Verb verb) {
    if (verb == Verb::erase || verb == Verb::reject) return {.already_gone = true};
    return {.code = errc::message_not_found};
  }

  [[gnu::always_inline]] ItemReply settle_live(QueueContext& queue, Verb verb, const SettleItem& item,
                                               const MessageKey& key, MessageRow& row) {
    switch (verb) {
      case Verb::erase: return erase_message(queue, item, key, row);
      case Verb::extend: return extend(queue, item, key, row);
      case Verb::nack: return nack(queue, item.value_ms, item, key, row);
      case Verb::reject: return reject(queue, item, key, row);
      case Verb::release: break;
    }
    lifecycle_.release(queue, key, row, item.value_ms == released_unseen, release_delay_ms(item));
    if (queue.is_fifo()) requeue_followers(queue, row.group, key.sequence);
    return {};
  }

  std::int64_t release_delay_ms(const SettleItem& item) const {
    if (!entry_.rules().delays_releases()) return 0;
    return std::clamp<std::int64_t>(item.value_ms, 0, limits::delay_max.count());
  }

  /// Handles a receipt whose lease has ended while the message has not been leased again (S32, S35, S36).
  ItemReply settle_ended(QueueContext& queue, Verb verb, const SettleItem& item, const MessageKey& key,
                         MessageRow& row) {
    const bool removes = verb == Verb::erase || verb == Verb::reject;
    if (removes && queue.is_fifo() && row.group_lease != groups_.require(queue, row.group).row.lease) {
      return {.code = errc::stale_receipt};  // its group has been leased again (S32)
    }
    switch (verb) {
      case Verb::erase: return erase_message(queue, item, key, row);
      case Verb::reject: return reject(queue, item, key, row);
      case Verb::extend: return {.code = errc::lease_expired};
      case Verb::nack:
      case Verb::release: break;
    }
    return {.already_returned = true};
  }

  /// Sets the deadline relative to now, limited by the `max_lease_time` in force when the lease began (S9).
  ItemReply extend(QueueContext& queue, const SettleItem& item, const MessageKey& key, MessageRow& row) {
    if (item.value_ms == 0) return nack(queue, 0, item, key, row);
    const LeaseTime deadline = extended_deadline(item, row);
    if (deadline == row.deadline) return granted_until(deadline);
    if (!lifecycle_.shares_leases(queue, row.group)) {
      messages_.move_deadline(key, row, deadline);
    } else {
      // Extending one lease of a FIFO group extends all of them (S44).
      for (auto at = groups_.first_in_flight(queue, row.group, Sequence{0}); at;
           at = groups_.first_in_flight(queue, row.group, at->next())) {
        const MessageKey other{queue.id, *at};
        MessageRow other_row = require_message(tables_, other);
        messages_.move_deadline(other, other_row, deadline);
        if (entry_.followers_left > 0) --entry_.followers_left;
      }
    }
    return granted_until(deadline);
  }

  LeaseTime extended_deadline(const SettleItem& item, const MessageRow& row) const {
    const Milliseconds wanted = std::min(Milliseconds(item.value_ms), limits::max_lease_time_max);
    return std::min(entry_.lease_now() + wanted, row.latest_deadline);
  }

  ItemReply granted_until(LeaseTime deadline) const {
    ItemReply reply;
    reply.set_granted(std::chrono::duration_cast<Milliseconds>(deadline - entry_.lease_now()));
    return reply;
  }

  ItemReply reject(QueueContext& queue, const SettleItem& item, const MessageKey& key, MessageRow& row) {
    record_reason(key, row, item.reason);
    messages_.take_out(queue, key, row);
    if (!parks_group(queue, item)) {
      dead_letters_.dead_letter_or_park(queue, key, row, Cause::rejected);
      return {};
    }
    dead_letters_.park_group(queue, key, row, Cause::rejected);
    requeue_followers(queue, row.group, key.sequence);
    return {.already_returned = true};
  }

  bool parks_group(const QueueContext& queue, const SettleItem& rejected) const {
    return rejected.value_ms == reject_may_park && entry_.rules().parks_rejected_groups() &&
           rejects_park_groups(queue.config.options);
  }

  /// Stores the latest reason in the message's note, truncated to `limits::reason_size_max`.
  void record_reason(const MessageKey& key, MessageRow& row, Bytes reason) {
    if (reason.empty()) return;
    NoteRow note = read_note(tables_, key, row);
    note.last_error = as_text(reason.first(std::min(reason.size(), limits::reason_size_max)));
    write_note(tables_, key, row, note);
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Groups<T>& groups_;
  Outcomes<T>& outcomes_;
  Messages<T>& messages_;
  DeadLetters<T>& dead_letters_;
  Lifecycle<T>& lifecycle_;

  /// While a command returns FIFO messages: the leases that it names, except as unseen, in order.
  std::vector<LeaseRef> seen_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
