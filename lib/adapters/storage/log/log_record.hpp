#pragma once
// The encoding of the values in the log environment.
//
//   record      checksum (8) | term (8) | type (1) | version (1) | 0 (2) | body size (4) | body
//   hard state  checksum (8) | term (8) | vote (8)
//   snapshot    checksum (8) | index (8) | term (8) | configuration index (8) | generation (8) |
//               configuration
//   identity    checksum (8) | format (4) | cluster (16) | peer (8) | receipt key (16) | first queue (8) |
//               generation (8) | journal mark (40, since format 5)
//   mark        journal id (8) | sequence (8) | offset (8) | durable end (8) | file size (8)
//
// Numbers are little-endian. A key is the index (8) or the shard (4), big-endian. Every checksum also covers
// what the key stands for (shard, index), so a misplaced value is detected as corrupt.
// X(seed, bytes) is XXH3-64, `rest` the bytes after the checksum, and `index` here 8 little-endian bytes:
//
//   record      X(X(1 << 32 | shard, index), rest)
//   the others  X(kind << 32 | shard, rest)    kind 2 hard state, 3 snapshot, 4 identity (with shard 0)
//
// A record has version 1, and its type is libraft's: 1 command, 2 barrier, 3 configuration change. Index 1 of
// each shard is a configuration at term 1, which names this node alone or all initial members.

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "peerq/port/log.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

inline constexpr std::size_t record_header_size = 24;
inline constexpr std::size_t hard_state_size = 24;
/// The size of snapshot metadata without the configuration.
inline constexpr std::size_t snapshot_header_size = 40;
/// The format to which older directories are upgraded at open. Later formats have the same files, and
/// differ in their entry versions (store_format.hpp).
inline constexpr std::uint32_t directory_format = 5;
/// The format of the first release.
inline constexpr std::uint32_t oldest_directory_format = 3;

/// An upper bound of the space that a record with `encoded_size` bytes takes in the LMDB log.
constexpr std::uint64_t stored_record_size(std::uint64_t encoded_size, std::uint64_t page_size) noexcept {
  constexpr std::uint64_t node_size = 34;
  const std::uint64_t size = encoded_size + node_size;
  if (size * 2 <= page_size) return size + size / 2;  // small records share pages, but do not fill them
  return (size + page_size - 1) / page_size * page_size + 2 * node_size;
}

/// Encodes the record into `out`, whose size must be `record_header_size` plus that of the body.
void write_record(ShardId shard, const port::LogRecord& record, std::span<std::byte> out) noexcept;

/// Decodes a record and copies its body into an aligned buffer; none if it is corrupt.
std::optional<port::LogRecord> read_record(ShardId shard, LogIndex index, Bytes value);

/// The term of a record; none if the checksum of the record does not match.
std::optional<Term> read_record_term(ShardId shard, LogIndex index, Bytes value) noexcept;

std::string write_hard_state(ShardId shard, const port::HardState& hard);
std::optional<port::HardState> read_hard_state(ShardId shard, Bytes value);

std::string write_snapshot_meta(ShardId shard, const port::SnapshotMeta& meta);
std::optional<port::SnapshotMeta> read_snapshot_meta(ShardId shard, Bytes value);

/// Ties a commit of the LMDB log to the journal in front of it.
struct JournalMark {
  /// The random number in the journal's first block.
  std::uint64_t id = 0;
  /// The first frame that the LMDB log does not cover. It lies at `offset` or at the beginning of the
  /// journal.
  std::uint64_t sequence = 0;
  std::uint64_t offset = 0;
  /// The frames before this sequence number were durable, so a journal without them is corrupt.
  std::uint64_t durable_end = 0;
  /// The journal has at least this many bytes.
  std::uint64_t file_size = 0;

  friend bool operator==(const JournalMark&, const JournalMark&) = default;
};

/// The directory's identity, as stored in the log environment.
struct DirectoryIdentity {
  std::uint32_t format = directory_format;
  port::Identity identity;
  /// Stored but unused: each shard's snapshot metadata has its own generation.
  std::uint64_t generation = 1;
  /// None in a directory that has not been upgraded to format 5.
  std::optional<JournalMark> journal = {};
};

std::string write_identity(const DirectoryIdentity& identity);
std::optional<DirectoryIdentity> read_identity(Bytes value);

}  // namespace peerq::storage
