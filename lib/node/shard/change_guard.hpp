#pragma once
// Conditions on catalog changes. The leader checks them when it builds an entry, so they are not in the log
// and peers of every version apply the same commands.
//
// An update with `expected_version` has only that condition; after `in_use`, `edit_queue` reads the queue
// again. Any other change that was applied before, or may have been, is proposed only if it changes nothing:
// another caller may have reverted it since. The change's id (`AppliedChanges`) decides which these are:
// - If the leader knows the id, the change was applied, even without `repeated`: the first attempt may be
//   arriving late.
// - If the leader's ids reach back to `first_sent_at` and do not include it, the change was not applied.
// - Otherwise it may have been applied if it has `repeated`. The creation of a queue is then made anyway.
//
// A change whose condition does not hold, or cannot be decided because an earlier change of the same queue,
// user or membership is not applied yet, is replaced by a tick. Once that entry is applied, the change is
// refused or admitted again.
//
// A server without `feature_guarded_calls` gets no call with `expected_version`: a first attempt ends with
// `not_supported`, and a repeated one with `outcome_unknown`. It applies other repeated changes
// unconditionally, as does any server for a client without that feature.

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
/// A client gives each change a random id (`Origin::sequence`, without a session). The id is stored in the
/// log entry and ignored by the engine, so every peer learns it, and a new leader can tell a change that was
/// applied from one that was lost. The ids are not part of the state: a restart or a snapshot forgets them.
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

/// **Thread** the catalog's strand.
class ChangeGuard {
 public:
  explicit ChangeGuard(const Context& context) : context_(context) {}

  void note_applied(std::span<const engine::Command> commands) {
    for (const engine::Command& command : commands) applied_.record(command, context_.now);
  }
  /// The catalog was opened or replaced, so the ids of earlier changes are unknown.
  void note_gap() noexcept { applied_.note_gap(context_.now); }

  /// Checks the request's condition, if it has one, against the applied catalog. **Errors** in_use.
  Error check(const Request& request) const;
  /// Whether the condition is certain to hold when the request is applied as the next command of `entry`.
  bool may_propose(const Request& request, const InFlightLog& log, const InFlightEntry& entry) const;

 private:
  bool has_condition(const Request& request) const;

  const Context& context_;
  AppliedChanges applied_;
};

}  // namespace peerq::node
