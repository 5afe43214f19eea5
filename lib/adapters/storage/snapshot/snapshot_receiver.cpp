#include "storage/snapshot/snapshot_receiver.hpp"

#include <utility>

namespace peerq::storage {

SnapshotReceiver::SnapshotReceiver(Options options, StagingStateStore& store)
    : options_(std::move(options)),
      store_(&store),
      rows_(options_.shard, options_.page_size),
      decoder_(options_.shard) {}

Result<void> SnapshotReceiver::put(Bytes chunk) {
  if (failed_.code != errc::ok) return failed_;
  auto taken = take(chunk);
  if (!taken) {
    failed_ = taken.error();
    rows_ = ReceivedRows(options_.shard, options_.page_size);
  }
  return taken;
}

Result<void> SnapshotReceiver::take(Bytes chunk) {
  if (auto put = decoder_.put(chunk, rows_); !put) return put;
  // The shard row is in the last commit, so tables without it are known to be incomplete.
  if (!decoder_.complete() && rows_.memory() < options_.write_bytes) return {};
  rows_.append_to(runs_);
  return store_->write_staging(options_.shard,
                               std::exchange(rows_, ReceivedRows(options_.shard, options_.page_size)));
}

Result<port::SnapshotMeta> SnapshotReceiver::finish() {
  if (failed_.code != errc::ok) return failed_;
  const auto& now = decoder_.complete();
  if (!now) return Error(errc::corrupt, "received snapshot: it ends early");
  return port::SnapshotMeta{.index = now->applied,
                            .term = now->applied_term,
                            .configuration_index = now->configuration_index,
                            .configuration = now->configuration,
                            .generation = options_.generation};
}

}  // namespace peerq::storage
