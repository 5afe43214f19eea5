#pragma once
// Checks the LMDB that the process has loaded, which may differ from the one that peerq was built with.

#include "peerq/base/result.hpp"

namespace peerq::storage {

/// **Errors** version_mismatch.
Result<void> check_lmdb_version();

/// Compaction writes LMDB's pages itself, so it runs only with the supported versions that were tested.
/// **Errors** not_supported.
Result<void> check_lmdb_compaction();

}  // namespace peerq::storage
