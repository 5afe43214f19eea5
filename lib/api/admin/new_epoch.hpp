#pragma once
// Builds the log entries with which a data directory starts a new epoch (S58): after a restore from a backup,
// or after the loss of the other peers.

#include <array>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"
#include "storage/inspect/inspected_store.hpp"

namespace peerq::detail {

/// **Thread** one at a time; blocks on the disk.
class NewEpochBuilder {
 public:
  /// The arguments must outlive this object.
  NewEpochBuilder(const storage::InspectedStore& found, port::Log& log, port::Entropy& entropy);

  /// Returns the entries to append to each shard. They advance sequence numbers and queue ids past any that
  /// may have been issued, and make earlier receipts stale. `self` becomes the only member; without it the
  /// node is standalone.
  /// **Errors** corrupt; limit_exceeded: the sequence numbers are exhausted.
  Result<std::vector<port::LogWrite>> writes(const std::optional<port::Server>& self);

 private:
  struct ShardEnd;
  Result<SharedBytes> entry(ShardId shard, std::span<const engine::Command> more = {});
  Result<ShardEnd> read_end(ShardId shard);
  std::uint64_t next_queue();

  const storage::InspectedStore* found_;
  port::Log* log_;
  port::Entropy* entropy_;
  std::unique_ptr<port::Codec> codec_;
};

}  // namespace peerq::detail
