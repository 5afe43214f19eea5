#pragma once
// The state of the log entry that is being applied, shared by all parts of the queue engine.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <functional>

#include "peerq/base/bytes.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The entry's timestamps, effects and work budgets. Between entries, `header` and `more_due` keep the values
/// of the last entry, which queries read.
struct EntryContext {
  EntryHeader header;
  /// The entry's encoded bytes and its effects. Both are null between entries.
  const SharedBytes* bytes = nullptr;
  Effects* effects = nullptr;
  /// The user of the command that is being applied.
  PrincipalId principal;
  /// Due rows that the entry may still handle (S3).
  std::size_t due_budget = 0;
  /// FIFO messages that may still be requeued or extended along with another of their group (S44).
  std::size_t followers_left = 0;
  /// Due work is left over, so the shard needs another entry soon.
  bool more_due = false;

  void begin(const EntryView& entry, Effects& out) {
    out.reset(entry.commands.size());
    header = entry.header;
    bytes = &entry.bytes;
    effects = &out;
    more_due = false;
  }

  void end() noexcept {
    effects->more_due = more_due;
    effects = nullptr;
    bytes = nullptr;
  }

  EntryRules rules() const noexcept { return header.rules(); }

  /// Whether S87 applies to a `SendItem` or a `SettleItem`.
  bool follows_sqs_rules(const auto& item) const noexcept {
    return item.sqs_rules && rules().has_sqs_rules();
  }

  WallTime wall() const noexcept { return header.stamps.wall; }

  /// The time for leases, rates and sessions, which jumps of the wall clock do not affect (S1).
  LeaseTime lease_now() const noexcept {
    if (PEERQ_PLANTED(lease_from_wall_clock)) return LeaseTime{header.stamps.wall.ms * 1000};
    return header.stamps.lease;
  }

  /// Charges one due row to the budget. If the budget is used up, asks for another entry and returns false.
  bool take_due_row() noexcept {
    if (due_budget == 0) {
      more_due = true;
      return false;
    }
    --due_budget;
    return true;
  }

  /// Nothing expires in an entry that has `expiry_halted`. On a full disk the same holds for a queue that
  /// dead-letters expired messages, because a dead letter needs more space than the message did (S54).
  bool is_expiry_suspended(const QueueContext& queue) const noexcept {
    return header.expiry_halted || (header.storage_full && queue.keeps_expired());
  }

  /// Why a message that is not in flight has expired at `at`, or `Cause::none` (S16, S40, S63).
  Cause expiry_cause(const QueueContext& queue, const MessageRow& row, WallTime at) const {
    if (is_expiry_suspended(queue)) return Cause::none;
    if (row.expires.ms != 0 && row.expires <= at) return Cause::time_to_live;
    const auto& retention = queue.config.options.retention;
    return retention && row.retention_base() + *retention <= at ? Cause::retention : Cause::none;
  }

  /// Shares the item's own buffer or the entry's bytes. Copies the payload only if it lies in neither.
  SharedBytes payload_of(const SendItem& item) const {
    if (item.own != nullptr) return *item.own;
    const Bytes whole = bytes->bytes();
    const std::less_equal<const std::byte*> at_most;
    const bool inside = !whole.empty() && at_most(whole.data(), item.payload.data()) &&
                        at_most(item.payload.data() + item.payload.size(), whole.data() + whole.size());
    return inside ? bytes->slice(item.payload) : SharedBytes::copy(item.payload);
  }
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
