#pragma once
// The sizes of a data directory's memory maps.
//
// LMDB maps a file once, at the largest size that it may ever reach. Address space is usually plentiful, but
// `ulimit -v`, valgrind and small virtual address ranges limit it. The maps then take half of what is free
// and leave the rest to the application. A file cannot outgrow its map, so this also limits the stored data.

#include <cstdint>
#include <string>

#include "peerq/base/result.hpp"

namespace peerq::storage {

/// The part of the address space that maps may take.
struct AddressShare {
  std::uint64_t bytes = 0;
  /// Why this is less than was asked for; empty if it is not.
  std::string limit;
};

/// Up to `wanted` bytes, but no more than half of the free address space.
AddressShare address_share(std::uint64_t wanted);

struct FileMap {
  std::uint64_t map_size = 0;
  /// The size at which the file counts as full; 0 = no limit. It is below `map_size`, so that deletes and
  /// checkpoints still have space.
  std::uint64_t max_bytes = 0;
};

struct MapPlan {
  FileMap log;
  FileMap state;
  /// Describes the process limit that reduces the capacity; empty if there is none.
  std::string limit;

  bool is_limited() const noexcept { return !limit.empty(); }
};

/// The current sizes of the two data files.
struct DataFileSizes {
  std::uint64_t log = 0;
  std::uint64_t state = 0;
};

/// What bounds the size of a store.
struct MapBounds {
  /// 0 = no limit.
  std::uint64_t max_disk_bytes = 0;
  /// The size of the file system; 0 if it is unknown.
  std::uint64_t disk_size = 0;
  /// The process may open dozens of such stores, so the maps are sized by the disk.
  bool is_one_of_many = false;
};

/// Plans the maps under the current limits. Existing data is always mapped in full, even beyond the share.
/// **Errors** limit_exceeded: `ulimit -f` is too low for the files.
Result<MapPlan> plan_maps(DataFileSizes files, const MapBounds& bounds);

}  // namespace peerq::storage
