#pragma once
// The ordered tables that the engine works on. Every implementation (`MemoryTables`, `DeltaTables` over LMDB,
// and the tests' own) must pass the tables conformance suite.
//
// Rules:
// - The caller knows whether a row exists: `insert` requires it to be absent, and `update` and `erase`
//   require it to be present. A layered implementation therefore never reads its lower layer for a write.
// - `first` searches only the range [from, to).
// - A failed read (a corrupt row, EIO) throws `TablesFailure`. The entry is then abandoned, everything in
//   memory is discarded, and the shard stops (S55). Nothing else is thrown.
// - There is no rollback, so commands check first and change afterwards.
#include "peerq/base/header_begin.ipp"

#include <concepts>
#include <optional>
#include <utility>

#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/rows/member_rows.hpp"
#include "peerq/engine/rows/moving_rows.hpp"
#include "peerq/engine/rows/outcome_rows.hpp"
#include "peerq/engine/rows/queue_rows.hpp"
#include "peerq/engine/rows/rows.hpp"
#include "peerq/engine/rows/schedule_rows.hpp"
#include "peerq/engine/rows/session_rows.hpp"
#include "peerq/engine/rows/user_rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// A row with its key.
template <class Row>
struct Found {
  typename Row::Key key;
  Row row;
};

/// A table could not be read. The state machine adapter catches it and returns the error.
struct TablesFailure {
  Error error;
};

template <class T, class Row>
concept TablesFor = requires(T tables, const T constant, const typename Row::Key key, const Row row) {
  { constant.template find<Row>(key) } -> std::same_as<std::optional<Row>>;
  { constant.template first<Row>(key, key) } -> std::same_as<std::optional<Found<Row>>>;
  tables.template insert<Row>(key, row);
  tables.template update<Row>(key, row);
  tables.template erase<Row>(key);
};

/// What the engine needs of its storage. Not thread-safe: one thread at a time.
template <class T>
concept Tables =
    TablesFor<T, MessageRow> && TablesFor<T, ReadyRow> && TablesFor<T, ParkedRow> && TablesFor<T, AgedRow> &&
    TablesFor<T, LeaseDueRow> && TablesFor<T, WallDueRow> && TablesFor<T, NoteRow> &&
    TablesFor<T, ForeignRow> && TablesFor<T, AttemptRow> && TablesFor<T, AttemptIdRow> &&
    TablesFor<T, QueueRow> && TablesFor<T, LaneRow> && TablesFor<T, ReclaimRow> && TablesFor<T, EpochRow> &&
    TablesFor<T, GroupNameRow> && TablesFor<T, GroupRow> && TablesFor<T, GroupOrderRow> &&
    TablesFor<T, GroupFlightRow> && TablesFor<T, RankRow> && TablesFor<T, GroupTimerRow> &&
    TablesFor<T, DroppableRow> && TablesFor<T, GroupMarkRow> && TablesFor<T, WindowRow> &&
    TablesFor<T, DeduplicationRow> && TablesFor<T, DeduplicationEndRow> &&
    TablesFor<T, MessageDeduplicationRow> && TablesFor<T, SessionRow> && TablesFor<T, SessionReplyRow> &&
    TablesFor<T, SessionTimerRow> && TablesFor<T, SessionLeaseRow> && TablesFor<T, SessionCountRow> &&
    TablesFor<T, MovingRow> && TablesFor<T, TransferRow> && TablesFor<T, RedriveRow> &&
    TablesFor<T, OutcomeRow> && TablesFor<T, OutcomeDueRow> && TablesFor<T, ScheduleRow> &&
    TablesFor<T, ScheduleBodyRow> && TablesFor<T, ScheduleDueRow> && TablesFor<T, ScheduleCountRow> &&
    TablesFor<T, FarDueRow> && TablesFor<T, ConfigRow> && TablesFor<T, ShardRow> &&
    TablesFor<T, CatalogQueueRow> && TablesFor<T, CatalogIdRow> && TablesFor<T, CatalogSourceRow> &&
    TablesFor<T, CatalogRemovedRow> && TablesFor<T, CatalogCountersRow> && TablesFor<T, UserRow> &&
    TablesFor<T, UserRightRow> && TablesFor<T, MemberRow> &&
    requires(T tables, const T constant, MessageId id, SharedBytes bytes) {
      tables.insert_payload(id, bytes);
      tables.erase_payload(id);
      { constant.payload(id) } -> std::same_as<Payload>;
    };

namespace detail {

/// Updates the row if it is `stored` already, and inserts it otherwise.
template <class Row, class T>
void write_row(T& tables, bool stored, const typename Row::Key& key, const Row& row) {
  if (stored) return tables.template update<Row>(key, row);
  tables.template insert<Row>(key, row);
}

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
