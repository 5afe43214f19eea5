#pragma once
// QueueEngine: room in a full queue by dropping the oldest (S15).

#include <algorithm>
#include <bit>
#include <vector>

#include "peerq/engine/queue/queue_engine.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Drops what has to go; the caller has seen that it does not fit.
template <Tables T>
bool QueueEngine<T>::make_room(QueueContext& queue, const Demand& demand) {
  std::vector<MessageKey> victims;
  if (!find_room(queue, demand, victims)) return false;
  for (const MessageKey& key : victims) drop(queue, key);
  return true;
}

/// Ready messages that have to go, the oldest of the lowest priority first, until so much fits. None of a
/// higher priority than any of the newcomers'; false when that is not possible or takes more than 16.
template <Tables T>
bool QueueEngine<T>::find_room(QueueContext& queue, const Demand& demand, std::vector<MessageKey>& victims) {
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
    enough = find_victims(queue, level, victims, left.freed_bytes, fits);
  }
  return enough;
}

/// Ready messages of one level in the order of their arrival: those without a group and those with one. True
/// when so much fits.
template <Tables T>
template <class Fits>
bool QueueEngine<T>::find_victims(QueueContext& queue, std::uint8_t level, std::vector<MessageKey>& victims,
                                  std::uint64_t& freed, const Fits& fits) {
  OldestReady oldest{level};
  auto single = first_single(queue, oldest);
  auto grouped = next_grouped(queue, oldest);
  while ((single || grouped) && victims.size() < limits::drop_max) {
    const bool first = single && (!grouped || single->row.arrived <= grouped->row.arrived);
    auto& taken = first ? single : grouped;
    victims.push_back(taken->key);
    freed += taken->row.counted_bytes;
    if (fits()) return true;
    taken = first ? next_single(queue, oldest) : next_grouped(queue, oldest);
  }
  return false;
}

/// The first ready message of a level that has no group. Moves the lane's cursor to what is fresh: what is
/// in flight or delayed before that is passed once, not by each send.
template <Tables T>
std::optional<Found<MessageRow>> QueueEngine<T>::first_single(QueueContext& queue, OldestReady& from) {
  if (!queue.has_lane(from.level)) return std::nullopt;
  LaneContext& lane = queue.lanes[from.level];
  from.returned = first_returned(queue, lane, from.level);
  fresh_before(queue, from.level, Sequence::make(from.level + 1, 0), from.looks_left);
  from.fresh = Sequence::make(from.level, lane.row.cursor);
  return next_single(queue, from);
}

/// What returned and what is fresh, merged by sequence.
template <Tables T>
std::optional<Found<MessageRow>> QueueEngine<T>::next_single(const QueueContext& queue,
                                                             OldestReady& from) const {
  const LaneRow& lane = queue.lanes[from.level].row;
  const MessageKey end{queue.id, Sequence::make(from.level, lane.next)};
  const MessageKey fresh_end{queue.id, Sequence::make(from.level, lane.end_of_fresh())};
  const auto returned = first_between<ReadyRow>({queue.id, from.returned}, end);
  const MessageKey limit = std::min(returned ? returned->key : end, fresh_end);
  for (; from.looks_left > 0; --from.looks_left) {
    auto found = first_between<MessageRow>({queue.id, from.fresh}, limit);
    if (!found) break;
    from.fresh = found->key.sequence.next();
    if (found->row.state == MessageState::fresh) return found;
  }
  if (!returned) return std::nullopt;
  from.returned = returned->key.sequence.next();
  from.fresh = std::max(from.fresh, from.returned);
  return Found<MessageRow>{returned->key, need_message(returned->key)};
}

/// The next message of a level that has a group: by the first ones of the groups, and by what comes next in
/// those that had one.
template <Tables T>
std::optional<Found<MessageRow>> QueueEngine<T>::next_grouped(QueueContext& queue, OldestReady& from) {
  const Sequence horizon = Sequence::make(limits::group_lane, queue.lanes[limits::group_lane].row.horizon);
  const auto above = static_cast<std::uint8_t>(from.level + 1);
  const DroppableRow::Key end{queue.id, above, Sequence{0}};
  const auto first = from.first.value == 0
                         ? queue.droppable[from.level].first(*tables_, {queue.id, from.level, horizon}, end)
                         : first_between<DroppableRow>({queue.id, from.level, from.first}, end);
  MessageKey key{queue.id, {}};
  if (!from.followers.empty() && (!first || *from.followers.begin() < first->key.sequence)) {
    key.sequence = from.followers.extract(from.followers.begin()).value();
  } else if (first) {
    key.sequence = first->key.sequence;
    from.first = key.sequence.next();
  } else {
    return std::nullopt;
  }
  Found<MessageRow> found{key, need_message(key)};
  const std::uint8_t level = level_of(queue, from.level);
  const auto next = first_between<GroupOrderRow>(
      {queue.id, found.row.group, level, key.sequence.next()},
      {queue.id, found.row.group, static_cast<std::uint8_t>(level + 1), Sequence{0}});
  if (next) from.followers.insert(next->key.sequence);
  return found;
}

template <Tables T>
void QueueEngine<T>::insert_droppable(QueueContext& queue, const DroppableRow::Key& key) {
  tables_->template insert<DroppableRow>(key, DroppableRow{});
  queue.droppable[key.priority].note(key);
}

/// Whether its messages may be dropped changes with the queue's parameters and with parking.
template <Tables T>
void QueueEngine<T>::place_droppable(QueueContext& queue, std::uint64_t number, GroupRow& row) {
  const bool wanted = queue.config.options.overflow == Overflow::drop_oldest && !row.parked;
  if (wanted == row.droppable) return;
  row.droppable = wanted;
  for (unsigned left = row.levels; left != 0; left &= left - 1) {
    const auto first = first_of_group(queue, number, static_cast<std::uint8_t>(std::countr_zero(left)));
    if (!first) damaged("a ready group has no ready message", {queue.id, Sequence{number}});
    const DroppableRow::Key key{queue.id, first->row.priority, first->key.sequence};
    if (wanted) {
      insert_droppable(queue, key);
    } else {
      tables_->template erase<DroppableRow>(key);
    }
  }
}

template <Tables T>
void QueueEngine<T>::drop(QueueContext& queue, const MessageKey& key) {
  MessageRow row = need_message(key);
  take_out(queue, key, row);
  queue.count(EventKind::dropped);
  if (to_dead_letter_queue(queue, key, row, Cause::overflow)) return;
  settle_fate(key, row, Fate::cancelled, Cause::overflow);
  ++queue.row.dropped;
  discard(queue, key, row);
}

}  // namespace v1
}  // namespace peerq::engine
