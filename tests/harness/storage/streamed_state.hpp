#pragma once
// A shard's state in chunks, on its way from one store to another.

#include <cstddef>
#include <string>
#include <vector>

#include "peerq/port/store.hpp"
#include "storage/state/state_store.hpp"

namespace peerq::test {

using Chunks = std::vector<SharedBytes>;

/// What is left of a stream. Throws std::runtime_error.
Chunks rest_of(port::StateStream& stream);

/// All rows of a machine's last checkpoint, one after the other: two states with the same text are the same.
std::string text_of(port::StateMachine& machine);
std::string text_of(const Chunks& chunks);

/// Gives chunks that were kept, or changed.
class KeptStream final : public port::StateStream {
 public:
  explicit KeptStream(Chunks chunks) : chunks_(std::move(chunks)) {}
  Result<SharedBytes> next() override { return at_ < chunks_.size() ? chunks_[at_++] : SharedBytes(); }

 private:
  Chunks chunks_;
  std::size_t at_ = 0;
};

/// Puts a whole stream into the shard's spare tables, which are empty. **Errors** those of StateReceiver.
Result<port::SnapshotMeta> receive_state(port::StateStream& from, ShardId shard,
                                         storage::StagingStateStore& store,
                                         std::size_t write_bytes = std::size_t{4} << 20);

/// The log records this state as the shard's, and nothing else from then on.
Result<void> name_in_log(port::Log& log, ShardId shard, const port::SnapshotMeta& state);

/// Takes a state over as a peer does: everything from `receive` to `take_over`.
Result<void> replace_state(port::Store& store, ShardId shard, const Chunks& chunks);

/// Strips until nothing is left over; how many parts.
Result<std::size_t> strip_all(port::Store& store);

/// Refreshes every durable shard, as a node does after each write to the tables.
Result<void> refresh_all(port::Store& store);

}  // namespace peerq::test
