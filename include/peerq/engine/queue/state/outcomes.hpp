#pragma once
// The outcomes of messages whose sender waits for a result (S77).
//
// An outcome is kept until its deadline, not until it is read, because a requester may crash and ask again.
#include "peerq/base/header_begin.ipp"

#include <string_view>
#include <utility>

#include "peerq/base/result.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/requesters.hpp"
#include "peerq/engine/rows/lower_bound.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Keeps an `OutcomeRow` for each awaited message until the requester's deadline.
template <Tables T>
class Outcomes {
 public:
  Outcomes(T& tables, EntryContext& entry) noexcept : tables_(tables), entry_(entry) {}

  /// The time until which the sender waits for the item's outcome; 0 if it does not wait.
  WallTime deadline_of(const SendItem& item) const {
    const WallTime wall = entry_.wall();
    if (item.outcome_until.ms < 0) return wall + Milliseconds(-item.outcome_until.ms);
    return item.outcome_until > wall ? item.outcome_until : WallTime{};
  }

  /// Starts to track a new message. Does nothing if `until` is 0.
  void track(MessageId id, MessageRow& row, WallTime until) {
    if (until.ms == 0) return;
    row.has_outcome = true;
    OutcomeRow outcome;
    outcome.until = until;
    if (entry_.rules().stores_requesters()) outcome.requester = entry_.principal;
    tables_.template insert<OutcomeRow>({id}, outcome);
    const OutcomeDueRow::Key due{until, id};
    tables_.template insert<OutcomeDueRow>(due, OutcomeDueRow{});
    due_.note(due);
    requesters_.add(id, entry_.principal);
  }

  /// Records the message's outcome; only the first one counts. Returns false if no requester is waiting. The
  /// caller writes or erases the `MessageRow`.
  bool record(const MessageKey& key, MessageRow& row, Fate fate, Cause cause = Cause::none,
              std::string_view error = {}, Bytes result = {}) {
    if (!row.has_outcome) return false;
    row.has_outcome = false;
    const OutcomeRow::Key id{row.id(key)};
    auto outcome = tables_.template find<OutcomeRow>(id);
    if (!outcome || outcome->fate != Fate::open) return false;
    outcome->fate = fate;
    outcome->cause = cause;
    outcome->error = error;
    outcome->result = as_text(result);
    tables_.template update<OutcomeRow>(id, *outcome);
    entry_.effects->outcomes.push_back(id.id);
    return true;
  }

  /// Erases one outcome whose deadline has passed. Returns false if there is none or the due budget is used
  /// up.
  bool sweep_one() {
    const auto due = due_.first_due(tables_, entry_.wall());
    if (!due || !entry_.take_due_row()) return false;
    tables_.template erase<OutcomeDueRow>(*due);
    tables_.template erase<OutcomeRow>({due->id});
    requesters_.remove(due->id);
    entry_.effects->outcomes.push_back(due->id);
    return true;
  }

  bool may_be_due() const noexcept { return due_.may_be_due(entry_.wall()); }
  WallTime next_due() const { return due_.next_due(tables_); }

  Result<OutcomeRow> find(MessageId id) const {
    auto found = tables_.template find<OutcomeRow>({id});
    if (!found) return Error(errc::message_not_found, "the outcome of this message is no longer kept");
    if (!found->requester) found->requester = requesters_.find(id);
    return std::move(*found);
  }

 private:
  T& tables_;
  EntryContext& entry_;

  Requesters requesters_;
  mutable TimerBound<OutcomeDueRow, &OutcomeDueRow::Key::until> due_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
