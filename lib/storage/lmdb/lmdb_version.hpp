#pragma once
// Checks the LMDB that the process has loaded, which may differ from the one that peerq was built with.

#include "peerq/base/result.hpp"

namespace peerq::storage {

/// **Errors** version_mismatch.
Result<void> check_lmdb_version();

}  // namespace peerq::storage
