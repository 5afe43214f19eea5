#pragma once
// Gives groups the turns back that the unseen messages of a worker's window have spent (S110).
//
// A window can hold many rounds of a ring. If they all came back, a group that has opened since would wait
// for all of them. A complete round has cost every group the same, so those rounds do not return.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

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
    return row.group != 0 && (groups_.require(queue, row.group).row.ranks >> row.priority & 1U) == 0;
  }

  /// For a message that has just returned.
  void add(QueueContext& queue, const MessageKey& key, const MessageRow& row, std::uint64_t turn,
           bool has_rejoined) {
    // A FIFO group has only one such lease.
    if (queue.is_fifo()) return groups_.return_turn(queue, row.group, {row.priority, turn});
    Spent& spent = levels_[row.group != 0 ? row.priority : key.sequence.lane()][row.group];
    spent.turns.push_back(turn);
    spent.has_rejoined = spent.has_rejoined || has_rejoined;
  }

  /// Call it at the end of a command that may have released messages. A group that has rejoined the ring at
  /// the back gets at least its former place.
  void finish(QueueContext& queue) {
    for (std::uint8_t number = 0; number < limits::priority_count; ++number) {
      const std::size_t rounds = complete_rounds(levels_[number]);
      for (const auto& [group, spent] : levels_[number]) {
        std::span<const std::uint64_t> turns = spent.turns;
        turns =
            spent.has_rejoined && rounds > 0 ? turns.first(1) : turns.subspan(std::min(rounds, turns.size()));
        for (const std::uint64_t turn : turns) give_back(queue, group, {number, turn});
      }
      levels_[number].clear();
    }
  }

 private:
  struct Spent {
    std::vector<std::uint64_t> turns;
    bool has_rejoined = false;
  };
  /// By group. The messages without a group are group 0.
  using Level = std::map<std::uint64_t, Spent>;

  /// Other workers take turns too, so groups that were open throughout can differ by this many. One that has
  /// fewer was not open in all rounds.
  static constexpr std::size_t spread_max = 2;

  static std::size_t complete_rounds(const Level& level) {
    std::size_t most = 0;
    for (const auto& [group, spent] : level) most = std::max(most, spent.turns.size());
    // A group that was open may have none here.
    if (most == 0 || (most <= spread_max && level.size() > 1)) return 0;
    std::size_t rounds = most - 1;
    for (const auto& [group, spent] : level) {
      if (!spent.has_rejoined && spent.turns.size() + spread_max >= most)
        rounds = std::min(rounds, spent.turns.size());
    }
    return rounds;
  }

  void give_back(QueueContext& queue, std::uint64_t group, LevelTurn spent) {
    if (group != 0) return groups_.return_turn(queue, group, spent);
    auto& turns = queue.lanes[spent.level].row.returned_turns;
    if (turns.size() < limits::returned_turns_max)
      turns.insert(std::ranges::upper_bound(turns, spent.turn), spent.turn);
  }

  Groups<T>& groups_;
  std::array<Level, limits::priority_count> levels_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
