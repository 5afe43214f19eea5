#pragma once
// Receives a snapshot from another peer into a shard's staging tables. Rows are buffered and written every
// few MiB, so memory use does not depend on the size of the snapshot.

#include <cstddef>
#include <cstdint>
#include <memory>

#include "peerq/port/store.hpp"
#include "storage/snapshot/received_rows.hpp"
#include "storage/snapshot/snapshot_decoder.hpp"
#include "storage/state/state_store.hpp"

namespace peerq::storage {

/// **Thread** see port::StateReceiver.
class SnapshotReceiver final : public port::StateReceiver {
 public:
  struct Options {
    ShardId shard;
    /// The generation that the state has once it is installed.
    std::uint64_t generation = 1;
    /// Buffered rows are written when they reach this size.
    std::size_t write_bytes = std::size_t{4} << 20;
    /// The page size of the state file.
    std::size_t page_size = 4096;
    /// While this is alive, the staging tables are reserved for this receiver.
    std::shared_ptr<void> claim = {};
  };

  /// The shard's staging tables must be empty. `store` must outlive the receiver.
  SnapshotReceiver(Options options, StagingStateStore& store);

  Result<void> put(Bytes chunk) override;
  Result<port::SnapshotMeta> finish() override;

 private:
  Result<void> take(Bytes chunk);

  Options options_;
  StagingStateStore* store_;
  ReceivedRows rows_;
  ReceivedRuns runs_;
  SnapshotDecoder decoder_;
  /// The first error. Once it is set, every call returns it.
  Error failed_;
};

}  // namespace peerq::storage
