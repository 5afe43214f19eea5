#pragma once
// Erases the rows of purged messages and deleted queues in the background (S8, S75).
//
// Payloads are keyed by message id, so that dead-lettering and redrives change only small rows. That id may
// name another queue than the one that holds the message, so reclaiming walks messages and never payload
// ranges.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "peerq/base/limits.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"
#include "peerq/engine/rows/lower_bound.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Does a bounded slice of work per entry for the queues that have a `ReclaimRow`. The rows that it erases
/// are already invisible to every operation. It also finishes placing groups after a change of options.
///
/// The methods that take a `budget` return false if it ran out before they were done.
template <Tables T>
class Reclaimer {
 public:
  explicit Reclaimer(ShardState<T>& state) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        timers_(state.timers),
        groups_(state.groups),
        deduplication_(state.deduplication),
        messages_(state.messages) {}

  /// Records that the queue has work left. `removed` says that all of its rows must go.
  void schedule(QueueContext& queue, bool removed) {
    const QueueKey key{queue.id};
    if (!queue.reclaiming) {
      tables_.template insert<ReclaimRow>(key, ReclaimRow{removed});
    } else if (removed) {
      tables_.template update<ReclaimRow>(key, ReclaimRow{removed});
    }
    queue.reclaiming = true;
    pending_.note(key);
  }

  /// Does this entry's slice, unless the proposer has suspended reclaiming until its next checkpoint.
  void run_slice() {
    if (has_work()) reclaim_pending();
  }

  bool has_work() const { return !pending_.nothing_before(pending_end) && first_pending().has_value(); }

 private:
  static constexpr QueueKey pending_end{QueueId{~std::uint64_t{0}}};

  [[gnu::noinline]] std::optional<Found<ReclaimRow>> first_pending() const {
    return pending_.first(tables_, {}, pending_end);
  }

  [[gnu::noinline]] void reclaim_pending() {
    std::size_t budget = entry_.header.reclaim_rests ? 0 : limits::reclaim_rows_per_entry;
    while (const auto found = first_pending()) {
      QueueContext& queue = queues_.require(found->key.queue);
      if (!reclaim_queue(queue, budget)) {
        entry_.effects->reclaims = true;
        return;
      }
      finish(queue);
    }
  }

  bool reclaim_queue(QueueContext& queue, std::size_t& budget) {
    if (budget == 0) return false;
    --budget;
    if (!queue.removed && !groups_.place_all(queue, queue.config.options.group_rate, budget)) return false;
    for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
      LaneRow& lane = queue.lanes[number].row;
      while (lane.reclaimed < lane.horizon) {
        if (budget == 0) return false;
        const MessageKey from{queue.id, Sequence::make(number, lane.reclaimed)};
        const MessageKey end{queue.id, Sequence::make(number, lane.horizon)};
        const auto found = tables_.template first<MessageRow>(from, end);
        lane.reclaimed = found ? found->key.sequence.number() + 1 : lane.horizon;
        if (!found) break;
        // A message with a group may take the group's rows and index rows with it.
        const std::size_t rows = found->row.group == 0 ? 1 : 5;
        budget -= std::min(budget, rows);
        messages_.reclaim(queue, found->key, found->row);
      }
    }
    return reclaim_ranks(queue, budget) && reclaim_droppable(queue, budget) &&
           (!queue.removed || (reclaim_groups(queue, budget) && deduplication_.reclaim(queue, budget) &&
                               reclaim_transfers(queue, budget))) &&
           reclaim_marks(queue, budget);
  }

  /// Erases the ring entries from before the last purge.
  bool reclaim_ranks(QueueContext& queue, std::size_t& budget) {
    for (std::uint8_t level = 0; level < limits::priority_count; ++level) {
      const RankRow::Key end{queue.id, level, queue.row.purged_turn + 1, 0};
      while (const auto found = queue.stale_ranks[level].first(tables_, {queue.id, level, 0, 0}, end)) {
        if (budget == 0) return false;
        --budget;
        tables_.template erase<RankRow>(found->key);
      }
    }
    return true;
  }

  /// Erases the `DroppableRow`s of purged messages.
  bool reclaim_droppable(QueueContext& queue, std::size_t& budget) {
    const Sequence horizon = queue.group_horizon();
    for (std::uint8_t level = 0; level < limits::priority_count; ++level) {
      const DroppableRow::Key from{queue.id, level, Sequence{0}};
      while (const auto found =
                 queue.stale_droppable[level].first(tables_, from, {queue.id, level, horizon})) {
        if (budget == 0) return false;
        --budget;
        tables_.template erase<DroppableRow>(found->key);
      }
    }
    return true;
  }

  /// Erases the marks of groups that a purge unparked, or all marks of a deleted queue. Touches each group,
  /// so that write-back erases it if it is empty.
  bool reclaim_marks(QueueContext& queue, std::size_t& budget) {
    GroupMarkRow::Key end{queue.id, GroupState::parked, queue.row.purges, {}};
    if (queue.removed) end = {QueueId{queue.id.value + 1}, GroupState::parked, 0, {}};
    while (const auto found = queue.stale_marks.first(tables_, {queue.id, GroupState::parked, 0, {}}, end)) {
      if (budget == 0) return false;
      --budget;
      tables_.template erase<GroupMarkRow>(found->key);
      const auto named = tables_.template find<GroupNameRow>({queue.id, found->key.name});
      if (named && !queue.removed) groups_.find(queue, named->group);
    }
    return true;
  }

  /// Erases the chain positions of a deleted queue. Its messages in transfer do not need them.
  bool reclaim_transfers(const QueueContext& queue, std::size_t& budget) {
    const TransferRow::Key end{QueueId{queue.id.value + 1}, TransferRow::Way::out, QueueId{0}};
    TransferRow::Key from{queue.id, TransferRow::Way::out, QueueId{0}};
    while (const auto found = tables_.template first<TransferRow>(from, end)) {
      if (budget == 0) return false;
      --budget;
      from = found->key;
      tables_.template erase<TransferRow>(found->key);
    }
    return true;
  }

  /// Erases the groups of a deleted queue, with their names and timers.
  bool reclaim_groups(QueueContext& queue, std::size_t& budget) {
    const GroupKey end{QueueId{queue.id.value + 1}, 0};
    groups_.write_back(queue);
    queue.groups.clear(queues_.spare_groups);
    while (const auto found = queue.remaining_groups.first(tables_, {queue.id, 0}, end)) {
      if (budget == 0) return false;
      --budget;
      GroupRow row = found->row;
      groups_.hold_until(queue, found->key.group, row, WallTime{});
      timers_.disarm_group_timer(queue, found->key.group, row);
      tables_.template erase<GroupRow>(found->key);
      tables_.template erase<GroupNameRow>({queue.id, row.name});
    }
    return true;
  }

  /// Erases the `ReclaimRow`, and the last rows of a deleted queue.
  void finish(QueueContext& queue) {
    const QueueKey key{queue.id};
    tables_.template erase<ReclaimRow>(key);
    queue.reclaiming = false;
    if (!queue.removed) return;
    for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
      if (queue.lanes[number].in_tables) tables_.template erase<LaneRow>({queue.id, number});
    }
    tables_.template erase<QueueRow>(key);
    tables_.template erase<ConfigRow>(key);
    queue.erased = true;
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
  Groups<T>& groups_;
  Deduplication<T>& deduplication_;
  Messages<T>& messages_;

  mutable LowerBound<ReclaimRow> pending_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
