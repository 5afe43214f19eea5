#pragma once
// What a directory's log says when it goes on as another one than it was (S58): from a backup, or without the
// peers that it had.

#include <array>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/engine/command.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"
#include "storage/inspected_store.hpp"

namespace peerq::detail {

/// **Thread** one at a time; blocks on the disk.
class NewEpochBuilder {
 public:
  /// All of them outlive the object.
  NewEpochBuilder(const storage::InspectedStore& found, port::Log& log, port::Entropy& entropy);

  /// What comes behind the last entry of each shard: numbers go on where nobody can have been, and receipts
  /// given before are stale. `self` is the only member from then on; none: this node is alone.
  /// **Errors** corrupt; limit_exceeded: the numbers are used up.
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
