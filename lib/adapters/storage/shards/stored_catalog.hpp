#pragma once
// Finds the spread shards of a closed directory or a backup. The catalog's checkpoint may be far behind its
// log, so the rest of the log is applied to a copy in memory. Nothing is written.

#include <map>
#include <string>
#include <vector>

#include "peerq/engine/rows/shard_map.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

/// As of the end of the catalog's log, whether or not that is committed.
struct StoredCatalog {
  port::Identity identity;
  engine::ShardMap map = {};
  /// The names of the queues that have a part on each shard, sorted.
  std::map<ShardId, std::vector<std::string>> queues = {};
  /// These two are as of the last checkpoint: the home of each `interval` queue, and the encoded members.
  std::map<std::string, PeerId> interval_homes = {};
  std::string configuration = {};
};

/// **Errors** corrupt, version_mismatch, and those of `inspect_store`. **Thread** blocks on the disk.
Result<StoredCatalog> read_stored_catalog(const std::string& directory, port::EntryDecoder& decoder);

}  // namespace peerq::storage
