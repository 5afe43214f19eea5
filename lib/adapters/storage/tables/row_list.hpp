#pragma once
// The row types of the ordered tables (all except messages and payloads) as a type list, and helpers for row
// types.

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <type_traits>

#include "adapters/storage/tables/segment_table.hpp"
#include "peerq/engine/rows/member_rows.hpp"
#include "peerq/engine/rows/moving_rows.hpp"
#include "peerq/engine/rows/outcome_rows.hpp"
#include "peerq/engine/rows/queue_rows.hpp"
#include "peerq/engine/rows/rows.hpp"
#include "peerq/engine/rows/schedule_rows.hpp"
#include "peerq/engine/rows/session_rows.hpp"
#include "peerq/engine/rows/user_rows.hpp"

namespace peerq::storage {

template <class... Rows>
struct RowList {
  /// Holds a `Holder<Row>` for every row type, each reached by conversion to that base class. A std::tuple of
  /// this length adds seconds to the compilation of every file that uses it.
  template <template <class> class Holder>
  struct Each : Holder<Rows>... {};

  /// Calls `visit.operator()<Row>()` in order until one returns false.
  template <class Visit>
  static bool for_each(Visit visit) {
    return (visit.template operator()<Rows>() && ...);
  }
};

/// In the order of their table numbers on disk.
using OrderedRows =
    RowList<engine::ShardRow, engine::ConfigRow, engine::QueueRow, engine::LaneRow, engine::ReadyRow,
            engine::ParkedRow, engine::AgedRow, engine::LeaseDueRow, engine::WallDueRow, engine::NoteRow,
            engine::ForeignRow, engine::AttemptRow, engine::AttemptIdRow, engine::ReclaimRow,
            engine::EpochRow, engine::CatalogQueueRow, engine::CatalogIdRow, engine::CatalogSourceRow,
            engine::CatalogRemovedRow, engine::CatalogCountersRow, engine::GroupNameRow, engine::GroupRow,
            engine::GroupOrderRow, engine::GroupFlightRow, engine::RankRow, engine::GroupTimerRow,
            engine::WindowRow, engine::DeduplicationRow, engine::DeduplicationEndRow,
            engine::MessageDeduplicationRow, engine::SessionRow, engine::SessionReplyRow,
            engine::SessionTimerRow, engine::SessionLeaseRow, engine::SessionCountRow, engine::MovingRow,
            engine::TransferRow, engine::RedriveRow, engine::OutcomeRow, engine::OutcomeDueRow,
            engine::ScheduleRow, engine::ScheduleDueRow, engine::ScheduleCountRow, engine::FarDueRow,
            engine::UserRow, engine::UserRightRow, engine::DroppableRow, engine::GroupMarkRow,
            engine::ScheduleBodyRow, engine::MemberRow>;

/// The sequences of messages form dense runs, so in-memory tables store these rows in segments, not in trees.
template <class Row>
inline constexpr bool is_dense = std::is_same_v<Row, engine::MessageRow>;

inline DenseKey dense(const engine::MessageKey& key) noexcept {
  return {key.queue.value, key.sequence.value};
}
inline DenseKey dense(MessageId id) noexcept { return {id.incarnation.value, id.sequence.value}; }
inline engine::MessageKey message_key(DenseKey key) noexcept {
  return {QueueId(key.queue), Sequence{key.number}};
}

/// An archive that counts the bytes that a row or key takes.
class SizeCounter {
 public:
  static constexpr bool reading = false;

  template <class T>
  void field(const T& value) {
    size_ += sizeof(engine::detail::to_unsigned(engine::detail::number_in(value)));
  }
  void text(std::string_view value) { size_ += sizeof(std::uint32_t) + value.size(); }
  void rest(std::string_view value) { size_ += value.size(); }
  bool more(bool needed) const noexcept { return needed; }

  std::size_t size() const noexcept { return size_; }

 private:
  std::size_t size_ = 0;
};

/// Estimates the heap bytes that a row or key owns; 0 if it contains no strings.
template <class Part>
std::size_t heap_bytes(const Part& part) {
  if constexpr (std::is_trivially_copyable_v<Part>) {
    return 0;
  } else {
    SizeCounter counter;
    Part::layout(counter, part);
    return counter.size();
  }
}

}  // namespace peerq::storage
