#pragma once
// Redrive: moves the ready messages of a dead-letter queue back, a slice per entry (S39, S72-S74).
// A bulk action moves or deletes those that its caller has chosen (S108).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/empty_redrive.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Runs at most one redrive per queue. A timer in the rate timer table drives each one.
template <Tables T>
class Redrives {
 public:
  explicit Redrives(ShardState<T>& state) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        timers_(state.timers),
        deduplication_(state.deduplication),
        messages_(state.messages),
        mover_(state.mover),
        lifecycle_(state.lifecycle) {}

  void start(const StartRedrive& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (command.target == command.queue) {
      return fail(reply, errc::invalid_argument, "a queue is not redriven to itself");
    }
    const QueueKey key{queue->id};
    const auto before = tables_.template find<RedriveRow>(key);
    if (before && !before->finished) {
      return fail(reply, errc::in_use, "a redrive of this queue is under way; stop it first");
    }
    RedriveRow row;
    row.id = before ? before->id + 1 : 1;
    row.target = command.target;
    row.source = command.source;
    row.causes = command.causes;
    if (command.selects_all_messages() && entry_.rules().redrives_all_messages())
      row.causes = moves_all_messages;
    row.rate = command.rate;
    row.left = command.max_messages != 0 ? command.max_messages : ~std::uint64_t{0};
    if (is_empty_redrive(command)) row.left = 0;
    row.lane = limits::lane_count - 1;
    for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
      if (queue->has_lane(number)) row.ends[number] = queue->lanes[number].row.next;
    }
    row.started = entry_.wall();
    arm(*queue, row, entry_.lease_now());
    write_row<RedriveRow>(tables_, before.has_value(), key, row);
    entry_.more_due = true;
  }

  void stop(const StopRedrive& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    auto row = tables_.template find<RedriveRow>(QueueKey{queue->id});
    if (!row || row->finished) return;
    finish(*queue, *row);
    tables_.template update<RedriveRow>(QueueKey{queue->id}, *row);
  }

  /// The messages after one that finds its target full get `queue_full` too, so that none overtakes it
  /// (S108).
  [[gnu::noinline]] void resolve(const ResolveDeadLetters& command, Reply& reply) {
    if (command.ids.empty() || command.ids.size() != command.sequences.size())
      return fail(reply, errc::invalid_argument, "a bulk action needs messages, and the sequence of each");
    if (command.ids.size() > limits::batch_max)
      return fail_batch_too_large(reply, limits::batch_max, "messages in a bulk action");
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (command.target == command.queue)
      return fail(reply, errc::invalid_argument, "a queue is not redriven to itself");
    if (!command.deletes && entry_.header.storage_full)
      return fail(reply, errc::storage_full,
                  "the disk is too full to move messages; they can still be deleted");
    errc code = errc::ok;
    for (std::size_t i = 0; i < command.ids.size(); ++i) {
      if (code != errc::queue_full) code = resolve_one(*queue, command, i);
      if (code == errc::ok) reply.add_affected();
      reply.items.push_back({.code = code, .id = command.ids[i]});
    }
  }

  /// Erases the redrive of a deleted queue.
  void erase(QueueContext& queue) {
    auto row = tables_.template find<RedriveRow>(QueueKey{queue.id});
    if (!row) return;
    finish(queue, *row);
    tables_.template erase<RedriveRow>(QueueKey{queue.id});
  }

  /// Notes that the queue's redrive timer fired. The caller has erased the timer row.
  void mark_due(QueueId queue) { due_.push_back(queue); }

  /// Runs a slice of each due redrive. They share a row budget of their own, so they never delay other due
  /// work.
  void run_due() {
    if (due_.empty()) return;
    const std::size_t left = entry_.due_budget;
    const std::size_t part = std::max<std::size_t>(1, limits::due_rows_per_entry / due_.size());
    for (const QueueId id : due_) {
      entry_.due_budget = part;
      QueueContext& queue = queues_.require(id);
      run_slice(queues_.touch(queue));
    }
    due_.clear();
    entry_.due_budget = left;
  }

  /// Updates the redrive with this id, if it is still the queue's latest, after another shard refused one of
  /// its messages. The message was charged when it left, and is refunded up to the burst.
  void count_refusal(QueueContext& queue, std::uint64_t id, errc refused) {
    auto redrive = tables_.template find<RedriveRow>(QueueKey{queue.id});
    if (!redrive || redrive->id != id) return;
    --redrive->moved;
    ++redrive->failed;
    redrive->last_error = refused;
    if (!redrive->finished && entry_.rules().refunds_redrives()) {
      // The message counts against neither max_messages nor the rate. The next refill caps the bucket.
      ++redrive->left;
      if (redrive->rate != 0) redrive->bucket.units += token_units;
      tables_.template erase<GroupTimerRow>({redrive->timer, queue.id, redrive_timer});
      arm(queue, *redrive, entry_.lease_now());
      entry_.more_due = true;
    }
    tables_.template update<RedriveRow>(QueueKey{queue.id}, *redrive);
  }

  /// The queue's running or most recent redrive.
  Result<std::optional<RedriveRow>> status(QueueId id) const {
    if (Error error = check_live(queues_.inspect(id)); error.code != errc::ok) return error;
    return tables_.template find<RedriveRow>(QueueKey{id});
  }

 private:
  /// The `RedriveRow::causes` of a redrive that skips nothing. It differs from the command's value, which
  /// older entries store as it is. The first entry must decide, because the slices run in entries of any
  /// version.
  static constexpr std::uint32_t moves_all_messages = 0xffff'ffff;

  enum class Step : std::uint8_t {
    next,   ///< nothing moved; try the next message
    moved,  ///< one message moved
    wait,   ///< cannot continue now; retry after a pause
    end,    ///< no message is left to move
  };

  void arm(QueueContext& queue, RedriveRow& row, LeaseTime at) {
    row.timer = at;
    timers_.insert_rate_timer({at, queue.id, redrive_timer});
  }

  void finish(QueueContext& queue, RedriveRow& row) {
    if (row.timer.us != 0) tables_.template erase<GroupTimerRow>({row.timer, queue.id, redrive_timer});
    row.timer = LeaseTime{0};
    row.finished = true;
  }

  /// Moves messages until the budget or the rate stops it, then finishes the redrive or sets its next timer.
  /// A redrive that waits for room or for moving messages checks again at its next token, or after
  /// `limits::redrive_pause`.
  void run_slice(QueueContext& queue) {
    auto row = tables_.template find<RedriveRow>(QueueKey{queue.id});
    if (!row) return;
    row->timer = LeaseTime{0};
    const RateLimit rate{.per_second_thousandths = std::uint64_t{row->rate} * 1000,
                         .burst = std::max<std::uint32_t>(1, row->rate / 10)};
    // A move needs extra disk space.
    Step step = entry_.header.storage_full ? Step::wait : Step::next;
    while (step == Step::next && entry_.due_budget > 0) {
      if (available_tokens(rate, row->bucket, entry_.lease_now()) == 0) {
        step = Step::wait;
        break;
      }
      step = move_next(queue, *row);
      if (step == Step::moved) {
        spend_token(rate, row->bucket, entry_.lease_now());
        step = Step::next;
      }
    }
    // Messages in transfer may still be refused and come back.
    if (step == Step::end && queue.row.moving > 0) step = Step::wait;
    if (step == Step::end) {
      finish(queue, *row);
    } else if (step == Step::wait) {
      const bool empty = available_tokens(rate, row->bucket, entry_.lease_now()) == 0;
      const LeaseTime pause = entry_.lease_now() + Microseconds(limits::redrive_pause);
      arm(queue, *row, empty ? when_filled(rate, row->bucket, token_units, entry_.lease_now()) : pause);
    } else {
      arm(queue, *row, entry_.lease_now());
      entry_.more_due = true;
    }
    tables_.template update<RedriveRow>(QueueKey{queue.id}, *row);
  }

  static bool selects(const RedriveRow& redrive, const MessageRow& row, const NoteRow& note) noexcept {
    if (redrive.causes == moves_all_messages && redrive.target != QueueId()) return true;
    return row.dead_lettered && note.source.value != 0 &&
           (redrive.source.empty() || redrive.source == note.source_name) &&
           (redrive.causes == 0 || (redrive.causes >> static_cast<unsigned>(note.cause) & 1U));
  }

  /// Moves or skips the next message.
  Step move_next(QueueContext& queue, RedriveRow& redrive) {
    if (redrive.left == 0) return Step::end;
    auto found = next_message(queue, redrive);
    if (!found) return redrive.lane == 0 && redrive.number >= redrive.ends[0] ? Step::end : Step::next;
    --entry_.due_budget;
    MessageRow& row = found->row;
    const bool ready = lifecycle_.catch_up(queue, found->key, row) &&
                       (row.state == MessageState::fresh || row.state == MessageState::ready);
    if (!ready) return advance(redrive, found->key, nullptr);
    NoteRow note = read_note(tables_, found->key, row);
    if (!selects(redrive, row, note)) return advance(redrive, found->key, &redrive.skipped);
    const errc refused = move_back(queue, found->key, row, std::move(note), redrive.target, redrive.id);
    if (refused == errc::queue_full) return Step::wait;
    if (refused != errc::ok) {
      redrive.last_error = refused;
      return advance(redrive, found->key, &redrive.failed);
    }
    advance(redrive, found->key, &redrive.moved);
    --redrive.left;
    return Step::moved;
  }

  /// Moves a message to `named_target`, or if that is 0, to its source.
  /// **Errors** queue_full, also if too many messages are in transfer; not_supported: it needs a group.
  errc move_back(QueueContext& queue, const MessageKey& key, MessageRow& row, NoteRow note,
                 QueueId named_target, std::uint64_t redrive) {
    const QueueId to = named_target.value != 0 ? named_target : note.source;
    QueueContext* target = queues_.find_other(to);
    if (target == nullptr || target->removed) {
      if (!may_start_transfer(queue, to, redrive)) return errc::queue_full;
      messages_.take_out(queue, key, row);
      mover_.start_transfer(queue, key, row, to, std::move(note), redrive);
      return errc::ok;
    }
    if (target->is_fifo() && row.group == 0) return errc::not_supported;
    if (check_depth(*target, {.count = 1, .bytes = row.counted_bytes}).code != errc::ok)
      return errc::queue_full;
    queues_.touch(*target);
    messages_.take_out(queue, key, row);
    move_locally(queue, key, row, *target, std::move(note));
    return errc::ok;
  }

  /// For a bulk action, whose `redrive` is 0, only the messages for the same destination count, so that a
  /// full queue holds up no other.
  bool may_start_transfer(const QueueContext& queue, QueueId to, std::uint64_t redrive) const {
    if (queue.row.moving < limits::moving_max) return true;
    if (redrive != 0 || !entry_.rules().separates_retries()) return false;
    const auto oldest =
        tables_.template first<MovingRow>({queue.id, to, 0}, {queue.id, to, ~std::uint64_t{0}});
    if (!oldest) return true;
    // Transfers are numbered consecutively. After the gap of a new epoch, the older ones must finish first.
    const auto chain = tables_.template find<TransferRow>({queue.id, TransferRow::Way::out, to});
    return chain && chain->last - oldest->key.transfer + 1 < limits::moving_max;
  }

  errc resolve_one(QueueContext& queue, const ResolveDeadLetters& command, std::size_t index) {
    const MessageKey key{queue.id, command.sequences[index]};
    auto row = lifecycle_.current(queue, key);
    if (!row || row->id(key) != command.ids[index] || !row->dead_lettered) return errc::message_not_found;
    NoteRow note = read_note(tables_, key, *row);
    if (note.source.value == 0) return errc::message_not_found;
    if (row->state == MessageState::in_flight) return errc::lease_held;
    if (!command.deletes) return move_back(queue, key, *row, std::move(note), command.target, 0);
    if (row->has_deduplication) deduplication_.forget_id_of(queue, key);
    messages_.cancel(queue, key, *row);
    return errc::ok;
  }

  /// Advances the redrive past `key`, and increments `counter` unless it is null.
  static Step advance(RedriveRow& redrive, const MessageKey& key, std::uint64_t* counter) {
    redrive.number = key.sequence.number() + 1;
    if (counter != nullptr) ++*counter;
    return Step::next;
  }

  /// Scans from the highest lane down. Only messages that existed when the redrive started are visited, so
  /// each moves at most once (S74).
  std::optional<Found<MessageRow>> next_message(const QueueContext& queue, RedriveRow& redrive) const {
    for (;;) {
      const LaneRow& lane = queue.lanes[redrive.lane].row;
      const std::uint64_t end = std::min(redrive.ends[redrive.lane], lane.next);
      redrive.number = std::max(redrive.number, lane.horizon);
      if (queue.has_lane(redrive.lane) && redrive.number < end) {
        auto found =
            tables_.template first<MessageRow>({queue.id, Sequence::make(redrive.lane, redrive.number)},
                                               {queue.id, Sequence::make(redrive.lane, end)});
        if (found) return found;
      }
      redrive.number = redrive.ends[redrive.lane];
      if (redrive.lane == 0) return std::nullopt;
      --redrive.lane;
      redrive.number = 0;
    }
  }

  /// Moves a message that was taken out to a queue of this shard.
  void move_locally(QueueContext& queue, const MessageKey& key, MessageRow& row, QueueContext& target,
                    NoteRow note) {
    IncomingMessage incoming = mover_.depart(queue, key, row, std::move(note), target.id);
    incoming.redriven = true;
    ++queue.row.redriven;
    mover_.arrive(incoming);
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
  Deduplication<T>& deduplication_;
  Messages<T>& messages_;
  Mover<T>& mover_;
  Lifecycle<T>& lifecycle_;

  /// The queues whose redrive timer fired in the current entry. Empty between entries.
  std::vector<QueueId> due_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
