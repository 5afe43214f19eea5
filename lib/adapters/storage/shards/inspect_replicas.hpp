#pragma once
// Inspects a data directory together with its replicas of spread shards.

#include <string>
#include <vector>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::storage {

struct InspectedReplica {
  port::ReplicaName name;
  InspectedStore store;
};

struct InspectedDirectory {
  InspectedStore root;
  /// In the order of their names.
  std::vector<InspectedReplica> replicas = {};
  /// The findings in the root and in all replicas, with paths relative to the root.
  Damages damages;
};

/// As `inspect_store`. A replica that is incomplete or belongs elsewhere is a finding. So is a missing one,
/// if the catalog's checkpoint is up to date; otherwise a later entry may have moved it away.
Result<InspectedDirectory> inspect_directory(const std::string& directory, InspectStoreOptions options);

}  // namespace peerq::storage
