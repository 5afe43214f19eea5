#pragma once
// The ids of the catalog changes that this peer has applied recently.
//
// A client gives each change a random id (`Origin::sequence`, without a session). The id is stored in the log
// entry and ignored by the engine, so every peer learns it, and a new leader can tell a change that was
// applied from one that was lost. The ids are not part of the state: a restart or a snapshot forgets them.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <unordered_set>
#include <variant>

#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

/// **Thread** the strand.
class AppliedChanges {
 public:
  static constexpr std::size_t capacity = 4'096;

  /// Changes up to `now` may have been applied without being recorded here.
  void note_gap(SteadyTime now) noexcept { complete_after_ = std::max(complete_after_, now); }

  void record(const engine::Command& command, SteadyTime now) {
    const std::uint64_t id = command.origin.sequence;
    if (id == 0 || std::holds_alternative<engine::Tick>(command.body) || !ids_.insert(id).second) return;
    oldest_first_.push_back({id, now});
    if (oldest_first_.size() <= capacity) return;
    note_gap(oldest_first_.front().applied_at);
    ids_.erase(oldest_first_.front().id);
    oldest_first_.pop_front();
  }

  bool contains(std::uint64_t id) const { return ids_.contains(id); }

  /// Whether a change that was first sent at `sent_at` is certain to be here if it was applied.
  bool covers(SteadyTime sent_at) const noexcept { return sent_at > complete_after_; }

 private:
  struct Change {
    std::uint64_t id = 0;
    SteadyTime applied_at;
  };

  std::unordered_set<std::uint64_t> ids_;
  std::deque<Change> oldest_first_;
  SteadyTime complete_after_;
};

}  // namespace peerq::node
