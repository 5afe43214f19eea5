#pragma once
// The tables whose rows change in random order. In a B-tree each of their changes would rewrite a page, so a
// checkpoint appends them to a sorted run instead, and runs are merged later.
//
// Such a table may still have rows in its own B-tree, written before format 5. They are updated and erased
// there. A key that is in the B-tree is in no run.
// **Source** docs/contributing/storage.md, sorted runs.

#include <array>
#include <cstddef>

#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

/// The table that stores the runs of all these tables (run_format.hpp). It is not one of the engine's.
inline constexpr auto runs_table = static_cast<engine::TableId>(56);

/// In the order of their numbers.
inline constexpr std::array tables_in_runs{engine::TableId::group_names, engine::TableId::groups,
                                           engine::TableId::deduplication,
                                           engine::TableId::message_deduplication};

/// The table's index in `tables_in_runs`, or the size of that array if it is not there.
constexpr std::size_t run_table_index(engine::TableId table) noexcept {
  std::size_t index = 0;
  while (index < tables_in_runs.size() && tables_in_runs[index] != table) ++index;
  return index;
}

constexpr bool is_in_runs(engine::TableId table) noexcept {
  return run_table_index(table) < tables_in_runs.size();
}

}  // namespace peerq::storage
