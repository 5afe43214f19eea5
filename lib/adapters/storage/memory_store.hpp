#pragma once
// The store of a node without a data directory (S114). It uses no file.

#include <memory>

#include "peerq/port/store.hpp"

namespace peerq::storage {

/// All its shards keep their tables in memory and write no checkpoints. It is only for a single node, because
/// it has neither log records nor snapshots to give to a peer.
std::unique_ptr<port::Store> make_memory_store(const port::Identity& identity);

}  // namespace peerq::storage
