#pragma once
// Checks the LMDB that the process has loaded, which may differ from the one that peerq was built with.

#include "peerq/base/result.hpp"

namespace peerq::storage {

// The last numbers of LMDB's versions 0.9.x. cmake/PeerqVersions.cmake reads these three lines.
inline constexpr int lmdb_patch_min = 24;
inline constexpr int lmdb_patch_tested_max = 36;
inline constexpr int lmdb_patch_development = 70;

/// peerq reads LMDB's files itself. The development branches 0.9.70 and 0.9.90 have another lock file, and
/// 1.0 also has another page format.
/// **Errors** version_mismatch.
Result<void> check_lmdb_version();

/// Compaction writes LMDB's pages itself, so it runs only with the supported versions that were tested.
/// **Errors** not_supported.
Result<void> check_lmdb_compaction();

}  // namespace peerq::storage
