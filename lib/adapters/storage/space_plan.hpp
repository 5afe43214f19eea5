#pragma once
// The sizes of a store's reserves, checkpoints and journal.

#include <cstdint>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/map_plan.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

struct PageSizes {
  std::uint64_t log = 0;
  std::uint64_t state = 0;
};

struct SpacePlan {
  /// Its limit is that of the options, or the minimum if that is more.
  DiskSpace::Options space;
  DeltaLimits deltas;
  /// The size up to which the journal may grow.
  std::uint64_t journal_limit = 0;
  /// Less disk space is not worth a shrink.
  std::uint64_t surplus_min = 0;
};

/// `disk_bytes` is the free space of the disk, plus what the store has already.
SpacePlan plan_space(const port::StoreOptions& options, std::uint64_t disk_bytes, const MapPlan& maps,
                     PageSizes pages);

}  // namespace peerq::storage
