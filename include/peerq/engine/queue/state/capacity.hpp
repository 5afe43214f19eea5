#pragma once
// Queue limits and the overflow policy `drop_oldest` (S15, S101).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/dead_letters.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/messages.hpp"
#include "peerq/engine/queue/state/outcomes.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The capacity that a send or a transaction needs in one queue.
struct Demand {
  /// Messages and bytes that the same command removes first.
  std::uint64_t freed = 0;
  std::uint64_t freed_bytes = 0;
  /// Messages and bytes that it adds. A replacement adds and frees bytes, but no message (S97).
  std::uint64_t count = 0;
  std::uint64_t bytes = 0;
  /// The lowest priority among the added messages.
  std::uint8_t lowest = limits::priority_max;
  /// The deduplication ids seen so far, so that duplicates within the command count once, and the size of
  /// the message that each will have.
  std::map<std::string, std::uint32_t> ids = {};
  /// The holders of those ids. The numbers above rely on them, so they must not be dropped.
  std::vector<Sequence> holders = {};

  /// If not, the command succeeds even in a queue that is above its limits.
  bool needs_capacity() const noexcept { return count != 0 || bytes > freed_bytes; }
};

inline bool has_depth_limit(const QueueContext& queue) noexcept {
  return queue.config.options.max_messages.has_value() || queue.config.options.max_bytes.has_value();
}

/// Checks that the demand fits the queue's limits, which count every live message.
/// **Errors** queue_full.
inline Error check_depth(const QueueContext& queue, const Demand& demand) {
  const QueueOptions& options = queue.config.options;
  const std::uint64_t messages = queue.row.live() - demand.freed + demand.count;
  if (options.max_messages && messages > *options.max_messages && demand.count != 0) {
    return {errc::queue_full, "max_messages is " + std::to_string(*options.max_messages)};
  }
  const std::uint64_t bytes = queue.row.bytes + queue.row.moving_bytes - demand.freed_bytes + demand.bytes;
  if (options.max_bytes && bytes > *options.max_bytes) {
    return {errc::queue_full, "max_bytes is " + std::to_string(*options.max_bytes)};
  }
  return {};
}

/// Frees capacity in a full queue by dropping its oldest messages.
template <Tables T>
class Capacity {
 public:
  Capacity(T& tables, Outcomes<T>& outcomes, Messages<T>& messages, DeadLetters<T>& dead_letters) noexcept
      : tables_(tables), outcomes_(outcomes), messages_(messages), dead_letters_(dead_letters) {}

  /// Drops messages until the demand fits. Returns false, and drops nothing, if that is not possible.
  bool make_space(QueueContext& queue, const Demand& demand) {
    std::vector<MessageKey> victims;
    if (!choose_victims(queue, demand, victims)) return false;
    for (const MessageKey& key : victims) drop(queue, key);
    return true;
  }

  /// Chooses the messages to drop: lowest priority first, then oldest first, and none of a higher priority
  /// than `demand.lowest`. Returns false if the queue does not use `drop_oldest`, or if `limits::drop_max`
  /// victims are not enough.
  bool choose_victims(QueueContext& queue, const Demand& demand, std::vector<MessageKey>& victims) {
    if (queue.config.options.overflow != Overflow::drop_oldest || queue.row.ready == 0) return false;
    const QueueOptions& options = queue.config.options;
    if (options.max_messages && demand.count > *options.max_messages) return false;
    if (options.max_bytes && demand.bytes > *options.max_bytes) return false;
    Demand left = demand;
    const auto fits = [&] {
      left.freed = demand.freed + victims.size();
      return check_depth(queue, left).code == errc::ok;
    };
    bool enough = fits();
    for (std::uint8_t level = 0; level <= demand.lowest && !enough; ++level) {
      if (victims.size() == limits::drop_max) return false;
      enough = choose_at_level(queue, level, victims, left, fits);
    }
    return enough;
  }

  /// Drops waiting messages of no higher priority for one copy of a publish (S101). The queue can remain
  /// above its limits: messages in flight cannot be dropped, and a large excess takes several steps. Returns
  /// false, and drops nothing, if the copy itself must be dropped.
  bool make_space_for_copy(QueueContext& queue, const Demand& demand) {
    CopyStep step{queue, demand};
    if (!demand.needs_capacity() || step.is_over()) return true;
    const QueueRow& row = queue.row;
    const bool are_all_indexed = row.delayed + row.parked + row.parked_groups + row.unplaced_groups == 0;
    for (std::uint8_t level = 0; level <= demand.lowest && !step.is_over(); ++level) {
      if (!are_all_indexed) drop_waiting(step, level);
      drop_ready(step, level);
    }
    const std::uint64_t waiting = row.ready + row.delayed + row.parked;
    if (step.dropped != 0 || demand.count == 0) return true;
    if (waiting >= queue.config.options.max_messages.value_or(waiting + 1)) return false;
    // The next copy of this priority will find this one and drop it, so the excess does not grow.
    return waiting == 0 || (waiting < row.live() && step.reads_left != 0);
  }

  /// Dead-letters or discards a victim.
  void drop(QueueContext& queue, const MessageKey& key) {
    MessageRow row = require_message(tables_, key);
    messages_.take_out(queue, key, row);
    queue.count(EventKind::dropped);
    if (dead_letters_.try_dead_letter(queue, key, row, Cause::overflow)) return;
    outcomes_.record(key, row, Fate::cancelled, Cause::overflow);
    ++queue.row.dropped;
    messages_.discard(queue, key, row);
  }

 private:
  /// What has been dropped for one copy.
  struct CopyStep {
    QueueContext& queue;
    const Demand& demand;
    std::size_t dropped = 0;
    std::uint64_t dropped_bytes = 0;
    std::size_t reads_left = limits::drop_skip_budget;

    /// A step that frees twice the copy's size reduces an excess of bytes, however small the victims are.
    bool is_over() const {
      // A victim whose dead-letter queue is on another shard is still moving, but has made its room.
      const Demand net{.freed = demand.freed + queue.row.moving,
                       .freed_bytes = demand.freed_bytes + queue.row.moving_bytes,
                       .count = demand.count,
                       .bytes = demand.bytes};
      if (check_depth(queue, net) == errc::ok || dropped == limits::drop_skip_budget) return true;
      const bool frees_enough = !queue.config.options.max_bytes || dropped_bytes >= 2 * demand.bytes;
      return dropped >= limits::drop_max && frees_enough;
    }
  };

  void drop_in_step(CopyStep& step, const MessageKey& key, std::uint64_t bytes) {
    ++step.dropped;
    step.dropped_bytes += bytes;
    drop(step.queue, key);
  }

  void drop_ready(CopyStep& step, std::uint8_t level) {
    while (step.queue.row.ready != 0 && !step.is_over()) {
      std::vector<MessageKey> victims;
      Demand chosen{.holders = step.demand.holders};
      if (!choose_at_level(step.queue, level, victims, chosen, [] { return true; })) return;
      drop_in_step(step, victims.front(), chosen.freed_bytes);
    }
  }

  /// Reads the lanes themselves, because no index has a queue's delayed messages or those of parked groups.
  /// The lane of the groups has all priorities, so it is read only once, with the last level.
  void drop_waiting(CopyStep& step, std::uint8_t level) {
    auto single = first_waiting(step, level);
    auto grouped = level == step.demand.lowest ? first_waiting(step, limits::group_lane) : std::nullopt;
    while (single || grouped) {
      auto& taken = single && (!grouped || single->row.arrived <= grouped->row.arrived) ? single : grouped;
      drop_in_step(step, taken->key, taken->row.counted_bytes);
      if (step.is_over()) return;
      taken = next_waiting(step, taken->key.sequence.next());
    }
  }

  std::optional<Found<MessageRow>> first_waiting(CopyStep& step, std::uint8_t number) const {
    const QueueContext& queue = step.queue;
    if (!queue.has_lane(number)) return std::nullopt;
    const LaneContext& lane = queue.lanes[number];
    const auto first = lane.messages.first(tables_, {queue.id, Sequence::make(number, lane.row.horizon)},
                                           {queue.id, Sequence::make(number, lane.row.next)});
    return first ? next_waiting(step, first->key.sequence) : std::nullopt;
  }

  /// The next message in the lane of `from` that the copy may displace.
  std::optional<Found<MessageRow>> next_waiting(CopyStep& step, Sequence from) const {
    const QueueContext& queue = step.queue;
    const MessageKey end{queue.id, Sequence::make(from.lane(), queue.lanes[from.lane()].row.next)};
    for (; step.reads_left != 0; --step.reads_left) {
      auto found = first_between<MessageRow>(tables_, {queue.id, from}, end);
      if (!found) break;
      const bool is_spared = found->row.state == MessageState::in_flight ||
                             priority_of(found->key, found->row) > step.demand.lowest ||
                             std::ranges::count(step.demand.holders, found->key.sequence) != 0;
      if (!is_spared) return found;
      from = found->key.sequence.next();
    }
    return std::nullopt;
  }

  /// The position of a scan over the ready messages of one priority level, oldest first. An index finds the
  /// grouped ones, so the scan can skip any number of those. After a switch to `drop_oldest`, existing groups
  /// enter it at `limits::reclaim_rows_per_entry` per entry.
  struct DropScan {
    std::uint8_t level = 0;
    /// Messages without a group: where to search for the next returned one and the next fresh one.
    Sequence returned = {};
    Sequence fresh = {};
    std::size_t reads_left = limits::drop_skip_budget;
    /// Messages with a group: where to search for the next group head, and the next message of each group
    /// already visited.
    Sequence first = {};
    std::set<Sequence> followers = {};
  };

  /// Adds the ready messages of one level to `victims` in order of arrival. Returns true as soon as `fits()`
  /// does. On a tie, ungrouped messages go first, and otherwise the earlier send.
  template <class Fits>
  bool choose_at_level(QueueContext& queue, std::uint8_t level, std::vector<MessageKey>& victims,
                       Demand& left, const Fits& fits) {
    DropScan oldest{level};
    auto single = first_ungrouped(queue, oldest);
    auto grouped = next_grouped(queue, oldest);
    while ((single || grouped) && victims.size() < limits::drop_max) {
      const bool first = single && (!grouped || single->row.arrived <= grouped->row.arrived);
      auto& taken = first ? single : grouped;
      if (std::ranges::count(left.holders, taken->key.sequence) == 0) {
        victims.push_back(taken->key);
        left.freed_bytes += taken->row.counted_bytes;
        if (fits()) return true;
      }
      taken = first ? next_ungrouped(queue, oldest) : next_grouped(queue, oldest);
    }
    return false;
  }

  /// Starts the scan over messages without a group. Advances the lane's cursor, so that in-flight and delayed
  /// messages are skipped once and not by every send.
  std::optional<Found<MessageRow>> first_ungrouped(QueueContext& queue, DropScan& from) {
    if (!queue.has_lane(from.level)) return std::nullopt;
    LaneContext& lane = queue.lanes[from.level];
    from.returned = messages_.first_returned(queue, lane, from.level);
    messages_.fresh_before(queue, from.level, Sequence::make(from.level + 1, 0), from.reads_left);
    from.fresh = Sequence::make(from.level, lane.row.cursor);
    return next_ungrouped(queue, from);
  }

  /// Merges returned and fresh messages by sequence.
  std::optional<Found<MessageRow>> next_ungrouped(const QueueContext& queue, DropScan& from) const {
    const LaneRow& lane = queue.lanes[from.level].row;
    const MessageKey end{queue.id, Sequence::make(from.level, lane.next)};
    const MessageKey fresh_end{queue.id, Sequence::make(from.level, lane.end_of_fresh())};
    const auto returned = first_between<ReadyRow>(tables_, {queue.id, from.returned}, end);
    const MessageKey limit = std::min(returned ? returned->key : end, fresh_end);
    for (; from.reads_left > 0; --from.reads_left) {
      auto found = first_between<MessageRow>(tables_, {queue.id, from.fresh}, limit);
      if (!found) break;
      from.fresh = found->key.sequence.next();
      if (found->row.state == MessageState::fresh) return found;
    }
    if (!returned) return std::nullopt;
    from.returned = returned->key.sequence.next();
    from.fresh = std::max(from.fresh, from.returned);
    return Found<MessageRow>{returned->key, require_message(tables_, returned->key)};
  }

  /// Merges the heads of the groups with the successors of the messages already returned.
  std::optional<Found<MessageRow>> next_grouped(QueueContext& queue, DropScan& from) {
    const Sequence horizon = queue.group_horizon();
    const auto above = static_cast<std::uint8_t>(from.level + 1);
    const DroppableRow::Key end{queue.id, above, Sequence{0}};
    const auto first = from.first.value == 0
                           ? queue.droppable[from.level].first(tables_, {queue.id, from.level, horizon}, end)
                           : first_between<DroppableRow>(tables_, {queue.id, from.level, from.first}, end);
    MessageKey key{queue.id, {}};
    if (!from.followers.empty() && (!first || *from.followers.begin() < first->key.sequence)) {
      key.sequence = from.followers.extract(from.followers.begin()).value();
    } else if (first) {
      key.sequence = first->key.sequence;
      from.first = key.sequence.next();
    } else {
      return std::nullopt;
    }
    Found<MessageRow> found{key, require_message(tables_, key)};
    const std::uint8_t level = queue.level_of(from.level);
    const auto next = first_between<GroupOrderRow>(
        tables_, {queue.id, found.row.group, level, key.sequence.next()},
        {queue.id, found.row.group, static_cast<std::uint8_t>(level + 1), Sequence{0}});
    if (next) from.followers.insert(next->key.sequence);
    return found;
  }

  T& tables_;
  Outcomes<T>& outcomes_;
  Messages<T>& messages_;
  DeadLetters<T>& dead_letters_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
