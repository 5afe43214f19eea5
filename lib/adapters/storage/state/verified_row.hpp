#pragma once
// Reads a row from a snapshot and verifies its checksum.

#include <optional>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

/// The encoded row for `key`, without its checksum. **Errors** throws engine::TablesFailure.
inline std::optional<Bytes> read_verified_row(Snapshot& snapshot, ShardId shard, engine::TableId table,
                                              Bytes key) {
  const auto value = snapshot.get(shard, table, key);
  if (!value) return std::nullopt;
  const auto row = verify_row(shard, table, key, *value);
  if (!row) throw engine::TablesFailure{corrupt_row(shard, table)};
  return row;
}

}  // namespace peerq::storage
