#pragma once
// Checks the conditions of catalog changes. The leader checks a condition when it builds the entry, so the
// condition is not in the log, and peers of every version apply the same commands.
//
// An update with `expected_version` has one condition: the queue must still have that version. If the update
// fails with `in_use`, `edit_queue` reads the queue again.
//
// Any other change has a condition only if it is a repeat of a change that was applied, or may have been.
// Another caller may have reverted the change since, and the repeat must not undo that. The condition of a
// repeat is therefore that it would change nothing. The leader recognises repeats by the id that the client
// gives each change (`AppliedChanges`):
// - If the leader knows the id, the change was applied. This holds even if the client has not marked the
//   request as a retry (`repeated`), because the first attempt can arrive after its retry.
// - If the leader does not know the id, but has recorded all ids since the first attempt was sent
//   (`first_sent_at`), the change was not applied.
// - Otherwise the leader cannot tell, and treats the request as a repeat if it is marked as a retry. Changes
//   that cannot undo a later change, such as the creation of a queue, get no condition in this case
//   (`can_undo_later_change`).
//
// The leader replaces a change by a tick (an empty command) if its condition does not hold. It does the same
// if it cannot decide the condition, because an earlier change of the same queue, user or membership is not
// applied yet. Once the tick is applied, the change is either refused or admitted again.
//
// Conditions need the protocol feature `feature_guarded_calls`. If the server lacks it, the client sends no
// call that has an `expected_version`. Such a call ends with `not_supported`, or with `outcome_unknown` if it
// is a retry. If either side lacks the feature, the repeats of other changes are applied without a condition.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <span>
#include <unordered_set>
#include <variant>

#include "node/scheduler/context.hpp"
#include "node/shard/in_flight_log.hpp"
#include "peerq/engine/commands/command.hpp"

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

  /// Records that the ids of some changes that were applied up to `now` may be missing here.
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

  /// Returns whether the record is complete since `sent_at`. If so, a change that was first sent at that time
  /// and is missing here was not applied.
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
