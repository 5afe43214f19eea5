#pragma once
// Keeps a change of the catalog out of the log if the change has a *condition* that does not hold. The leader
// checks the condition when it builds the entry. The condition itself is not logged, so peers of every
// version apply the same commands.
//
// Three kinds of changes have a condition:
// 1. An update with `expected_version`. The queue must still have that version. Otherwise the update fails
//    with `in_use`, and `edit_queue` reads the queue again. The same goes for the subjects of a `Subscribe`.
// 2. A *repeat*, which is a change that was already applied, or may have been. Its condition is that it would
//    change nothing. For example, if a right was granted and another caller has since revoked it, a repeat of
//    the grant must not restore the right.
// 3. A change that takes away rights on topics (topic_rights.hpp).
//
// The leader recognises repeats by the id that the client gives each change (`AppliedChanges`):
// - If the leader knows the id, the change was already applied, so the request is a repeat. Even the first
//   attempt can be a repeat, because it can arrive after a later attempt.
// - If the leader does not know the id, but has recorded all ids since the client first sent the change, the
//   request is not a repeat.
// - Otherwise the leader cannot tell. It then assumes a repeat if the request has been sent before and
//   could undo a later change (`can_undo_later_change`).
//
// The leader replaces a change by a tick (an empty command) if its condition does not hold. It does the same
// if it cannot check the condition yet, because an earlier change of the same queue, user or membership is
// still in flight. Once the tick is applied, the leader checks again, and either refuses the change or
// proposes it again.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <span>
#include <unordered_set>
#include <variant>

#include "node/scheduler/context.hpp"
#include "node/shard/in_flight_log.hpp"
#include "node/shard/shard_status.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

/// The ids of the catalog changes that this peer has applied recently.
///
/// A client gives each change a random id. A catalog change has no session, so the id uses the field for a
/// session's request number (`Origin::sequence`). The id is stored in the log entry and ignored by the
/// engine. Every peer therefore learns the id, and a new leader can tell an applied change from a lost
/// change. The ids are not part of the replicated state, so a peer forgets them when it restarts or installs
/// a snapshot.
/// **Thread** the catalog's strand.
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

  /// Returns whether this object has the ids of all changes that were applied since `sent_at`. If so, a
  /// change that was first sent at that time and whose id is missing here was not applied.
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
  Error check(const Request& request, const CatalogView& view) const;
  /// Returns whether the request's condition is certain to hold when the request is applied as the next
  /// command of `entry`.
  bool may_propose(const Request& request, const CatalogView& view, const InFlightLog& log,
                   const InFlightEntry& entry) const;

 private:
  bool is_repeat(const Request& request) const;

  const Context& context_;
  AppliedChanges applied_;
};

}  // namespace peerq::node
