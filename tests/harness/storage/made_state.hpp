#pragma once
// A synthetic snapshot of the data shard: any number of messages with payloads, generated on demand.

#include <cstddef>
#include <cstdint>
#include <string>

#include "adapters/storage/snapshot/snapshot_chunk.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::test {

struct MadeStateOptions {
  std::uint64_t messages = 100;
  std::size_t payload_bytes = 1'000;
  std::size_t chunk_bytes = 100'000;
  /// Distinguishes this snapshot from others.
  LogIndex applied{100};
  /// The directory format of the store that it comes from.
  std::uint32_t format = storage::new_directory_format;
};

/// **Thread** one at a time.
class MadeState final : public port::StateStream {
 public:
  explicit MadeState(const MadeStateOptions& options) : options_(options) {
    header_.format = storage::ChunkHeader::format_for(options.format);
    header_.shard = data_shard;
    header_.applied = options.applied;
  }
  Result<SharedBytes> next() override;

 private:
  void add_message(storage::ChunkWriter& chunk);
  void add_shard(storage::ChunkWriter& chunk);

  MadeStateOptions options_;
  storage::ChunkHeader header_;
  std::uint64_t made_ = 0;
  std::string key_;
  std::string row_;
};

}  // namespace peerq::test
