#pragma once
// Reads the state of a durable shard from a snapshot of the store, in chunks.
//
// The shard's own row, which says how far the state goes, comes last, so a truncated stream is never taken
// for a complete one. A payload directly follows the row that owns it.

#include <cstddef>
#include <memory>

#include "peerq/port/state_machine.hpp"
#include "storage/state/state_store.hpp"

namespace peerq::storage {

/// **Thread** any, one at a time. Nothing else may use `snapshot`.
std::unique_ptr<port::StateStream> make_snapshot_stream(ShardId shard, std::shared_ptr<Snapshot> snapshot,
                                                        std::size_t chunk_bytes);

/// A stream that only returns `error`.
std::unique_ptr<port::StateStream> make_failed_stream(Error error);

}  // namespace peerq::storage
