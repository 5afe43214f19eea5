#pragma once
// LMDB keeps the buffers of its largest transaction's pages until the environment is closed.

#include <cstddef>

#include "adapters/storage/lmdb/lmdb_environment.hpp"

namespace peerq::storage {

/// Frees at least `count` of these buffers, or all but a few. It writes nothing, and gives up at any error.
/// **Thread** one that may begin a write transaction.
void release_page_buffers(LmdbEnvironment& environment, std::size_t count);

}  // namespace peerq::storage
