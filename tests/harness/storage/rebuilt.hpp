#pragma once
// The trace that the repair of a corrupt shard leaves in a peer's data directory.

#include <filesystem>
#include <string>
#include <system_error>

namespace peerq::test {

/// Whether the root, or a replica of a spread shard, has kept a copy of its corrupt files.
inline bool has_rebuilt_a_shard(const std::string& directory) {
  std::error_code no_replicas;
  for (const auto& replica : std::filesystem::directory_iterator(directory + "/shards", no_replicas)) {
    if (std::filesystem::exists(replica.path() / "damaged-1")) return true;
  }
  return std::filesystem::exists(directory + "/damaged-1");
}

}  // namespace peerq::test
