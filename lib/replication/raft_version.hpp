#pragma once
// Checks the libraft that the process has loaded, which may differ from the one that peerq was built with.

#include "peerq/base/result.hpp"
#include "replication/raft_engine.h"

namespace peerq::replication {

/// **Errors** version_mismatch.
inline Result<void> check_raft_version() {
  if (raft_engine_is_supported()) return {};
  return Error(errc::version_mismatch,
               "the loaded libraft manages memory differently from release 0.22.1, the only one that peerq "
               "supports; install that release (the development branch also calls itself 0.22.1)");
}

}  // namespace peerq::replication
