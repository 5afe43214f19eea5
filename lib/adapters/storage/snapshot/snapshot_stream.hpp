#pragma once
// Streams the state of a durable shard in chunks, from a read snapshot of the store.
//
// The shard row, which holds the applied index, comes last, so a truncated stream is never mistaken for a
// complete one. A payload directly follows the row that owns it.

#include <cstddef>
#include <memory>

#include "adapters/storage/state/state_store.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::storage {

/// `format` is the directory format that the rows need.
/// **Thread** any, one at a time. Nothing else may use `snapshot`.
std::unique_ptr<port::StateStream> make_snapshot_stream(ShardId shard, std::shared_ptr<Snapshot> snapshot,
                                                        std::size_t chunk_bytes,
                                                        std::uint32_t format = directory_format);

/// A stream that only returns `error`.
std::unique_ptr<port::StateStream> make_failed_stream(Error error);

}  // namespace peerq::storage
