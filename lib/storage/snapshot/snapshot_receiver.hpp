#pragma once
// A state that comes from another peer, on its way into a shard's spare tables: rows are gathered in memory
// and written when they are some MiB, however large the state is.

#include <cstddef>
#include <cstdint>
#include <memory>

#include "peerq/port/store.hpp"
#include "storage/snapshot/received_rows.hpp"
#include "storage/snapshot/snapshot_decoder.hpp"
#include "storage/state/state_store.hpp"

namespace peerq::storage {

/// **Thread** as StateReceiver.
class SnapshotReceiver final : public port::StateReceiver {
 public:
  struct Options {
    ShardId shard;
    /// The one that the state will have.
    std::uint64_t generation = 1;
    /// Written at once when it comes to this.
    std::size_t write_bytes = std::size_t{4} << 20;
    /// The page size of the state file.
    std::size_t page_size = 4096;
    /// Lives as long as the spare tables are this object's.
    std::shared_ptr<void> claim = {};
  };

  /// The shard's spare tables are empty. `store` outlives it.
  SnapshotReceiver(Options options, StagingStateStore& store);

  Result<void> put(Bytes chunk) override;
  Result<port::SnapshotMeta> finish() override;

 private:
  Result<void> take(Bytes chunk);

  Options options_;
  StagingStateStore* store_;
  ReceivedRows rows_;
  SnapshotDecoder decoder_;
  /// Set when there is nothing to go on with.
  Error failed_;
};

}  // namespace peerq::storage
