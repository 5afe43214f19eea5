#pragma once
// Conditions on catalog changes. The leader checks them when it builds an entry, so they are not in the log
// and peers of every version apply the same commands.
//
// A change that was applied before (`AppliedChanges`), or may have been, is proposed only if it changes
// nothing: another caller may have reverted it since.
//
// A change whose condition does not hold, or cannot be decided because an earlier change of the same queue,
// user or membership is not applied yet, is replaced by a tick. Once that entry is applied, the change is
// refused or admitted again.

#include <span>

#include "host/context.hpp"
#include "shard/applied_changes.hpp"
#include "shard/in_flight_log.hpp"

namespace peerq::node {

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
