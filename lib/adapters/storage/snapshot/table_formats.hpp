#pragma once
// The row layout of each state table, without its C++ type. Code that moves encoded rows uses this, so that
// it is compiled once and not once for each table.

#include <optional>
#include <span>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

struct TableFormat {
  engine::TableId table{};
  /// The table has at most one row, whose key is empty in a snapshot.
  bool has_single_row = false;
  /// The lowest key, as it is stored.
  std::string (*lowest_key)() = nullptr;
  /// Returns whether the encoded key and row fit the layout. Sets `payload` if the row owns a payload.
  bool (*check)(Bytes key, Bytes row, std::optional<MessageId>& payload) = nullptr;
};

/// The tables in the order in which a snapshot sends them, excluding the payloads and the shard row.
std::span<const TableFormat> streamed_tables();

/// Null for a table that is not among them.
const TableFormat* find_streamed_table(engine::TableId table);

}  // namespace peerq::storage
