#pragma once
// The files of a directory that no node has open: all of them looked at, and the log open to go on.

#include <memory>
#include <string>

#include "storage/disk/disk_space.hpp"
#include "storage/inspect/inspected_store.hpp"
#include "storage/log/lmdb_log.hpp"

namespace peerq::storage {

struct ClosedStore {
  InspectedStore found;
  /// Has room for a few entries more.
  std::unique_ptr<LmdbLog> log;
};

struct ClosedStoreOptions {
  std::string directory;
  /// What errors call it.
  std::string name;
  port::Look look = {};
  /// Held until the log is closed: the directory's lock.
  std::shared_ptr<void> keep_alive = {};
};

/// **Errors** corrupt: something in it is damaged, or it does not know whose it is; storage_full,
/// node_failed; as `inspect_store`. `space` outlives the log.
Result<ClosedStore> open_closed_store(ClosedStoreOptions options, DiskSpace& space);

}  // namespace peerq::storage
