#pragma once
// The PEER file of a cluster member's data directory. It has two lines:
//
//   cluster version 00009
//   new 0
//
// Its size is fixed, so that a crash leaves either the old text or the new one, and a full disk allows a
// change. A line that is missing or malformed counts as 0, and further lines are ignored.

#include <cstdint>
#include <string>

#include "peerq/base/result.hpp"

namespace peerq::storage {

/// See `node::PeerRecord`.
struct PeerFile {
  std::uint16_t cluster_version = 0;
  bool is_new = false;
};

/// A missing file is no error. **Errors** data_dir_unsupported, limit_exceeded.
Result<PeerFile> read_peer_file(const std::string& directory);

/// **Durable** on return. **Errors** storage_full, data_dir_unsupported, limit_exceeded.
Result<void> write_peer_file(const std::string& directory, const PeerFile& contents);

}  // namespace peerq::storage
