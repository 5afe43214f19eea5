#pragma once
// Creates, updates, purges and deletes queues (S7-S10, S75).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/reclaimer.hpp"
#include "peerq/engine/queue/redrives.hpp"
#include "peerq/engine/queue/schedules.hpp"
#include "peerq/engine/queue/state/shard_state.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Applies the catalog's decisions to the shard, and purges queues.
template <Tables T>
class QueueAdmin {
 public:
  QueueAdmin(ShardState<T>& state, Schedules<T>& schedules, Redrives<T>& redrives,
             Reclaimer<T>& reclaimer) noexcept
      : tables_(state.tables),
        entry_(state.entry),
        queues_(state.queues),
        timers_(state.timers),
        groups_(state.groups),
        windows_(state.windows),
        schedules_(schedules),
        redrives_(redrives),
        reclaimer_(reclaimer) {}

  /// Idempotent, because the command is repeated until the catalog has recorded its confirmation.
  void configure(const Configure& command, Reply& reply) {
    if (command.config.id.value == 0) return fail(reply, errc::invalid_argument, "a queue without an id");
    QueueContext* queue = queues_.find(command.config.id);
    if (command.removed) {
      const bool is_live = queue != nullptr && !queue->removed;
      if (is_live && entry_.rules().slices_deletions() && schedules_.erase_slice(*queue)) {
        reply.set_must_repeat();
        return;
      }
      entry_.effects->deleted.push_back(command.config.id);
      if (is_live) remove(queues_.touch(*queue));
    } else if (queue == nullptr) {
      create(command.config);
    } else if (queue->removed) {
      reply.code = errc::queue_deleted;
    } else if (command.config.version > queue->config.version) {
      reconfigure(queues_.touch(*queue), command.config);
    }
  }

  /// Removes every message sent before this point in the log (S8). `Reclaimer` erases the rows later.
  void purge(const Purge& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    const bool had_parked = queue->row.parked_groups > 0;
    reply.add_affected(purge_messages(*queue));
    if (reply.affected() > 0 || had_parked) reclaimer_.schedule(*queue, false);
  }

 private:
  void create(const QueueConfig& config) {
    tables_.template insert<ConfigRow>(QueueKey{config.id}, ConfigRow{config});
    tables_.template insert<QueueRow>(QueueKey{config.id}, QueueRow{});
    queues_.require(config.id);
    if (!config.options.windows.empty()) entry_.effects->calendars.push_back(config.id);
  }

  /// Applies the options that take effect at once: retention, weights, rates, caps and pause (S9, S10). The
  /// others are read when they are needed.
  void reconfigure(QueueContext& queue, const QueueConfig& config) {
    const bool retention_changed = queue.config.options.retention != config.options.retention;
    const bool groups_changed =
        affects_groups(queue.config.options, config.options) || queue.config.role.hold != config.role.hold;
    const RateLimit group_rate = queue.config.options.group_rate;
    // Refill the bucket up to now at the old rate. A queue without a rate has no bucket.
    const bool has_rate = config.options.rate.per_second_thousandths != 0;
    available_tokens(queue.config.options.rate, queue.row.bucket, entry_.lease_now());
    if (!has_rate) queue.row.bucket = TokenBucket{};
    queue.config = config;
    // Credit left over from a higher weight would put that level ahead of the others for a long time.
    for (std::size_t level = 0; level < queue.row.credits.size(); ++level) {
      std::int16_t& credits = queue.row.credits[level];
      credits = static_cast<std::int16_t>(std::min<int>(credits, config.options.weights[level]));
    }
    tables_.template update<ConfigRow>(QueueKey{queue.id}, ConfigRow{config});
    if (queue.row.timer.us != 0) {
      tables_.template erase<GroupTimerRow>({queue.row.timer, queue.id, 0});
      queue.row.timer = LeaseTime{0};
      if (has_rate) timers_.arm_queue_timer(queue);
    }
    if (config.options.windows.empty()) windows_.erase(queue);
    if (!config.options.windows.empty()) entry_.effects->calendars.push_back(queue.id);
    queue.window_closed = queues_.is_window_closed(queue);
    queue.announce();
    if (groups_changed) {
      queue.row.unplaced_groups = 1;
      std::size_t budget = limits::reclaim_rows_per_entry;
      if (!groups_.place_all(queue, group_rate, budget)) reclaimer_.schedule(queue, false);
    }
    if (!retention_changed) return;
    timers_.disarm_retention(queue);
    if (config.options.retention && queue.row.live() > 0) timers_.arm_retention_at(queue, entry_.wall());
  }

  /// Returns whether the change requires placing every group again.
  static bool affects_groups(const QueueOptions& from, const QueueOptions& to) noexcept {
    const bool dropped = from.overflow == Overflow::drop_oldest;
    const bool drops = to.overflow == Overflow::drop_oldest;
    return from.group_rate != to.group_rate || from.max_in_flight_per_group != to.max_in_flight_per_group ||
           dropped != drops;
  }

  /// Deletes the queue. None of its messages exists from here on (S75).
  void remove(QueueContext& queue) {
    purge_messages(queue);
    timers_.disarm_retention(queue);
    windows_.erase(queue);
    redrives_.erase(queue);
    schedules_.erase_all(queue);
    queue.removed = true;
    reclaimer_.schedule(queue, true);
  }

  /// Moves each lane's horizon to its end and resets the counters. Returns the number of messages removed.
  std::uint64_t purge_messages(QueueContext& queue) {
    const std::uint64_t live = queue.row.live() - queue.row.moving;
    for (std::uint8_t number = 0; number < limits::lane_count; ++number) {
      LaneContext& lane = queue.lanes[number];
      if (!queue.has_lane(number)) continue;
      std::uint64_t horizon = lane.row.next;
      if (PEERQ_PLANTED(purge_spares_parked)) {
        const auto spared = tables_.template first<ParkedRow>(
            {queue.id, Sequence::make(number, lane.row.horizon)}, {queue.id, Sequence::make(number + 1, 0)});
        if (spared) horizon = spared->key.sequence.number();
      }
      lane.row.horizon = horizon;
      lane.row.cursor = lane.row.next;
      lane.row.returned_turns.clear();
    }
    QueueRow& row = queue.row;
    ++row.purges;
    row.purged_turn = row.turn;
    queue.groups.for_each_touched([&](std::uint64_t number, GroupContext& group) {
      groups_.reset_after_purge(queue, number, group.row);
      group.purged = true;
    });
    row.purged += live;
    row.held = row.parked_groups = 0;
    row.ready = row.delayed = row.in_flight = row.parked = row.bytes = 0;  // transfers still complete
    return live;
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
  Groups<T>& groups_;
  Windows<T>& windows_;
  Schedules<T>& schedules_;
  Redrives<T>& redrives_;
  Reclaimer<T>& reclaimer_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
