#pragma once
// The send command (S12-S17, S96, S97, S109).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"
#include "peerq/engine/rows/message_past.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Validates new messages and appends them to their queue.
template <Tables T>
class Sender {
 public:
  explicit Sender(ShardState<T>& state) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        groups_(state.groups),
        deduplication_(state.deduplication),
        outcomes_(state.outcomes),
        messages_(state.messages),
        holders_(state.holders),
        mover_(state.mover),
        capacity_(state.capacity) {}

  void send(const Send& command, Reply& reply) {
    if (command.items.empty())
      return fail(reply, errc::invalid_argument, "a send needs at least one message");
    if (command.items.size() > limits::send_entries_max)
      return fail_batch_too_large(reply, limits::send_entries_max, "messages in a send");
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (command.atomic && !prepare_atomic(*queue, command, reply)) return;
    reply.items.resize(command.items.size());
    const bool blocks = queue->config.options.overflow == Overflow::block;
    bool failed = false;
    bool waits = false;
    for (std::size_t i = 0; i < command.items.size(); ++i) {
      const SendItem& item = command.items[i];
      ItemReply& sent = reply.items[i];
      if (failed && queue->is_fifo())
        sent.code = earlier_group_error(command.items.first(i), reply.items, item);
      if (command.atomic) {
        add_checked(*queue, item, sent);
      } else if (sent.code == errc::ok) {
        Error error = send_one(*queue, item, sent, waits);
        sent.code = error.code;
        if (error.code != errc::ok && reply.detail.empty()) reply.detail = std::move(error.detail);
      }
      failed = failed || sent.code != errc::ok;
      waits = waits || (blocks && sent.code == errc::queue_full);
    }
  }

  /// Checks and sends one message. `waits` says that an earlier message of the batch is blocked on a full
  /// queue, which this one must not overtake (S14, S15).
  Error send_one(QueueContext& queue, const SendItem& item, ItemReply& reply, bool waits) {
    if (Error error = check_item(queue, item); error.code != errc::ok) return error;
    if (is_unique(queue, item)) return send_unique(queue, item, reply, waits);
    if (is_duplicate(queue, item, reply)) return {};
    if (waits || has_depth_limit(queue)) {
      const Demand demand{.count = 1, .bytes = item.counted_bytes, .lowest = item.priority};
      Error error = waits ? Error(errc::queue_full) : check_depth(queue, demand);
      if (error.code != errc::ok && !capacity_.make_space(queue, demand)) return error;
    }
    reply.id = append(queue, item);
    return {};
  }

  /// Sends a message that was already checked and has capacity. The limits are not checked again, because
  /// messages dropped for it may have been dead-lettered into this queue.
  void add_checked(QueueContext& queue, const SendItem& item, ItemReply& reply) {
    if (is_unique(queue, item)) return add_unique(queue, item, reply);
    if (!is_duplicate(queue, item, reply)) reply.id = append(queue, item);
  }

  Error check_item(const QueueContext& queue, const SendItem& item) const {
    if (Error error = check_group(queue, item); error.code != errc::ok) return error;
    if (item.deduplication_id.size() > limits::deduplication_id_size_max) {
      return {errc::invalid_argument,
              "deduplication_id is at most " + std::to_string(limits::deduplication_id_size_max) + " bytes"};
    }
    if (item.unique_key.size() > limits::deduplication_id_size_max) {
      return {errc::invalid_argument,
              "unique_key is at most " + std::to_string(limits::deduplication_id_size_max) + " bytes"};
    }
    if (entry_.follows_sqs_rules(item) && is_unique(queue, item))
      return {errc::not_supported, "a deduplication id from an SQS client needs deduplication_mode window"};
    if (item.priority > limits::priority_max) return {errc::invalid_argument, "priority is 0 to 9"};
    const WallTime latest = entry_.wall() + limits::delay_max;
    if (item.due > latest || item.due.ms < -limits::delay_max.count()) {
      return {errc::invalid_argument, "delay is at most 10 years"};
    }
    if (item.time_to_live_ms < -1 || item.time_to_live_ms > limits::expiry_max.count()) {
      return {errc::invalid_argument, "time_to_live is at most 10 years"};
    }
    if (!item.past.empty() && !past_of(item)) return {errc::invalid_argument, "a message's past is invalid"};
    if (item.counted_bytes > queue.config.options.max_message_size) {
      return {errc::message_too_large,
              "max_message_size is " + std::to_string(queue.config.options.max_message_size) + " bytes"};
    }
    return {};
  }

  /// Adds the item to `demand`. Duplicates need no capacity.
  void add_to_demand(const QueueContext& queue, const SendItem& item, Demand& demand) const {
    if (is_unique(queue, item)) return add_unique_to_demand(queue, item, demand);
    const bool twice =
        deduplication_.applies_to(queue, item) &&
        !demand.ids.try_emplace(deduplication_.stored_id(queue, item), item.counted_bytes).second;
    if (twice || deduplication_.duplicate_of(queue, item)) return;
    ++demand.count;
    demand.bytes += item.counted_bytes;
    demand.lowest = std::min(demand.lowest, item.priority);
  }

 private:
  // Unique messages. Their functions are not inlined, so that other sends do not pay for them.

  [[gnu::noinline]] Error send_unique(QueueContext& queue, const SendItem& item, ItemReply& reply,
                                      bool waits) {
    if (waits || has_depth_limit(queue)) {
      Demand demand;
      add_unique_to_demand(queue, item, demand);
      // A replacement that went first could itself be replaced by the earlier message.
      if (waits && (demand.count != 0 || keeps_last(queue))) return errc::queue_full;
      if (demand.needs_capacity()) {
        Error error = check_depth(queue, demand);
        if (error.code != errc::ok && !capacity_.make_space(queue, demand)) return error;
      }
    }
    add_unique(queue, item, reply);
    return {};
  }

  [[gnu::noinline]] void add_unique_to_demand(const QueueContext& queue, const SendItem& item,
                                              Demand& demand) const {
    const auto [id, is_first] = demand.ids.try_emplace(deduplication_.stored_id(queue, item), 0U);
    std::optional<Holder> holder;
    if (is_first) holder = holders_.find(queue, item, entry_.wall());
    if (holder) demand.holders.push_back(holder->key.sequence);
    const bool is_held = holder || !is_first;
    if (is_held && !keeps_last(queue)) return;
    if (!is_held) ++demand.count;
    if (holder) demand.freed_bytes += holder->row.counted_bytes;
    demand.bytes -= std::exchange(id->second, item.counted_bytes);
    demand.bytes += item.counted_bytes;
    demand.lowest = std::min(demand.lowest, item.priority);
  }

  [[gnu::noinline]] void add_unique(QueueContext& queue, const SendItem& item, ItemReply& reply) {
    auto holder = holders_.find(queue, item, entry_.wall());
    if (!holder) {
      const WallTime first_due = std::max(due_of(queue, item), entry_.wall());
      reply.id = append(queue, item);
      holders_.assign(queue, item, reply.id.sequence, first_due + queue.config.options.deduplication_window);
    } else if (!keeps_last(queue) || PEERQ_PLANTED(replacement_keeps_old_body)) {
      reply.id = holder->row.id(holder->key);
      reply.deduplicated = !keeps_last(queue);
      if (reply.deduplicated) count_duplicate(queue);
    } else if (const WallTime due = item.restarts_window ? due_of(queue, item) : item.due;
               due > entry_.wall() && entry_.rules().keeps_replacement_time()) {
      // A named time or a longer delay is never capped, and later delays are capped from that time on.
      reply.id = append(queue, item);
      messages_.cancel(queue, holder->key, holder->row);
      holders_.assign(queue, item, reply.id.sequence, due + queue.config.options.deduplication_window);
    } else if (inherits_place(queue, item, *holder)) {
      reply.id = replace_in_place(queue, item, *holder);
    } else {
      SendItem limited = item;
      limited.due = std::max(std::min(due_of(queue, item), holder->latest_due), WallTime{1});
      reply.id = append(queue, limited);  // first, so that a group that stays open keeps its turn
      messages_.cancel(queue, holder->key, holder->row);
      holders_.assign(queue, item, reply.id.sequence, holder->latest_due);
    }
  }

  /// If replacements always went to the back, an id that is sent often would never get through a backlog. In
  /// a FIFO queue they must, to keep the order of the sends.
  bool inherits_place(QueueContext& queue, const SendItem& item, const Holder& holder) {
    const MessageRow& row = holder.row;
    if (holder.latest_due > entry_.wall() || queue.is_fifo() || row.state != MessageState::ready)
      return false;
    const bool has_past = row.has_note || (row.attempt != 0 && !row.returned_unseen) || !item.past.empty();
    if (has_past || priority_of(holder.key, row) != item.priority) return false;
    if (row.group == 0) return item.group_id.empty();
    return groups_.require(queue, row.group).row.name == as_text(item.group_id);
  }

  /// The new message takes the lane's next number as its id, but is stored under the holder's key.
  MessageId replace_in_place(QueueContext& queue, const SendItem& item, const Holder& holder) {
    const std::uint8_t number = holder.key.sequence.lane();
    LaneRow& lane = queues_.open_lane(queue, number).row;
    MessageRow row;
    row.foreign_id = {queue.id, Sequence::make(number, lane.next++)};
    if (holder.row.group == 0) lane.add_other();
    row.state = MessageState::ready;
    row.group = holder.row.group;
    row.priority = holder.row.priority;
    row.due = std::min(holder.row.waiting_since(), entry_.wall());
    row.has_deduplication = true;
    row.returned_unseen = holder.row.returned_unseen;
    if (row.returned_unseen) row.attempt = holder.row.attempt + 1;  // the holder's receipts become stale
    accept(queue, item, row.foreign_id, row);
    messages_.overwrite(queue, holder.key, holder.row, row);
    return row.foreign_id;
  }

  /// Sets the first message's id in `reply` if the item is a duplicate.
  bool is_duplicate(QueueContext& queue, const SendItem& item, ItemReply& reply) const {
    const auto first = deduplication_.duplicate_of(queue, item);
    reply.deduplicated = first.has_value();
    if (!first) return false;
    reply.id = *first;
    count_duplicate(queue);
    return true;
  }

  void count_duplicate(QueueContext& queue) const noexcept {
    if (entry_.rules().counts_duplicates()) ++queue.row.duplicates;
  }

  /// In a FIFO batch, a message fails if the previous message of its group did (S14).
  static errc earlier_group_error(std::span<const SendItem> before, const std::vector<ItemReply>& replies,
                                  const SendItem& item) {
    for (std::size_t i = before.size(); i-- > 0;) {
      if (as_text(before[i].group_id) == as_text(item.group_id)) return replies[i].code;
    }
    return errc::ok;
  }

  /// Checks an atomic batch and makes space for it (S14). The first error fails the whole batch.
  bool prepare_atomic(QueueContext& queue, const Send& command, Reply& reply) {
    Demand demand;
    for (const SendItem& item : command.items) {
      if (Error error = check_item(queue, item); error.code != errc::ok) {
        fail(reply, std::move(error));
        return false;
      }
      if (has_depth_limit(queue)) add_to_demand(queue, item, demand);
    }
    if (!demand.needs_capacity()) return true;
    Error error = check_depth(queue, demand);
    if (error.code == errc::ok || capacity_.make_space(queue, demand)) return true;
    fail(reply, std::move(error));
    return false;
  }

  /// A FIFO queue requires a group id (S62).
  Error check_group(const QueueContext& queue, const SendItem& item) const {
    if (item.group_id.size() > limits::group_id_size_max) {
      return {errc::invalid_argument,
              "group_id is at most " + std::to_string(limits::group_id_size_max) + " bytes"};
    }
    if (item.group_id.empty() && queue.is_fifo()) {
      return {errc::invalid_argument, "group_id: a FIFO queue needs one"};
    }
    return {};
  }

  /// Delays a new FIFO message until the earlier ones of its group are due (S87).
  void keep_group_order(QueueContext& queue, MessageRow& row) {
    GroupRow& group = groups_.require(queue, row.group).row;
    // If the sweep is behind, an earlier message may still be delayed although it is due.
    const bool may_be_delayed = group.live > 1 && (group.last_due > entry_.wall() || entry_.due_budget == 0);
    if (may_be_delayed) row.due = std::max(row.due, group.last_due);
    group.last_due = row.due;
  }

  /// The result may be in the past.
  WallTime due_of(const QueueContext& queue, const SendItem& item) const noexcept {
    if (item.due.ms > 0) return item.due;
    return entry_.wall() + (item.due.ms == 0 ? queue.config.options.delay : Milliseconds(-item.due.ms));
  }

  /// Counts a new message and stores its payload. Gives `row`, which has its due time, its size and other
  /// times.
  [[gnu::always_inline]] void accept(QueueContext& queue, const SendItem& item, MessageId id,
                                     MessageRow& row) {
    const QueueOptions& options = queue.config.options;
    row.counted_bytes = item.counted_bytes;
    row.arrived = row.first_sent = entry_.wall();
    std::int64_t time_to_live = item.time_to_live_ms;
    if (time_to_live == 0 && options.time_to_live) time_to_live = options.time_to_live->count();
    if (time_to_live > 0) {
      row.time_to_live_ms = time_to_live;
      row.expires = row.retention_base() + Milliseconds(time_to_live);
    }
    // A request's time-to-live ends no later than its requester's deadline, even if it is delayed (S77).
    const WallTime awaited = outcomes_.deadline_of(item);
    if (awaited.ms != 0 && row.expires > awaited) row.expires = awaited;
    outcomes_.track(id, row, awaited);
    queue.row.bytes += row.counted_bytes;
    ++queue.row.sent;
    tables_.insert_payload(id, entry_.payload_of(item));
  }

  /// Adds a message at the end of its lane. The caller assigns a unique message its deduplication id.
  MessageId append(QueueContext& queue, const SendItem& item) {
    const bool grouped = !item.group_id.empty();
    const std::uint8_t number = grouped ? limits::group_lane : item.priority;
    LaneContext& lane = queues_.open_lane(queue, number);
    const MessageKey key{queue.id, Sequence::make(number, lane.row.next++)};
    MessageRow row;
    if (grouped) {
      row.group = groups_.find_or_create(queue, as_text(item.group_id));
      row.priority = item.priority;
      ++groups_.require(queue, row.group).row.live;
    }
    if (const WallTime due = due_of(queue, item); due > entry_.wall()) row.due = due;
    if (queue.is_fifo() && entry_.follows_sqs_rules(item)) keep_group_order(queue, row);
    accept(queue, item, {key.queue, key.sequence}, row);
    row.has_deduplication = is_unique(queue, item);
    deduplication_.remember(queue, item, key, row);
    if (!item.past.empty() && restore_past(item, key, row)) {
      if (!grouped) lane.row.add_other();
      row.due = {};
      tables_.template insert<MessageRow>(key, row);
      messages_.enter_parked(queue, key, row);
    } else if (keeps_last(queue) && row.has_deduplication && row.due.ms == 0 && !queue.is_fifo()) {
      // Fresh messages must be in order of age, which `replace_in_place` would break.
      if (!grouped) lane.row.add_other();
      tables_.template insert<MessageRow>(key, row);
      messages_.enter_ready(queue, key, row);
    } else {
      messages_.enter_new(queue, key, row);
      if (grouped) mover_.pass_on(queue, key);  // a schedule's run
    }
    return {key.queue, key.sequence};
  }

  static std::optional<MessagePast> past_of(const SendItem& item) {
    MessagePast past;
    if (!decode_row(item.past, past)) return std::nullopt;
    return past;
  }

  /// Gives an imported message its past, which `check_item` has accepted. Returns whether it was parked.
  bool restore_past(const SendItem& item, const MessageKey& key, MessageRow& row) {
    const MessagePast past = past_of(item).value_or(MessagePast{});
    if (past.first_sent.ms > 0) row.first_sent = std::min(past.first_sent, row.arrived);
    row.attempt = row.receive_count = past.receive_count;
    row.dead_lettered = past.dead_lettered;
    if (past.note != NoteRow{}) write_note(tables_, key, row, past.note);
    return past.parked;
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Groups<T>& groups_;
  Deduplication<T>& deduplication_;
  Outcomes<T>& outcomes_;
  Messages<T>& messages_;
  Holders<T>& holders_;
  Mover<T>& mover_;
  Capacity<T>& capacity_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
