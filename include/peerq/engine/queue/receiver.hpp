#pragma once
// The receive commands (S19-S30, S43, S69).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Starts as many rounds of weighted priorities as it takes for one of `levels` to have credit. Each round
/// adds a level's weight to its credit, which never exceeds that weight.
inline void begin_rounds(const QueueOptions& options, std::uint16_t levels, QueueRow& row) {
  std::int32_t rounds = std::numeric_limits<std::int32_t>::max();
  for (std::size_t level = 0; level < row.credits.size(); ++level) {
    const bool asked = (levels >> level & 1U) != 0;
    if (asked) rounds = std::min(rounds, 1 - row.credits[level] / options.weights[level]);
  }
  for (std::size_t level = 0; level < row.credits.size(); ++level) {
    const std::int32_t weight = options.weights[level];
    row.credits[level] = static_cast<std::int16_t>(std::min(row.credits[level] + rounds * weight, weight));
  }
}

/// Chooses the next messages by priority and group, and leases them.
template <Tables T>
class Receiver {
 public:
  explicit Receiver(ShardState<T>& state) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        timers_(state.timers),
        groups_(state.groups),
        attempts_(state.attempts),
        messages_(state.messages),
        holders_(state.holders),
        dead_letters_(state.dead_letters),
        lifecycle_(state.lifecycle) {}

  void receive(const Receive& command, SessionId session, Reply& reply) {
    if (!check_receive(command, reply)) return;
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    const bool remembered = !command.attempt_id.empty() && !command.erase;
    if (remembered && replay_attempt(*queue, command, reply)) return;
    Batch batch = begin_batch(*queue, command, reply);
    batch.token = remembered ? queue->row.last_attempt_token + 1 : 0;
    if (command.bind_to_session) batch.session = session;
    batch.is_for_window = command.is_for_window && !command.erase && entry_.rules().serves_windows() &&
                          queue->has_lane(limits::group_lane);
    reply.grants.reserve(std::min(batch.capacity, queue->row.ready));
#ifdef PEERQ_PLANTS
    if (second_grant_ && second_grant_->first == queue->id) {
      reply.grants.push_back(std::move(second_grant_->second));
      second_grant_.reset();
    }
#endif
    fill_batch(*queue, batch);
    end_batch(*queue);
    if (!remembered || reply.grants.empty()) return;
    queue->row.last_attempt_token = batch.token;
    attempts_.add({queue->id, batch.token}, as_text(command.attempt_id), reply.grants);
  }

  /// Takes each message from the queue that has delivered the least relative to its weight; ties go to the
  /// first one listed (S27). A queue of weight 0 delivers only what those listed before it leave. Each queue
  /// obeys its own pause, window, rate and caps. The weights in the log are the shares planned for this call.
  void receive_several(const ReceiveSeveral& command, SessionId session, Reply& reply) {
    Receive plain;
    plain.max_messages = command.max_messages;
    plain.max_bytes = command.max_bytes;
    plain.visibility_ms = command.visibility_ms;
    if (!check_receive(plain, reply) || !check_several(command, reply)) return;
    std::vector<Share> shares;
    shares.reserve(command.queues.size());
    for (const WeightedQueue& one : command.queues) {
      QueueContext* queue = queues_.use(one.queue, reply);
      if (queue == nullptr) return;
      shares.push_back({queue, one.weight, begin_batch(*queue, plain, reply)});
      if (command.bind_to_session) shares.back().batch.session = session;
    }
    std::uint64_t bytes_left = command.max_bytes;
    while (reply.grants.size() < command.max_messages && take_from_next_share(shares, bytes_left, reply)) {
    }
    for (Share& share : shares) end_batch(*share.queue);
  }

 private:
  /// The message that a receive would take next, and the priority level that it is taken from. The `next_*`
  /// methods fill one in place, because the row is large, and return whether they found a message.
  struct Candidate {
    Found<MessageRow> found;
    std::uint8_t level = 0;
  };

  /// The state of one receive from one queue.
  struct Batch {
    const Receive* command;
    Reply* reply;
    /// Messages and bytes that may still be delivered.
    std::uint64_t capacity = 0;
    std::uint64_t bytes_left = 0;
    /// Rows that may still be examined without delivering them.
    std::size_t budget = limits::receive_skip_budget;
    /// Identifies the `AttemptRow` of the new leases; 0 without an attempt id.
    std::uint64_t token = 0;
    /// When the new leases end, and how far they may be extended.
    LeaseTime deadline{};
    LeaseTime latest_deadline{};
    /// The session that the leases end with; 0 = none.
    SessionId session{0};
    /// `Receive::is_for_window` is in effect.
    bool is_for_window = false;
    /// The FIFO group of the last delivery; 0 = none.
    std::uint64_t following = 0;
    /// That group's first message that an earlier receive still holds. Those behind it must wait (S87).
    std::optional<Sequence> first_held = {};
    /// Bit n is set while level n may still have a message.
    std::uint16_t levels = (1U << limits::priority_count) - 1;

    /// Notes that this level has no message left.
    void drop_level(int level) noexcept { levels = static_cast<std::uint16_t>(levels & ~(1U << level)); }
  };

  /// One queue's part in a receive from several.
  struct Share {
    QueueContext* queue;
    std::uint64_t weight;
    Batch batch;
    /// Messages that the queue may still deliver; `batch.capacity` is reset to 1 for each turn.
    std::uint64_t capacity = batch.capacity;
    std::uint64_t taken = 0;
    bool exhausted = false;
  };

  static bool check_receive(const Receive& command, Reply& reply) {
    if (command.max_messages == 0 || command.max_messages > limits::receive_messages_max) {
      fail(reply, errc::invalid_argument,
           "max_messages is 1 to " + std::to_string(limits::receive_messages_max));
    } else if (command.max_bytes == 0 || command.max_bytes > limits::receive_bytes_max) {
      fail(reply, errc::invalid_argument, "max_bytes is 1 to " + std::to_string(limits::receive_bytes_max));
    } else if (command.visibility_ms < 0 || command.visibility_ms > limits::visibility_timeout_max.count()) {
      fail(reply, errc::invalid_argument, "visibility is 1 ms to 12 h");
    } else if (command.attempt_id.size() > limits::owned_attempt_id_size_max) {
      fail(reply, errc::invalid_argument,
           "attempt_id is at most " + std::to_string(limits::owned_attempt_id_size_max) + " bytes");
    }
    return reply.code == errc::ok;
  }

  /// Checks the arguments that do not depend on a queue (S60).
  static bool check_several(const ReceiveSeveral& command, Reply& reply) {
    if (command.queues.empty() || command.queues.size() > limits::receive_queues_max) {
      fail(reply, errc::invalid_argument,
           "a receive is from 1 to " + std::to_string(limits::receive_queues_max) + " queues");
      return false;
    }
    std::set<QueueId> named;
    for (const WeightedQueue& one : command.queues) {
      if (one.weight > limits::receive_weight_max) {
        fail(reply, errc::invalid_argument, "a weight is 0 to " + std::to_string(limits::receive_weight_max));
        return false;
      }
      if (!named.insert(one.queue).second) {
        fail(reply, errc::invalid_argument, "a queue is named twice");
        return false;
      }
    }
    return true;
  }

  /// Works out how many messages the queue may deliver now, and their deadline.
  Batch begin_batch(QueueContext& queue, const Receive& command, Reply& reply) {
    const QueueOptions& options = queue.config.options;
    Milliseconds visibility = options.visibility_timeout;
    if (command.visibility_ms != 0) visibility = Milliseconds(command.visibility_ms);
    Batch batch{&command, &reply};
    if (!queue.config.paused && !queue.window_closed) {
      const std::uint64_t tokens = available_tokens(options.rate, queue.row.bucket, entry_.lease_now());
      const std::uint64_t allowed = std::min(queue.in_flight_capacity(), tokens);
      batch.capacity = std::min<std::uint64_t>(command.max_messages, allowed);
    }
    batch.bytes_left = command.max_bytes;
    // It is stored with the lease, because a change of `max_lease_time` applies only to new leases (S9).
    batch.latest_deadline = entry_.lease_now() + options.max_lease_time;
    batch.deadline = std::min(entry_.lease_now() + visibility, batch.latest_deadline);
    return batch;
  }

  void end_batch(QueueContext& queue) {
    if (queue.config.options.rate.per_second_thousandths != 0) timers_.arm_queue_timer(queue);
  }

  /// Delivers one message from the queue whose turn it is, continuing a FIFO group that has begun (S43).
  /// Returns false if no queue has one.
  bool take_from_next_share(std::vector<Share>& shares, std::uint64_t& bytes_left, Reply& reply) {
    for (;;) {
      Share* next = nullptr;
      for (Share& share : shares) {
        if (share.exhausted || share.capacity == 0) continue;
        if (next == nullptr || share.taken * next->weight < next->taken * share.weight) next = &share;
      }
      if (next == nullptr) return false;
      Batch& batch = next->batch;
      batch.capacity = 1;
      batch.bytes_left = bytes_left;
      const std::size_t before = reply.grants.size();
      const bool full = batch.following != 0 && !continue_group(*next->queue, batch.following, batch);
      if (!full && reply.grants.size() == before) fill_batch(*next->queue, batch);
      if (reply.grants.size() == before) {
        next->exhausted = true;
        continue;
      }
      bytes_left = batch.bytes_left;
      ++next->taken;
      --next->capacity;
      return true;
    }
  }

  /// Delivers messages until the batch is full, none is left, or the skip budget is used up.
  void fill_batch(QueueContext& queue, Batch& batch) {
    if (!queue.has_lane(limits::group_lane)) batch.levels &= queue.lanes_present;
    Candidate candidate;
    while (batch.capacity > 0) {
      const bool exists = next_candidate(queue, batch, candidate);
      if (batch.budget == 0) {
        batch.reply->skipped = true;
        return queue.announce();
      }
      if (!exists || !deliver(queue, candidate, batch)) return;
    }
  }

  /// Leases the candidate in its group's turn. Returns false if the receive must stop.
  bool deliver(QueueContext& queue, Candidate& candidate, Batch& batch) {
    auto& [found, level] = candidate;
    if (!reserve(found.row, batch)) return false;
    take_credit(queue, level);
    const std::uint64_t number = found.row.group;
    if (number == 0) {
      deliver_from_lane(queue, found, queue.lanes[level].row, batch);
      return true;
    }
    GroupRow& group = groups_.require(queue, number).row;
    if (batch.is_for_window) found.row.spent_turn = group.next_turn(level);
    if (queue.is_fifo()) return deliver_in_order(queue, found, group, batch);
    const bool is_returned_turn = group.turns_at(level).size() > 1;
    grant_message(queue, found, batch);
    if (is_returned_turn) {
      groups_.spend_returned_turn(queue, number, group, level);
    } else {
      groups_.move_to_back(queue, number, group, level);
    }
    return true;
  }

  void deliver_from_lane(QueueContext& queue, Found<MessageRow>& found, LaneRow& lane, Batch& batch) {
    // A lane's first turn is 0. Turn 1 is as early, because a lane wins a tie.
    if (batch.is_for_window) found.row.spent_turn = std::max<std::uint64_t>(lane.next_turn(), 1);
    grant_message(queue, found, batch);
    if (!lane.returned_turns.empty()) {
      lane.returned_turns.erase(lane.returned_turns.begin());
    } else if (queue.has_lane(limits::group_lane)) {
      lane.turn = ++queue.row.turn;
    }
  }

  /// Leases the first message of a FIFO group and, except for a window, those behind it (S43). Returns false
  /// if the receive must stop.
  bool deliver_in_order(QueueContext& queue, Found<MessageRow>& found, GroupRow& group, Batch& batch) {
    const std::uint64_t number = found.row.group;
    ++group.lease;
    batch.first_held =
        group.separate_leases ? groups_.first_in_flight(queue, number, Sequence{0}) : std::nullopt;
    grant_message(queue, found, batch);
    if (batch.is_for_window) return true;
    batch.following = number;
    return continue_group(queue, number, batch);
  }

  /// Leases further messages of a FIFO group, in order and with the same deadline. Returns false if the byte
  /// limit or the skip budget ends the receive.
  bool continue_group(QueueContext& queue, std::uint64_t number, Batch& batch) {
    const QueueOptions& options = queue.config.options;
    GroupRow& group = groups_.require(queue, number).row;
    while (batch.capacity > 0 && batch.budget > 0) {
      if (options.max_in_flight_per_group != 0 && group.in_flight >= options.max_in_flight_per_group) break;
      if (available_tokens(options.group_rate, group.bucket, entry_.lease_now()) == 0) break;
      const auto next = groups_.head_of(queue, number, group.levels);
      if (!next || (batch.first_held && *batch.first_held < next->key.sequence)) break;
      const MessageKey key{queue.id, next->key.sequence};
      Found<MessageRow> found{key, require_message(tables_, key)};
      if (!screen(queue, found, batch)) continue;
      if (!reserve(found.row, batch)) return false;
      take_credit(queue, found.row.priority);
      grant_message(queue, found, batch);
    }
    return batch.budget > 0;
  }

  /// Charges a delivery to its level. A FIFO group may overdraw the credit; later rounds repay the debt
  /// (S26).
  static void take_credit(QueueContext& queue, std::uint8_t level) {
    if (queue.config.options.priority_mode != PriorityMode::weighted) return;
    if (PEERQ_PLANTED(weighted_credit_not_taken)) return;
    constexpr auto lowest = -static_cast<std::int16_t>(limits::receive_messages_max);
    if (queue.row.credits[level] > lowest) --queue.row.credits[level];
  }

  /// Counts the message against the batch if it fits. The first message of a reply fits whatever its size.
  static bool reserve(const MessageRow& row, Batch& batch) {
    if (row.counted_bytes > batch.bytes_left && !batch.reply->grants.empty()) return false;
    batch.bytes_left -= std::min<std::uint64_t>(row.counted_bytes, batch.bytes_left);
    --batch.capacity;
    return true;
  }

  /// Chooses a level by the queue's priority mode (S26). Returns false if no message is deliverable or the
  /// skip budget is used up.
  bool next_candidate(QueueContext& queue, Batch& batch, Candidate& out) {
    const QueueOptions& options = queue.config.options;
    if (options.priority_mode == PriorityMode::weighted) return next_weighted(queue, batch, out);
    if (options.priority_aging.count() != 0) return next_aged(queue, batch, out);
    return next_strict(queue, batch, out);
  }

  /// Chooses the level with the largest fraction of its weight left in this round, and on a tie the higher
  /// one. A delivery costs its level one credit. A round ends when no level with messages has credit.
  bool next_weighted(QueueContext& queue, Batch& batch, Candidate& out) {
    const auto& weights = queue.config.options.weights;
    const auto& credits = queue.row.credits;
    while (batch.levels != 0) {
      int best = -1;
      for (int level = limits::priority_count - 1; level >= 0; --level) {
        if ((batch.levels >> level & 1U) == 0 || credits[level] <= 0) continue;
        const bool more = best < 0 || credits[level] * weights[best] > credits[best] * weights[level];
        if (more) best = level;
      }
      if (best < 0) {
        if (!next_strict(queue, batch, out)) return false;  // no level has a message
        begin_rounds(queue.config.options, batch.levels, queue.row);
        continue;
      }
      if (next_at_level(queue, static_cast<std::uint8_t>(best), batch, out)) return true;
      if (batch.budget == 0) return false;
      batch.drop_level(best);
    }
    return false;
  }

  /// Chooses the highest level that has a message, and removes the empty levels that it meets from
  /// `batch.levels`.
  bool next_strict(QueueContext& queue, Batch& batch, Candidate& out) {
    while (batch.levels != 0) {
      const auto level = static_cast<std::uint8_t>(std::bit_width(batch.levels) - 1);
      if (next_at_level(queue, level, batch, out)) return true;
      if (batch.budget == 0) return false;
      batch.drop_level(level);
    }
    return false;
  }

  /// Ranks each level's next message one level higher per aging interval waited. Ties go to the longer wait.
  bool next_aged(QueueContext& queue, Batch& batch, Candidate& out) {
    Candidate candidate;
    bool has_best = false;
    std::pair<std::int64_t, std::int64_t> best_rank;
    for (unsigned left = batch.levels; left != 0;) {
      const auto level = static_cast<std::uint8_t>(std::bit_width(left) - 1);
      left &= ~(1U << level);
      const bool exists = next_at_level(queue, level, batch, candidate);
      if (batch.budget == 0) return false;
      if (!exists) {
        batch.drop_level(level);
        continue;
      }
      const auto waited = (entry_.wall() - candidate.found.row.waiting_since()).count();
      const std::pair rank{level + waited / queue.config.options.priority_aging.count(), waited};
      if (has_best && !(best_rank < rank)) continue;
      best_rank = rank;
      has_best = true;
      out = candidate;
    }
    return has_best;
  }

  /// The level's next message: from its lane or from the first group of its ring, whichever has the earlier
  /// turn.
  bool next_at_level(QueueContext& queue, std::uint8_t level, Batch& batch, Candidate& out) {
    out.level = level;
    const bool single = queue.has_lane(level) && next_in_lane(queue, level, batch, out.found);
    while (queue.has_lane(limits::group_lane) && batch.budget > 0) {
      const auto rank = groups_.next_in_ring(queue, level);
      if (!rank || (single && queue.lanes[level].row.next_turn() <= rank->turn)) break;
      GroupRow& group = groups_.require(queue, rank->group).row;
      if (!groups_.is_open(queue, rank->group, group)) {  // its rate or cap was lowered since it was placed
        groups_.place(queue, rank->group, group);
        --batch.budget;
        continue;
      }
      if (const auto found = next_in_group(queue, rank->group, level, batch)) {
        out.found = *found;
        return true;
      }
    }
    return single;
  }

  /// The group's next message at this level, or nothing if the group leaves this level's ring during the
  /// search.
  std::optional<Found<MessageRow>> next_in_group(QueueContext& queue, std::uint64_t number,
                                                 std::uint8_t level, Batch& batch) {
    const GroupRow& group = groups_.require(queue, number).row;
    while (batch.budget > 0 && (group.ranks >> level & 1U) != 0) {
      const auto first = queue.is_fifo() ? groups_.head_of(queue, number, group.levels)
                                         : groups_.first_ready(queue, number, level);
      if (!first) throw_corrupt("a ready group has no ready message", {queue.id, Sequence{number}});
      const MessageKey key{queue.id, first->key.sequence};
      Found<MessageRow> found{key, require_message(tables_, key)};
      if (screen(queue, found, batch)) return found;
    }
    return std::nullopt;
  }

  /// Returns true if the message may be delivered. Otherwise expires, dead-letters or parks it, and charges
  /// the skip budget.
  bool screen(QueueContext& queue, Found<MessageRow>& found, Batch& batch) {
    const bool last_attempt = found.row.attempt == std::numeric_limits<std::uint32_t>::max();
    const Cause cause = entry_.expiry_cause(queue, found.row, entry_.wall());
    if (cause == Cause::none && !last_attempt) return true;
    --batch.budget;
    messages_.take_out(queue, found.key, found.row);
    if (cause != Cause::none) {
      dead_letters_.expire(queue, found.key, found.row, cause);
    } else {  // attempt numbers must not wrap around
      dead_letters_.dead_letter_or_park(queue, found.key, found.row, Cause::attempts);
    }
    return false;
  }

  /// The lane's next deliverable message, merging returned and fresh ones by sequence. Returns false if
  /// there is none or the skip budget is used up.
  bool next_in_lane(QueueContext& queue, std::uint8_t number, Batch& batch, Found<MessageRow>& out) {
    LaneContext& lane = queue.lanes[number];
    while (batch.budget > 0) {
      const Sequence returned = messages_.first_returned(queue, lane, number);
      if (const auto fresh = messages_.fresh_before(queue, number, returned, batch.budget)) {
        out = *fresh;
      } else {
        if (batch.budget == 0 || returned == Sequence::make(number + 1, 0)) return false;
        out.key = {queue.id, returned};
        out.row = require_message(tables_, out.key);
        if (out.row.state != MessageState::ready)
          throw_corrupt("a ready message is in another state", out.key);
      }
      if (screen(queue, out, batch)) return true;
    }
    return false;
  }

  /// Starts the message's next attempt, or with `Receive::erase` delivers and deletes it (S69).
  void grant_message(QueueContext& queue, Found<MessageRow>& found, Batch& batch) {
    auto& [key, row] = found;
#ifdef PEERQ_PLANTS
    const bool returned = row.state == MessageState::ready;
#endif
    spend_token(queue.config.options.rate, queue.row.bucket, entry_.lease_now());
    if (row.group != 0) {
      GroupRow& group = groups_.require(queue, row.group).row;
      spend_token(queue.config.options.group_rate, group.bucket, entry_.lease_now());
      row.group_lease = queue.is_fifo() ? group.lease : 0;
    }
    // With the mark, `take_out` would drop a returned turn besides the one that this delivery spends.
    const bool was_unseen = std::exchange(row.returned_unseen, false);
    messages_.take_out(queue, key, row);
    ++queue.row.received;
    if (row.attempt != 0 && !was_unseen) ++queue.row.redelivered;
    if (!PEERQ_PLANTED(attempt_reused) || row.attempt == 0) ++row.attempt;
    ++row.receive_count;
    if (batch.command->erase) {
      messages_.fill_grant(batch.reply->grants.emplace_back(), key, row);
      ++queue.row.deleted;
      return messages_.discard(queue, key, row);
    }
    row.latest_deadline = batch.latest_deadline;
    row.deadline = batch.deadline;
    row.attempt_token = batch.token;
    row.session = batch.session;
    if (row.has_deduplication && holds_ids(queue.config.options) && entry_.rules().returns_unseen())
      holders_.suspend(queue, key, row);
    messages_.enter_flight(queue, key, row);
    messages_.fill_grant(batch.reply->grants.emplace_back(), key, row);
#ifdef PEERQ_PLANTS
    if (PEERQ_PLANTED(double_delivery) && returned)
      second_grant_.emplace(queue.id, batch.reply->grants.back());
#endif
  }

  /// Returns the live leases of an earlier receive with the same attempt id, without extending them (S21).
  /// Returns false if there are none.
  bool replay_attempt(QueueContext& queue, const Receive& command, Reply& reply) {
    const auto attempt = attempts_.find(queue.id, as_text(command.attempt_id));
    if (!attempt) return false;
    for (const Sequence sequence : attempt->row.leased) {
      const MessageKey key{queue.id, sequence};
      const auto row = lifecycle_.current(queue, key);
      const bool live =
          row && row->state == MessageState::in_flight && row->attempt_token == attempt->key.token;
      if (live) messages_.fill_grant(reply.grants.emplace_back(), key, *row);
    }
    return !reply.grants.empty();
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
  Groups<T>& groups_;
  Attempts<T>& attempts_;
  Messages<T>& messages_;
  Holders<T>& holders_;
  DeadLetters<T>& dead_letters_;
  Lifecycle<T>& lifecycle_;

#ifdef PEERQ_PLANTS
  /// The delivery that the planted bug `double_delivery` repeats in the queue's next receive.
  std::optional<std::pair<QueueId, Grant>> second_grant_;
#endif
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
