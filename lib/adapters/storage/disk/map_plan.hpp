#pragma once
// The sizes of a data directory's memory maps.
//
// LMDB maps a file once, at the largest size that it may ever reach. That follows from the size of the disk.
// Address space is usually plentiful, but `ulimit -v`, valgrind, small virtual address ranges and many nodes
// in one process limit it. The maps then take a share of what is free, at most half, and leave the rest to
// the application. A file cannot outgrow its map, so this also limits the stored data.

#include <cstdint>
#include <string>
#include <utility>

#include "peerq/base/result.hpp"

namespace peerq::storage {

/// The part of the address space that maps may take.
struct AddressShare {
  std::uint64_t bytes = 0;
  /// Why this is less than was asked for; empty if it is not.
  std::string limit;
};

/// Up to `wanted` bytes, but no more than the free address space divided by 2 + `other_nodes`. With that
/// divisor, n nodes leave at least 1/(n + 1) of it, where taking half each time would leave 1/2^n.
AddressShare address_share(std::uint64_t wanted, std::uint64_t other_nodes = 0);

/// Counts a store for as long as it is open, unless it is a node's replica. **Thread** any.
class OpenNodeCount {
 public:
  explicit OpenNodeCount(bool is_replica) noexcept;
  OpenNodeCount(OpenNodeCount&& other) noexcept
      : is_counted_(std::exchange(other.is_counted_, false)), others_(other.others_) {}
  OpenNodeCount& operator=(OpenNodeCount&&) = delete;
  ~OpenNodeCount();

  /// How many other nodes the process had when the store began to open.
  std::uint64_t others() const noexcept { return others_; }

 private:
  bool is_counted_;
  std::uint64_t others_;
};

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
  /// The process may open dozens of such stores, so each gets smaller maps.
  /// The state's is twice the disk, between 64 and 512 GiB, and the log's a quarter of that.
  bool is_one_of_many = false;
  /// See `OpenNodeCount`.
  std::uint64_t other_nodes = 0;
};

/// Plans the maps under the current limits. Existing data is always mapped in full, even beyond the share.
/// **Errors** limit_exceeded: `ulimit -f` is too low for the files.
Result<MapPlan> plan_maps(DataFileSizes files, const MapBounds& bounds);

}  // namespace peerq::storage
