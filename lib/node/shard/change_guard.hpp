#pragma once
// Checks the conditions of catalog changes. The leader checks a condition when it builds the entry, so the
// condition is not in the log, and peers of every version apply the same commands.
//
// An update with `expected_version` has one condition: the queue must still have that version. If the update
// fails with `in_use`, `edit_queue` reads the queue again.
//
// Any other change has a condition only if it was applied before, or may have been. Another caller may have
// reverted that change since, and applying it again would undo the revert. Its condition is therefore that it
// would change nothing. The leader recognises such changes by their ids (`AppliedChanges`):
// - If the leader knows the id, the change was applied. This also holds for a request that is not marked as
//   `repeated`, because the first attempt can arrive after its retry.
// - If the leader has recorded all ids since `first_sent_at` and this id is not among them, the change was
//   not applied.
// - Otherwise the change may have been applied if it is marked as `repeated`. A change that creates a queue
//   is proposed without a condition even then.
//
// The leader replaces a change by a tick (an empty command) if its condition does not hold. It does the same
// if it cannot decide the condition, because an earlier change of the same queue, user or membership is not
// applied yet. Once the tick is applied, the change is either refused or admitted again.
//
// A client sends no call with `expected_version` to a server that lacks `feature_guarded_calls`. Instead, a
// first attempt ends with `not_supported`, and a repeated attempt ends with `outcome_unknown`. Other repeated
// changes are applied unconditionally if the server or the client lacks that feature.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <span>
#include <unordered_set>
#include <variant>

#include "peerq/engine/commands/command.hpp"
#include "scheduler/context.hpp"
#include "shard/in_flight_log.hpp"

namespace peerq::node {

/// The ids of the catalog changes that this peer has applied recently.
///
/// A client gives each change a random id, which travels as `Origin::sequence` without a session. The id is
/// stored in the log entry and ignored by the engine. Every peer therefore learns the id, and a new leader
/// can tell an applied change from a lost change. The ids are not part of the replicated state, so a peer
/// forgets them when it restarts or installs a snapshot. **Thread** the catalog's strand.
class AppliedChanges {
 public:
  static constexpr std::size_t capacity = 4'096;

  /// Records that changes may have been applied up to `now` whose ids are missing here.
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

  /// Returns whether a change that was first sent at `sent_at` is certain to be recorded here if it was
  /// applied.
  bool covers(SteadyTime sent_at) const noexcept { return sent_at > complete_after_; }

 private:
  struct Change {
    std::uint64_t id = 0;
    SteadyTime applied_at;
  };

  std::unordered_set<std::uint64_t> ids_;
  std::deque<Change> oldest_first_;
  /// The id of every change that was applied after this time is in `ids_`.
  SteadyTime complete_after_;
};

/// **Thread** the catalog's strand.
class ChangeGuard {
 public:
  explicit ChangeGuard(const Context& context) : context_(context) {}

  void note_applied(std::span<const engine::Command> commands) {
    for (const engine::Command& command : commands) applied_.record(command, context_.now);
  }
  /// Records that the ids of earlier changes are unknown, because the catalog was just opened or replaced.
  void note_gap() noexcept { applied_.note_gap(context_.now); }

  /// Checks the request's condition, if it has one, against the applied catalog. **Errors** in_use.
  Error check(const Request& request) const;
  /// Returns whether the request's condition is certain to hold when the request is applied as the next
  /// command of `entry`.
  bool may_propose(const Request& request, const InFlightLog& log, const InFlightEntry& entry) const;

 private:
  bool has_condition(const Request& request) const;

  const Context& context_;
  AppliedChanges applied_;
};

}  // namespace peerq::node
