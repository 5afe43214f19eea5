#pragma once
// Gives groups the turns back that the unseen messages of a worker's window have spent (S110).
//
// A window can hold many rounds of a ring. If they all came back, a group that has opened since would wait
// for all of them. A complete round has cost every group the same, so only the last round of a command
// returns.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <set>

#include "peerq/base/limits.hpp"
#include "peerq/engine/queue/state/groups.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// It has state only during a command.
template <Tables T>
class ReturnedTurns {
 public:
  explicit ReturnedTurns(Groups<T>& groups) noexcept : groups_(groups) {}

  /// Whether the message's return would bring its group back into the ring.
  bool would_rejoin(QueueContext& queue, const MessageRow& row) {
    if (row.group == 0) return false;
    return queue.is_fifo() || (groups_.require(queue, row.group).row.ranks >> row.priority & 1U) == 0;
  }

  /// For a message that has just returned. A group that has rejoined the ring takes its former place.
  void add(QueueContext& queue, const MessageKey& key, const MessageRow& row, std::uint64_t turn,
           bool has_rejoined) {
    Level& level = levels_[row.group != 0 ? row.priority : key.sequence.lane()];
    if (has_rejoined) {
      if (!queue.is_fifo()) level.rejoined.insert(row.group);  // a FIFO group has no second such lease
      return groups_.return_turn(queue, row.group, {row.priority, turn});
    }
    if (level.rejoined.contains(row.group)) return;
    if (level.round.contains(row.group)) level.round.clear();
    level.round.emplace(row.group, turn);
  }

  /// Call it at the end of a command that may have released messages.
  void finish(QueueContext& queue) {
    for (std::uint8_t number = 0; number < limits::priority_count; ++number) {
      Level& level = levels_[number];
      for (const auto& [group, turn] : level.round) {
        if (group != 0) {
          groups_.return_turn(queue, group, {number, turn});
        } else if (auto& turns = queue.lanes[number].row.returned_turns;
                   turns.size() < limits::returned_turns_max) {
          turns.insert(std::ranges::upper_bound(turns, turn), turn);
        }
      }
      level.round.clear();
      level.rejoined.clear();
    }
  }

 private:
  struct Level {
    /// The turns since a group last came again. The messages without a group are group 0.
    std::map<std::uint64_t, std::uint64_t> round;
    std::set<std::uint64_t> rejoined;
  };

  Groups<T>& groups_;
  std::array<Level, limits::priority_count> levels_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
