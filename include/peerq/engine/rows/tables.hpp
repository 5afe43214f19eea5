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

/// The rows of all tables except messages and payloads, in the order of their table numbers on disk.
using OrderedRows =
    RowList<ShardRow, ConfigRow, QueueRow, LaneRow, ReadyRow, ParkedRow, AgedRow, LeaseDueRow, WallDueRow,
            NoteRow, ForeignRow, AttemptRow, AttemptIdRow, ReclaimRow, EpochRow, CatalogQueueRow,
            CatalogIdRow, CatalogSourceRow, CatalogRemovedRow, CatalogCountersRow, GroupNameRow, GroupRow,
            GroupOrderRow, GroupFlightRow, RankRow, GroupTimerRow, WindowRow, DeduplicationRow,
            DeduplicationEndRow, MessageDeduplicationRow, SessionRow, SessionReplyRow, SessionTimerRow,
            SessionLeaseRow, SessionCountRow, MovingRow, TransferRow, RedriveRow, OutcomeRow, OutcomeDueRow,
            ScheduleRow, ScheduleDueRow, ScheduleCountRow, FarDueRow, UserRow, UserRightRow, DroppableRow,
            GroupMarkRow, ScheduleBodyRow, MemberRow>;

template <class T, class Row>
concept TablesFor = requires(T tables, const T constant, const typename Row::Key key, const Row row) {
  { constant.template find<Row>(key) } -> std::same_as<std::optional<Row>>;
  { constant.template first<Row>(key, key) } -> std::same_as<std::optional<Found<Row>>>;
  tables.template insert<Row>(key, row);
  tables.template update<Row>(key, row);
  tables.template erase<Row>(key);
};

template <class T, class... Rows>
constexpr bool has_tables_for(RowList<Rows...>) noexcept {
  return (TablesFor<T, Rows> && ...);
}

/// What the engine needs of its storage. Not thread-safe: one thread at a time.
template <class T>
concept Tables = TablesFor<T, MessageRow> && has_tables_for<T>(OrderedRows()) &&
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

/// Stands for an update that is left out because the same entry changes the row again. Tables with a digest
/// still count it: the digest sums all changes, and peers of different releases compare it.
template <class Row, class T>
void skip_update(T& tables, const typename Row::Key& key, const Row& row) {
  if constexpr (requires { tables.digest(); }) tables.template digest_update<Row>(key, row);
}

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
