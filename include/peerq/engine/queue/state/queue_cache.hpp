#pragma once
// Loads queues from the tables on demand and writes their counters back at the end of each entry.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The queues that are in memory, and the shard's epoch. Everything here is read from the tables, so the
/// cache may be dropped between entries. Pointers into it are valid until the next `trim` or `end_entry`.
template <Tables T>
class QueueCache {
 public:
  QueueCache(T& tables, EntryContext& entry) noexcept : tables_(tables), entry_(entry) {}

  /// Returns the queue, loading it if needed, or null if the shard does not know it. It may be deleted.
  QueueContext* find(QueueId queue) const {
    if (recent_ != nullptr && recent_->id == queue) return recent_;
    return find_or_load(queue);
  }

  /// Like `find`, for a second queue such as a dead-letter queue. The first one stays the most recent.
  QueueContext* find_other(QueueId queue) {
    QueueContext* recent = recent_;
    QueueContext* found = find(queue);
    recent_ = recent;
    return found;
  }

  /// Like `find`, for queries. A queue that is not cached is loaded into a scratch context, valid until the
  /// next call, so that a query over every queue does not fill the cache.
  const QueueContext* inspect(QueueId queue) const {
    if (const auto at = contexts_.find(queue); at != contexts_.end()) return &at->second;
    inspected_ = QueueContext{};
    return load(queue, inspected_) ? &inspected_ : nullptr;
  }

  /// Marks the queue for write-back at the end of the entry.
  QueueContext& touch(QueueContext& queue) {
    if (!queue.touched) {
      queue.touched = true;
      touched_.push_back(&queue);
    }
    return queue;
  }

  /// Returns and touches a queue that a stored row refers to. A missing queue is corruption.
  QueueContext& require(QueueId queue) {
    QueueContext* found = find(queue);
    if (found == nullptr) throw_corrupt("a row refers to a missing queue", {queue, {}});
    return touch(*found);
  }

  /// Returns and touches the queue that a command names. If it is unknown or deleted, sets the error in
  /// `reply` and returns null.
  QueueContext* use(QueueId queue, Reply& reply) {
    QueueContext* found = find(queue);
    if (found == nullptr || found->removed) {
      reply.code = found == nullptr ? errc::queue_not_found : errc::queue_deleted;
      return nullptr;
    }
    return &touch(*found);
  }

  /// Returns the id and configuration version of every live queue, ordered by id.
  std::vector<std::pair<QueueId, std::uint64_t>> list() const {
    std::vector<std::pair<QueueId, std::uint64_t>> out;
    const QueueKey end{QueueId{~std::uint64_t{0}}};
    QueueKey from;
    while (const auto found = tables_.template first<ConfigRow>(from, end)) {
      const auto reclaim = tables_.template find<ReclaimRow>(found->key);
      if (!reclaim || !reclaim->removed) out.emplace_back(found->key.queue, found->row.config.version);
      from.queue.value = found->key.queue.value + 1;
    }
    return out;
  }

  /// Returns up to `max` queues whose ids follow `after`, including deleted ones that still have rows.
  std::vector<Configure> list_after(QueueId after, std::size_t max) const {
    std::vector<Configure> out;
    const QueueKey end{QueueId{~std::uint64_t{0}}};
    while (out.size() < max) {
      auto found = first_between<ConfigRow>(tables_, QueueKey{QueueId{after.value + 1}}, end);
      if (!found) break;
      after = found->key.queue;
      const auto reclaim = tables_.template find<ReclaimRow>(found->key);
      out.push_back({std::move(found->row.config), reclaim && reclaim->removed});
    }
    return out;
  }

  /// A queue with delivery windows is closed until the proposer has resolved them (S78).
  bool is_window_closed(const QueueContext& queue) const {
    if (queue.config.options.windows.empty()) return false;
    const auto window = tables_.template find<WindowRow>(QueueKey{queue.id});
    return !window || !window->open;
  }

  const EpochRow& epoch() const {
    if (!epoch_) load_epoch();
    return *epoch_;
  }

  /// Skips sequence numbers and makes earlier receipts stale (S58). Each lane catches up in `open_lane`.
  void new_epoch(const NewEpoch& command, Reply& reply) {
    if (command.number_floor > Sequence::number_mask / 2) {
      return fail(reply, errc::invalid_argument, "the floor of numbers is too high");
    }
    EpochRow row = epoch();
    ++row.receipt_epoch;
    row.number_floor = std::max(row.number_floor, command.number_floor);
    store_epoch(row);
  }

  void store_epoch(const EpochRow& row) {
    const bool stored = tables_.template find<EpochRow>(SingleKey{}).has_value();
    write_row<EpochRow>(tables_, stored, SingleKey{}, row);
    epoch_ = row;
  }

  /// Returns the lane to append to, with its next number raised to the shard's floor (S58).
  LaneContext& open_lane(QueueContext& queue, std::uint8_t number) const {
    LaneContext& lane = queue.lanes[number];
    const std::uint64_t floor = epoch().number_floor;
    if (!queue.has_lane(number)) {
      queue.lanes_present |= static_cast<std::uint16_t>(1U << number);
      lane.row.next = lane.row.cursor = lane.row.horizon = lane.row.reclaimed = floor;
    } else if (lane.row.next < floor) {
      if (lane.row.cursor == lane.row.next) lane.row.cursor = floor;
      lane.row.next = floor;
    }
    return lane;
  }

  /// Returns whether a message may ever have had this sequence. Numbers below the shard's floor count as
  /// assigned.
  bool was_assigned(const QueueContext& queue, Sequence sequence) const {
    if (sequence.lane() >= limits::lane_count || sequence.number() == 0) return false;
    return sequence.number() < std::max(queue.lanes[sequence.lane()].row.next, epoch().number_floor);
  }

  /// The touched queues, sorted so that every replica writes them back in the same order.
  const std::vector<QueueContext*>& touched_by_id() {
    if (touched_.size() > 1) {
      std::sort(touched_.begin(), touched_.end(), [](const auto* a, const auto* b) { return a->id < b->id; });
    }
    return touched_;
  }

  /// Stores the counters and lanes that have changed.
  void write_back(QueueContext& queue) {
    if (queue.row != queue.stored) {
      const bool shrank = queue.row.live() < queue.stored.live() || queue.row.bytes < queue.stored.bytes;
      if (shrank && queue.config.options.overflow == Overflow::block)
        entry_.effects->room.push_back(queue.id);
      tables_.template update<QueueRow>(QueueKey{queue.id}, queue.row);
      queue.stored = queue.row;
    }
    for (unsigned left = queue.lanes_present; left != 0; left &= left - 1) {
      const auto number = static_cast<std::uint8_t>(std::countr_zero(left));
      LaneContext& lane = queue.lanes[number];
      if (lane.in_tables && lane.row == lane.stored) continue;
      const LaneRow::Key key{queue.id, number};
      write_row<LaneRow>(tables_, lane.in_tables, key, lane.row);
      lane.in_tables = true;
      lane.stored = lane.row;
    }
  }

  /// Moves the queue's events and its ready signal into the entry's effects.
  void report(QueueContext& queue) {
    for (std::size_t kind = 0; queue.has_events && kind < event_kinds; ++kind) {
      if (queue.events[kind] == 0) continue;
      entry_.effects->events.push_back({static_cast<EventKind>(kind), queue.id, queue.events[kind]});
      queue.events[kind] = 0;
    }
    queue.has_events = false;
    if (queue.announced && queue.deliverable() > 0) entry_.effects->ready.push_back(queue.id);
    queue.announced = false;
  }

  /// Clears the touched set and evicts the queues whose last rows were erased.
  void end_entry() {
    for (QueueContext* queue : touched_) {
      queue->touched = false;
      if (!queue->erased) continue;
      if (recent_ == queue) recent_ = nullptr;
      cached_groups_ -= queue->groups_counted;
      contexts_.erase(queue->id);
    }
    touched_.clear();
  }

  /// Empties the cache if it holds too many queues. Returns how many remain. Call it only between entries.
  std::size_t trim() noexcept {
    if (contexts_.size() > contexts_max) {
      contexts_.clear();
      cached_groups_ = 0;
      recent_ = nullptr;
    }
    return contexts_.size();
  }

  /// Recounts the cached groups of `queue`. Above the limit, drops the groups of every queue that has no
  /// group waiting for write-back. A shard that has no groups left keeps only a few spare nodes.
  void limit_cached_groups(QueueContext& queue) {
    cached_groups_ += queue.groups.size() - std::exchange(queue.groups_counted, queue.groups.size());
    spare_groups.resize(
        std::min(spare_groups.size(), cached_groups_ == 0 ? idle_spares_max : 2 * cached_groups_max));
    if (cached_groups_ <= cached_groups_max) return;
    for (auto& [id, context] : contexts_) {
      if (context.groups.is_touched()) continue;
      cached_groups_ -= std::exchange(context.groups_counted, 0);
      context.groups.clear(spare_groups);
    }
  }

  GroupCache::Nodes spare_groups;

 private:
  static constexpr std::size_t contexts_max = 1'024;
  /// Groups that stay cached between entries, for all queues together.
  static constexpr std::size_t cached_groups_max = 4'096;
  static constexpr std::size_t idle_spares_max = 256;

  [[gnu::noinline]] QueueContext* find_or_load(QueueId queue) const {
    auto at = contexts_.find(queue);
    if (at == contexts_.end()) {
      QueueContext read;
      if (!load(queue, read)) return nullptr;
      at = contexts_.emplace(queue, std::move(read)).first;
    }
    recent_ = &at->second;
    return recent_;
  }

  [[gnu::noinline]] void load_epoch() const {
    epoch_ = tables_.template find<EpochRow>(SingleKey{}).value_or(EpochRow{});
  }

  /// Fills a default-constructed context. Returns false if the shard does not know the queue.
  bool load(QueueId id, QueueContext& queue) const {
    auto config = tables_.template find<ConfigRow>(QueueKey{id});
    if (!config) return false;
    const auto row = tables_.template find<QueueRow>(QueueKey{id});
    if (!row) throw_corrupt("a queue has no counters", {id, {}});
    queue.id = id;
    queue.config = std::move(config->config);
    queue.row = queue.stored = *row;
    const LaneRow::Key end{id, limits::lane_count};
    LaneRow::Key from{id, 0};
    while (const auto found = tables_.template first<LaneRow>(from, end)) {
      LaneContext& lane = queue.lanes[found->key.lane];
      lane.row = lane.stored = found->row;
      lane.in_tables = true;
      queue.lanes_present |= static_cast<std::uint16_t>(1U << found->key.lane);
      from.lane = static_cast<std::uint8_t>(found->key.lane + 1);
    }
    queue.window_closed = is_window_closed(queue);
    const auto reclaim = tables_.template find<ReclaimRow>(QueueKey{id});
    queue.reclaiming = reclaim.has_value();
    queue.removed = reclaim && reclaim->removed;
    return true;
  }

  T& tables_;
  EntryContext& entry_;

  mutable std::map<QueueId, QueueContext> contexts_;
  /// The result of the last `find`, which most commands ask for again; may be null.
  mutable QueueContext* recent_ = nullptr;
  /// Holds the result of `inspect` for a queue that is not in `contexts_`.
  mutable QueueContext inspected_;
  /// The queues that the current entry may have changed.
  std::vector<QueueContext*> touched_;
  /// The sum of `groups_counted` over `contexts_`.
  std::size_t cached_groups_ = 0;
  /// Empty until first read.
  mutable std::optional<EpochRow> epoch_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
