#pragma once
// Message groups (S29, S42-S47). rows/group_rows.hpp describes the rows and the round-robin rings.
//
// The table `group_order` is a B-tree and not a sorted run: it is searched by range from its erased end,
// which in runs would step over every tombstone. The price is that, with hundreds of thousands of groups in a
// backlog, a send to a random one rewrites a page.
//
// A group goes to the back of the rings of all its levels when it opens. In a standard queue it also goes to
// the back of the ring that serves it, or before entry version 12, of all its rings. It leaves a ring, and
// loses its turns there, when it closes or has no message at that level. The ungrouped messages of a level
// stay in front until they are first served after the queue has seen a group, and keep their turn while there
// are none.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/queue_cache.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/queue/state/timers.hpp"
#include "peerq/engine/queue/state/token_bucket.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Tracks which messages belong to which group, which groups are open, and whose turn it is. Changes are made
/// to the queue's `GroupCache` and stored by `write_back`.
template <Tables T>
class Groups {
 public:
  Groups(T& tables, EntryContext& entry, QueueCache<T>& queues, Timers<T>& timers) noexcept
      : tables_(tables), entry_(entry), queues_(queues), timers_(timers) {}

  /// Returns the number of the group with this name, creating the group if needed.
  std::uint64_t find_or_create(QueueContext& queue, std::string_view name) {
    const std::uint64_t held = queue.groups.number_of(name);
    if (held != 0 && !erase_if_purged(queue, held)) return held;
    const GroupNameRow::Key& key = name_key(queue, name);
    if (held == 0) {
      const auto named = tables_.template find<GroupNameRow>(key);
      if (named && !erase_if_purged(queue, named->group)) return named->group;
    }
    const std::uint64_t number = queue.row.next_group++;
    tables_.template insert<GroupNameRow>(key, GroupNameRow{number});
    queue.groups.add(number, name, false, queues_.spare_groups).row.purges = queue.row.purges;
    return number;
  }

  /// Returns the cached group, loading it and applying any purge it has missed, or null if it does not exist.
  /// The group will be written back at the end of the entry.
  GroupContext* find(QueueContext& queue, std::uint64_t number) {
    GroupContext* group = queue.groups.find(number);
    if (group == nullptr) {
      auto row = tables_.template find<GroupRow>({queue.id, number});
      if (!row) return nullptr;
      group = &queue.groups.add(number, row->name, true, queues_.spare_groups);
      group->stored = group->row = *row;
    }
    if (group->row.purges != queue.row.purges) {
      reset_after_purge(queue, number, group->row);
      group->purged = true;
    }
    return group;
  }

  /// Like `find`, for a group that a message refers to. A missing group is corruption.
  GroupContext& require(QueueContext& queue, std::uint64_t number) {
    GroupContext* group = queue.groups.last(number);  // a purge resets the touched groups itself
    if (group == nullptr) group = find(queue, number);
    if (group == nullptr) throw_corrupt("a message refers to a missing group", {queue.id, Sequence{number}});
    return *group;
  }

  std::string name_of(QueueId id, std::uint64_t number) const {
    if (const QueueContext* queue = queues_.find(id)) {
      if (const GroupContext* group = queue->groups.peek(number)) return group->row.name;
    }
    const auto row = tables_.template find<GroupRow>({id, number});
    if (!row) throw_corrupt("a message refers to a missing group", {id, Sequence{number}});
    return row->name;
  }

  /// Clears what the group knew about its messages, which a purge has removed (S8).
  void reset_after_purge(QueueContext& queue, std::uint64_t number, GroupRow& row) {
    hold_until(queue, number, row, WallTime{});
    row.live = row.ready = row.in_flight = row.held = 0;
    row.ranks = 0;  // the RankRows are now below `purged_turn`
    row.level_turns.clear();
    row.levels = 0;
    row.droppable = false;
    set_parked(row, false);
    row.separate_leases = false;
    row.last_due = WallTime{};
    row.purges = queue.row.purges;
  }

  /// Returns whether the group can deliver a message now.
  bool is_open(QueueContext& queue, std::uint64_t number, GroupRow& row) {
    const QueueOptions& options = queue.config.options;
    const bool held = row.held_until.ms != 0 && !PEERQ_PLANTED(retry_delay_not_holding_the_group);
    if (row.ready == 0 || row.paused || row.parked || held || queue.awaits_parent(row)) return false;
    const bool leased = queue.is_fifo() && row.in_flight > 0 && !is_head_before_leases(queue, number, row);
    if (leased && !PEERQ_PLANTED(fifo_group_not_closed_by_lease)) return false;
    const std::uint64_t cap = options.max_in_flight_per_group;
    if (cap != 0 && row.in_flight >= cap) return false;
    return available_tokens(options.group_rate, row.bucket, entry_.lease_now()) > 0;
  }

  /// The group's first ready message at this level.
  std::optional<Found<GroupOrderRow>> first_ready(const QueueContext& queue, std::uint64_t number,
                                                  std::uint8_t level) const {
    const Sequence horizon = queue.group_horizon();
    const auto above = static_cast<std::uint8_t>(level + 1);
    const Sequence from = std::max(horizon, queue.heads.of(number, level));
    if (from == lane_end) return std::nullopt;
    auto found = tables_.template first<GroupOrderRow>({queue.id, number, level, from},
                                                       {queue.id, number, above, Sequence{0}});
    queue.heads.keep(number, level, found ? found->key.sequence : lane_end);
    return found;
  }

  /// The group's first ready message at any of `levels` (a bit mask), which a FIFO group delivers next.
  std::optional<Found<GroupOrderRow>> head_of(const QueueContext& queue, std::uint64_t number,
                                              unsigned levels) const {
    std::optional<Found<GroupOrderRow>> head;
    for (; levels != 0; levels &= levels - 1) {
      const auto first = first_ready(queue, number, static_cast<std::uint8_t>(std::countr_zero(levels)));
      if (first && (!head || first->key.sequence < head->key.sequence)) head = first;
    }
    return head;
  }

  /// The first in-flight message of a FIFO group at or after `from`.
  std::optional<Sequence> first_in_flight(const QueueContext& queue, std::uint64_t number,
                                          Sequence from) const {
    const Sequence horizon = queue.group_horizon();
    const auto found = tables_.template first<GroupFlightRow>({queue.id, number, std::max(from, horizon)},
                                                              {queue.id, number + 1, Sequence{0}});
    if (!found) return std::nullopt;
    return found->key.sequence;
  }

  /// The open group whose turn it is at this level.
  std::optional<RankRow::Key> next_in_ring(QueueContext& queue, std::uint8_t level) const {
    const RankRow::Key from{queue.id, level, queue.row.purged_turn + 1, 0};
    const RankRow::Key end{queue.id, static_cast<std::uint8_t>(level + 1), 0, 0};
    const auto found = queue.ranks[level].first(tables_, from, end);
    if (!found) return std::nullopt;
    return found->key;
  }

  /// Counts the ring entries of open groups, stopping at `max`.
  std::uint64_t count_open(QueueId id, std::uint64_t max) const {
    QueueContext* queue = queues_.find(id);
    if (queue == nullptr || queue->removed) return 0;
    std::uint64_t count = 0;
    for (std::uint8_t level = 0; level < limits::priority_count; ++level) {
      auto next = count < max ? next_in_ring(*queue, level) : std::nullopt;
      while (next && ++count < max) next = rank_after(*next);
    }
    return count;
  }

  /// Whether one of the first `max` groups of some ring is in another ring too.
  bool spans_levels(QueueId id, std::uint64_t max) const {
    QueueContext* queue = queues_.find(id);
    if (queue == nullptr || queue->removed || queue->is_fifo() || !queue->has_lane(limits::group_lane))
      return false;
    unsigned rings = 0;
    for (std::uint8_t level = 0; level < limits::priority_count; ++level) {
      if (next_in_ring(*queue, level)) rings |= 1U << level;
    }
    if (std::popcount(rings) < 2) return false;
    for (; rings != 0; rings &= rings - 1) {
      const auto level = static_cast<std::uint8_t>(std::countr_zero(rings));
      auto rank = next_in_ring(*queue, level);
      for (std::uint64_t reads = 0; rank && reads < max; ++reads) {
        const auto row = tables_.template find<GroupRow>({id, rank->group});
        if (row && std::popcount(row->ranks) > 1) return true;
        rank = rank_after(*rank);
      }
    }
    return false;
  }

  /// Updates the group's rings, held count and rate timer. Call it after any change that may open or close
  /// the group or alter its levels. A group that opens joins the back of the ring.
  /// `head_ring` saves a FIFO group a search: it is `1 << priority` of its first ready message, or 0 if the
  /// caller does not know that message.
  void place(QueueContext& queue, std::uint64_t number, GroupRow& row, unsigned head_ring = 0) {
    const std::uint16_t wanted = wanted_rings(queue, number, row, head_ring);
    if (wanted != row.ranks) {
      const bool opens = row.ranks == 0;
      leave_rings(queue, number, row, static_cast<std::uint16_t>(row.ranks & ~wanted));
      if (opens) row.turn = ++queue.row.turn;
      join_rings(queue, number, row, static_cast<std::uint16_t>(wanted & ~row.ranks));
      queue.announce();
    }
    place_droppable(queue, number, row);
    const std::uint64_t held = wanted == 0 ? row.ready : 0;
    queue.row.held += held - row.held;
    row.held = held;
    const RateLimit& rate = queue.config.options.group_rate;
    if (row.ready > 0 && available_tokens(rate, row.bucket, entry_.lease_now()) == 0) {
      timers_.arm_group_timer(queue, number, row,
                              when_filled(rate, row.bucket, token_units, entry_.lease_now()));
    }
  }

  /// Moves a group that was just served at this level, in its regular turn, to the back of the ring (S29).
  void move_to_back(QueueContext& queue, std::uint64_t number, GroupRow& row, std::uint8_t level) {
    unsigned moved = row.ranks;
    if (moved == 0) return;
    // Only an entry of version 12 creates `level_turns`. An older one that follows it must not discard them.
    if (entry_.rules().has_turn_per_level() || !row.level_turns.empty()) {
      moved &= 1U << level;
      for (unsigned others = row.ranks & ~moved; others != 0; others &= others - 1) {
        const auto other = static_cast<std::uint8_t>(std::countr_zero(others));
        if (row.turns_at(other).empty()) row.add_turn({other, row.turn});
      }
    }
    leave_rings(queue, number, row, moved);
    row.turn = ++queue.row.turn;
    join_rings(queue, number, row, moved);
  }

  /// Gives a group a turn back that a delivery has spent, unless it is not in that level's ring now (S110).
  void return_turn(QueueContext& queue, std::uint64_t number, LevelTurn spent) {
    GroupRow& row = require(queue, number).row;
    const std::size_t turns = row.turns_at(spent.level).size();
    if ((row.ranks >> spent.level & 1U) == 0 || turns > limits::returned_turns_max) return;
    const std::uint64_t before = row.next_turn(spent.level);
    if (turns == 0) row.add_turn({spent.level, row.turn});
    row.add_turn(spent);
    move_rank(queue, {queue.id, spent.level, before, number}, row.next_turn(spent.level));
  }

  /// Removes the returned turn in which a group was just served, unless it has left that ring since.
  void spend_returned_turn(QueueContext& queue, std::uint64_t number, GroupRow& row, std::uint8_t level) {
    if ((row.ranks >> level & 1U) == 0) return;
    const auto first = std::ranges::lower_bound(row.level_turns, LevelTurn{level, 0});
    const RankRow::Key before{queue.id, level, first->turn, number};
    row.level_turns.erase(first);
    move_rank(queue, before, row.next_turn(level));
  }

  /// Records that a message of a group became ready. The caller writes the `MessageRow`.
  void add_ready(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    GroupContext& group = require(queue, row.group);
    const std::uint8_t level = queue.level_of(row.priority);
    const auto next = group.row.droppable ? first_ready(queue, row.group, level) : std::nullopt;
    if (group.row.droppable && (!next || key.sequence < next->key.sequence)) {
      if (next) tables_.template erase<DroppableRow>({queue.id, row.priority, next->key.sequence});
      insert_droppable(queue, {queue.id, row.priority, key.sequence});
    }
    tables_.template insert<GroupOrderRow>({queue.id, row.group, level, key.sequence},
                                           GroupOrderRow{row.priority});
    queue.heads.note(row.group, level, key.sequence);
    if (group.row.parked_by_failure && group.row.failed_message == Sequence{0})
      group.row.failed_message = key.sequence;
    ++group.row.ready;
    group.row.levels = static_cast<std::uint16_t>(group.row.levels | 1U << level);
    unsigned head_ring = 0;
    if (group.row.ready == 1) {
      head_ring = 1U << row.priority;
    } else if (row.state == MessageState::fresh) {
      head_ring = group.row.ranks;  // the message was just appended, so the first one is unchanged
    }
    place(queue, row.group, group.row, head_ring);
  }

  /// Records that a message of a group is no longer ready. The caller has erased its `GroupOrderRow`.
  void remove_ready(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    GroupContext& group = require(queue, row.group);
    const std::uint8_t level = queue.level_of(row.priority);
    --group.row.ready;
    if (group.row.ready == 0) queue.heads.keep(row.group, level, lane_end);
    const auto next = first_ready(queue, row.group, level);
    if (!next) group.row.levels = static_cast<std::uint16_t>(group.row.levels & ~(1U << level));
    if (group.row.droppable && (!next || key.sequence < next->key.sequence)) {
      tables_.template erase<DroppableRow>({queue.id, row.priority, key.sequence});
      if (next) insert_droppable(queue, {queue.id, row.priority, next->key.sequence});
    }
    if (row.due.ms != 0 && row.due == group.row.held_until) {
      hold_until(queue, row.group, group.row, longest_retry_delay(queue, row.group, group.row.levels));
    }
    const bool next_is_head = next && std::has_single_bit(group.row.levels);
    place(queue, row.group, group.row, next_is_head ? 1U << next->row.priority : 0);
  }

  /// Records that a message of the group left the queue.
  void remove_live(QueueContext& queue, std::uint64_t number) { --require(queue, number).row.live; }

  /// Parks a group for the failure of a message. One that is parked already keeps its cause, and the result
  /// is false. Does not call `place`.
  bool park_for(GroupRow& row, Sequence failed) const {
    if (std::exchange(row.parked, true)) return false;
    if (entry_.rules().records_failed_messages()) {
      row.parked_by_failure = true;
      row.failed_message = failed;
    }
    return true;
  }

  /// Lets the group continue if the failure of this message, which is expiring, has parked it (S63).
  void note_expiry(QueueContext& queue, std::uint64_t number, Sequence expired) {
    GroupRow& row = require(queue, number).row;
    if (!row.parked_by_failure || row.failed_message != expired) return;
    set_parked(row, false);
    place(queue, number, row);
  }

  /// Holds a FIFO group for a retry delay; time 0 releases it (S46). Does not call `place`.
  void hold_until(QueueContext& queue, std::uint64_t number, GroupRow& row, WallTime until) {
    if (row.held_until.ms != 0) {
      tables_.template erase<WallDueRow>({row.held_until, queue.id, Sequence{number}, WallDue::group});
    }
    row.held_until = until;
    if (until.ms != 0) timers_.insert_wall_timer({until, queue.id, Sequence{number}, WallDue::group});
  }

  /// Handles the timer at the end of a group's retry delay (S46).
  void end_retry_delay(QueueContext& queue, const WallDueRow::Key& due) {
    GroupContext* group = find(queue, due.sequence.value);
    if (group == nullptr) throw_corrupt("a retry delay refers to a missing group", {queue.id, due.sequence});
    if (group->row.held_until != due.at) return;  // a purge released it and erased the timer
    hold_until(queue, due.sequence.value, group->row, WallTime{});
    place(queue, due.sequence.value, group->row);
  }

  /// Places the groups from `unplaced_groups` on after the queue's options have changed. Token buckets first
  /// refill up to now at `former_rate`. Returns false if the budget ran out; later entries continue.
  bool place_all(QueueContext& queue, const RateLimit& former_rate, std::size_t& budget) {
    const GroupKey end{QueueId{queue.id.value + 1}, 0};
    std::uint64_t& next = queue.row.unplaced_groups;
    while (next != 0) {
      const auto stored = tables_.template first<GroupRow>({queue.id, next}, end);
      auto number = queue.groups.first_created_from(next);
      if (stored) number = std::min(number.value_or(stored->key.group), stored->key.group);
      if (!number) break;
      if (budget == 0) return false;
      --budget;
      next = *number + 1;
      GroupRow& group = require(queue, *number).row;
      available_tokens(former_rate, group.bucket, entry_.lease_now());
      if (queue.config.options.group_rate.per_second_thousandths == 0) group.bucket = TokenBucket{};
      if (queue.config.role.hold == GroupHold::none) group.waits = false;
      timers_.disarm_group_timer(queue, *number, group);
      place(queue, *number, group);
    }
    next = 0;
    return true;
  }

  /// Pauses, resumes, parks or unparks a group. This also works for a group that has no messages yet.
  void change(const ChangeGroup& command, Reply& reply) {
    if (command.group_id.empty() || command.group_id.size() > limits::group_id_size_max) {
      return fail(reply, errc::invalid_argument,
                  "group_id is 1 to " + std::to_string(limits::group_id_size_max) + " bytes");
    }
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr) return;
    if (command.holds() && command.verb != GroupVerb::pause && !queue->is_fifo()) {
      return fail(reply, errc::not_supported, "only groups of a FIFO queue are parked; pause it");
    }
    const std::uint64_t number = find_or_create(*queue, as_text(command.group_id));
    GroupRow& group = require(*queue, number).row;
    // The group's new part gets the command too.
    if (command.holds() && group.live == 0 && queue->successor_of(group.name) != QueueId()) return;
    switch (command.verb) {
      case GroupVerb::pause: group.paused = true; break;
      case GroupVerb::resume: group.paused = false; break;
      case GroupVerb::park: set_parked(group, true); break;
      case GroupVerb::unpark: unpark(*queue, number, group); break;
      case GroupVerb::park_failed: park_for(group, first_message(*queue, number, group)); break;
      case GroupVerb::unpark_failed:
        if (!group.parked_by_failure) break;
        unpark(*queue, number, group);
        reply.add_affected();
        break;
    }
    place(*queue, number, group);
  }

  /// Stores the groups that the entry has touched, and erases those that have no state left.
  void write_back(QueueContext& queue) {
    queue.groups.finish(queues_.spare_groups, [&](std::uint64_t number, GroupContext& group) {
      group.purged = false;
      return write_group(queue, number, group);
    });
    queues_.limit_cached_groups(queue);
  }

 private:
  /// Greater than the sequence of every message that has a group.
  static constexpr Sequence lane_end = Sequence::make(limits::group_lane + 1, 0);

  /// The result is valid until a call with another name, which reuses its buffer.
  const GroupNameRow::Key& name_key(const QueueContext& queue, std::string_view name) {
    name_key_.queue = queue.id;
    name_key_.name = name;
    return name_key_;
  }

  /// Whether a FIFO group with separate leases can deliver although some of its messages are in flight (S87).
  bool is_head_before_leases(const QueueContext& queue, std::uint64_t number, const GroupRow& row) const {
    if (!row.separate_leases) return false;
    const auto head = head_of(queue, number, row.levels);
    const auto leased = first_in_flight(queue, number, Sequence{0});
    return head && leased && head->key.sequence < *leased;
  }

  /// Erases a group that a purge emptied, unless it is paused, parked, waiting or still rate-limited. Its
  /// name then starts a new group. Returns whether it was erased.
  bool erase_if_purged(QueueContext& queue, std::uint64_t number) {
    GroupContext* group = find(queue, number);
    if (group == nullptr)
      throw_corrupt("a group name refers to a missing group", {queue.id, Sequence{number}});
    GroupRow& row = group->row;
    const bool empty = row.live == 0 && !row.paused && !row.parked && !row.waits;
    if (!group->purged || !empty ||
        !is_bucket_full(queue.config.options.group_rate, row.bucket, entry_.lease_now()))
      return false;
    timers_.disarm_group_timer(queue, number, row);
    write_marks(queue, *group);
    if (group->in_tables) tables_.template erase<GroupRow>({queue.id, number});
    tables_.template erase<GroupNameRow>(name_key(queue, row.name));
    queue.groups.drop(number, queues_.spare_groups);
    return true;
  }

  /// The levels in whose rings the group belongs. A FIFO group has one: the priority of its first message
  /// (S47).
  std::uint16_t wanted_rings(QueueContext& queue, std::uint64_t number, GroupRow& row, unsigned head_ring) {
    if (!is_open(queue, number, row)) return 0;
    if (!queue.is_fifo()) return row.levels;
    if (head_ring != 0) return static_cast<std::uint16_t>(head_ring);
    const auto first = head_of(queue, number, row.levels);
    if (!first) throw_corrupt("a ready group has no ready message", {queue.id, Sequence{number}});
    return static_cast<std::uint16_t>(1U << first->row.priority);
  }

  void leave_rings(QueueContext& queue, std::uint64_t number, GroupRow& row, unsigned levels) {
    row.ranks = static_cast<std::uint16_t>(row.ranks & ~levels);
    for (; levels != 0; levels &= levels - 1) {
      const auto level = static_cast<std::uint8_t>(std::countr_zero(levels));
      tables_.template erase<RankRow>({queue.id, level, row.next_turn(level), number});
      std::erase_if(row.level_turns, [level](const LevelTurn& one) { return one.level == level; });
    }
  }

  void join_rings(QueueContext& queue, std::uint64_t number, GroupRow& row, unsigned levels) {
    row.ranks = static_cast<std::uint16_t>(row.ranks | levels);
    for (; levels != 0; levels &= levels - 1) {
      const auto level = static_cast<std::uint8_t>(std::countr_zero(levels));
      const RankRow::Key key{queue.id, level, row.turn, number};
      tables_.template insert<RankRow>(key, RankRow{});
      queue.ranks[level].note(key);
    }
  }

  void move_rank(QueueContext& queue, RankRow::Key key, std::uint64_t turn) {
    if (turn == key.turn) return;
    tables_.template erase<RankRow>(key);
    key.turn = turn;
    tables_.template insert<RankRow>(key, RankRow{});
    queue.ranks[key.level].note(key);
  }

  /// The next group in the same ring.
  std::optional<RankRow::Key> rank_after(const RankRow::Key& key) const {
    const RankRow::Key end{key.queue, static_cast<std::uint8_t>(key.level + 1), 0, 0};
    const auto found = tables_.template first<RankRow>({key.queue, key.level, key.turn, key.group + 1}, end);
    if (!found) return std::nullopt;
    return found->key;
  }

  /// The latest end of a retry delay among the ready messages of a FIFO group, or 0. Messages with such a
  /// delay were leased together and are at the front of the group, so a bounded scan finds them.
  WallTime longest_retry_delay(const QueueContext& queue, std::uint64_t number, unsigned levels) const {
    WallTime longest;
    for (; levels != 0; levels &= levels - 1) {
      const auto level = static_cast<std::uint8_t>(std::countr_zero(levels));
      const GroupOrderRow::Key end{queue.id, number, static_cast<std::uint8_t>(level + 1), Sequence{0}};
      auto next = first_ready(queue, number, level);
      for (std::size_t reads = 0; next && reads < limits::receive_skip_budget; ++reads) {
        const MessageRow row = require_message(tables_, {queue.id, next->key.sequence});
        if (row.due > entry_.wall()) longest = std::max(longest, row.due);
        next =
            tables_.template first<GroupOrderRow>({queue.id, number, level, next->key.sequence.next()}, end);
      }
    }
    return longest;
  }

  void insert_droppable(QueueContext& queue, const DroppableRow::Key& key) {
    tables_.template insert<DroppableRow>(key, DroppableRow{});
    queue.droppable[key.priority].note(key);
  }

  /// Adds or removes the group's `DroppableRow`s, which exist while the queue uses `drop_oldest` and the
  /// group is not parked.
  void place_droppable(QueueContext& queue, std::uint64_t number, GroupRow& row) {
    const bool wanted = queue.config.options.overflow == Overflow::drop_oldest && !row.parked;
    if (wanted == row.droppable) return;
    row.droppable = wanted;
    for (unsigned left = row.levels; left != 0; left &= left - 1) {
      const auto first = first_ready(queue, number, static_cast<std::uint8_t>(std::countr_zero(left)));
      if (!first) throw_corrupt("a ready group has no ready message", {queue.id, Sequence{number}});
      const DroppableRow::Key key{queue.id, first->row.priority, first->key.sequence};
      if (wanted) {
        insert_droppable(queue, key);
      } else {
        tables_.template erase<DroppableRow>(key);
      }
    }
  }

  /// Also forgets the failure that has parked the group.
  static void set_parked(GroupRow& group, bool parked) noexcept {
    group.parked = parked;
    group.parked_by_failure = false;
    group.failed_message = Sequence{0};
  }

  /// The first message of a FIFO group that is ready or in flight, or 0.
  Sequence first_message(const QueueContext& queue, std::uint64_t number, const GroupRow& group) const {
    const auto leased = first_in_flight(queue, number, Sequence{0});
    const auto ready = head_of(queue, number, group.levels);
    if (!ready) return leased.value_or(Sequence{0});
    return std::min(ready->key.sequence, leased.value_or(lane_end));
  }

  /// Also resets the receive count of the group's first message (S67).
  void unpark(QueueContext& queue, std::uint64_t number, GroupRow& group) {
    if (!group.parked) return;
    set_parked(group, false);
    const auto first = head_of(queue, number, group.levels);
    if (!first) return;
    const MessageKey key{queue.id, first->key.sequence};
    MessageRow row = require_message(tables_, key);
    row.receive_count = 0;
    row.expired_leases = 0;
    tables_.template update<MessageRow>(key, row);
  }

  /// Returns false if the group had no state left and was erased.
  bool write_group(QueueContext& queue, std::uint64_t number, GroupContext& group) {
    const GroupKey key{queue.id, number};
    GroupRow& row = group.row;
    write_marks(queue, group);
    const bool empty = row.live == 0 && !row.paused && !row.parked && !row.waits && row.held_until.ms == 0;
    const RateLimit& rate = queue.config.options.group_rate;
    if (empty && is_bucket_full(rate, row.bucket, entry_.lease_now())) {
      timers_.disarm_group_timer(queue, number, row);
      if (group.in_tables) tables_.template erase<GroupRow>(key);
      tables_.template erase<GroupNameRow>(name_key(queue, row.name));
      return false;
    }
    if (empty) {
      timers_.arm_group_timer(queue, number, row,
                              when_filled(rate, row.bucket, burst_units(rate), entry_.lease_now()));
    }
    if (!group.in_tables) {
      tables_.template insert<GroupRow>(key, row);
      queue.remaining_groups.note(key);
    } else if (row != group.stored) {
      tables_.template update<GroupRow>(key, row);
    }
    group.in_tables = true;
    group.stored = row;
    return true;
  }

  /// Keeps the indexes and counters of parked and paused groups in step with the group.
  void write_marks(QueueContext& queue, const GroupContext& group) {
    const GroupRow& now = group.row;
    const GroupRow& was = group.stored;
    const bool was_parked = was.parked && was.purges == now.purges;
    if (now.parked != was_parked) {
      write_mark({queue.id, GroupState::parked, now.purges, now.name}, now.parked, queue.row.parked_groups);
    }
    if (now.paused != was.paused) {
      write_mark({queue.id, GroupState::paused, 0, now.name}, now.paused, queue.row.paused_groups);
    }
    if (now.waits != was.waits) write_mark({queue.id, waiting_mark, 0, now.name}, now.waits);
  }

  void write_mark(const GroupMarkRow::Key& key, bool marked, std::uint64_t& count) {
    count = marked ? count + 1 : count - 1;
    write_mark(key, marked);
  }

  void write_mark(const GroupMarkRow::Key& key, bool marked) {
    if (marked) {
      tables_.template insert<GroupMarkRow>(key, GroupMarkRow{});
    } else {
      tables_.template erase<GroupMarkRow>(key);
    }
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
  GroupNameRow::Key name_key_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
