#pragma once
// Stores the engine's changes in the forms that keep writes sequential: sorted runs (runs/run_tables.hpp) and
// marks for erased rows (erased_rows.hpp).

#include <cstdint>

#include "adapters/storage/state/state_store.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// Like `StateStore::write`, and still one transaction. No other write to `store` may be in progress. With
/// `defers_erases`, erased messages and payloads may be marked instead of removed. Payloads beyond
/// `checkpoint_removal_bytes` are left to the shard's `PayloadRemover`. Returns the size of the entries in
/// the new runs.
Result<std::uint64_t> write_checkpoint(StateStore& store, ShardId shard, const RowSource& rows,
                                       bool defers_erases);

}  // namespace peerq::storage
