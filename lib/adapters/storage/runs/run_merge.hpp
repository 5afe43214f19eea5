#pragma once
// Merges runs, so that a lookup has few to test and the space of erased rows is freed.
//
// A merge advances in key order, in steps of one transaction each. A step appends to the output, raises the
// floor of the inputs and erases their blocks below it. A merge of any size therefore needs little memory and
// disk space, and can pause after any step. Several merges of different runs may be unfinished at once.
// A merge that includes the oldest run drops the tombstones.

#include <cstdint>

#include "adapters/storage/runs/run_format.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// How much merging may be done, in bytes of entries read.
struct MergeLimits {
  std::uint64_t total_bytes = 0;
  /// In one transaction. Greater than 0.
  std::uint64_t step_bytes = 0;
};

/// Adds the merges that are due to the manifest. Among adjacent runs that are not being merged, one is due
/// - for a run and all newer ones, if these are together three times its size;
/// - for all of them, if they include the oldest run and hold a tombstone for every second row.
void plan_merges(RunManifest& manifest);

/// Advances the due merges of a shard's tables, those of the newest runs first, until none is left or the
/// limit is reached. No other write to `store` may be in progress. A full disk only ends it early.
/// **Errors** corrupt, node_failed. **Thread** the checkpoint executor queue.
Result<void> merge_runs(StateStore& store, ShardId shard, MergeLimits limits);

}  // namespace peerq::storage
