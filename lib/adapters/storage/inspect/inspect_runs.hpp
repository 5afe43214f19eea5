#pragma once
// Checks that the sorted runs of a shard agree with their manifests and filters (runs/run_format.hpp).

#include <string>

#include "storage/inspect/inspected_file.hpp"

namespace peerq::storage {

/// `table` is the name of the shard's `runs_table`, whose pages and checksums must have been verified.
/// **Errors** those of the progress callback.
Result<void> inspect_runs(InspectedFile& file, ShardId shard, const std::string& table);

}  // namespace peerq::storage
