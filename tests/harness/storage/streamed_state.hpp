#pragma once
// Helpers for streaming a shard's snapshot in chunks from one store to another.

#include <cstddef>
#include <string>
#include <vector>

#include "adapters/storage/state/state_store.hpp"
#include "peerq/port/store.hpp"

namespace peerq::test {

using Chunks = std::vector<SharedBytes>;

/// The remaining chunks of a stream. Throws std::runtime_error.
Chunks rest_of(port::StateStream& stream);

/// All rows of a machine's last checkpoint, one after the other: two states with the same text are the same.
std::string text_of(port::StateMachine& machine);
std::string text_of(const Chunks& chunks);

/// A stream of saved, possibly modified chunks.
class KeptStream final : public port::StateStream {
 public:
  explicit KeptStream(Chunks chunks) : chunks_(std::move(chunks)) {}
  Result<SharedBytes> next() override { return at_ < chunks_.size() ? chunks_[at_++] : SharedBytes(); }

 private:
  Chunks chunks_;
  std::size_t at_ = 0;
};

/// Writes a whole stream to the shard's empty staging tables. **Errors** those of StateReceiver.
Result<port::SnapshotMeta> receive_state(port::StateStream& from, ShardId shard,
                                         storage::StagingStateStore& store,
                                         std::size_t write_bytes = std::size_t{4} << 20);

/// Records this snapshot in the shard's log, replacing its previous contents.
Result<void> name_in_log(port::Log& log, ShardId shard, const port::SnapshotMeta& state);

/// Installs a snapshot as a peer does: all steps from `receive` to `take_over`.
Result<void> replace_state(port::Store& store, ShardId shard, const Chunks& chunks);

/// Collects all obsolete tables. Returns the number of steps.
Result<std::size_t> strip_all(port::Store& store);

/// Refreshes every durable shard, as a node does after each write to the tables.
Result<void> refresh_all(port::Store& store);

}  // namespace peerq::test
