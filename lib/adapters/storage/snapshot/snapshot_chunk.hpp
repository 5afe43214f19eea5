#pragma once
// A chunk of a snapshot in transit: rows with their keys, under one checksum.
//
//   chunk  | format 2 | shard 4 | applied 8 | number 8 | last 1 | rows ... | sum 8 |
//   row    | table 1 | size 4 | key ... | size 4 | fields ... |
//   sum    X(X(0x706565727163686b, the 23 bytes before the rows), rows), where X(seed, bytes) is XXH3-64
//
// Tables come one after another, in key order. Each row of `messages` or `moving` is followed by its payload
// (table 6), and the `shard` row comes last. The format is 1, and rises with the directory format of the
// sender's rows (store_format.hpp).

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "adapters/storage/store_format.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/rows/layout.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

/// Identifies a chunk and its stream. The chunks of one stream differ only in `number` and `last`.
struct ChunkHeader {
  static constexpr std::uint16_t current_format = 1;

  static constexpr std::uint16_t format_for(std::uint32_t store_format) noexcept {
    return static_cast<std::uint16_t>(current_format + store_format - directory_format);
  }
  /// The directory format that the snapshot's rows need.
  std::uint32_t store_format() const noexcept { return directory_format + format - current_format; }

  std::uint16_t format = current_format;
  ShardId shard;
  /// The index of the last entry that the snapshot includes.
  LogIndex applied;
  /// The position in the stream, starting at 0.
  std::uint64_t number = 0;
  bool last = false;

  friend bool operator==(const ChunkHeader&, const ChunkHeader&) = default;
  static void layout(auto& archive, auto& header) {
    archive.field(header.format);
    archive.field(header.shard);
    archive.field(header.applied);
    archive.field(header.number);
    archive.field(header.last);
  }
};

/// A row as it is stored, without its checksum. For a payload, `row` is the payload itself.
struct ChunkRow {
  engine::TableId table{};
  std::string key;
  std::string row;
};

/// Builds one chunk. **Thread** one at a time.
class ChunkWriter {
 public:
  explicit ChunkWriter(std::size_t target) : target_(target) {}

  void add(engine::TableId table, std::string_view key, std::string_view row);
  /// Whether the target size is reached. A chunk may exceed it by its last row and that row's payload.
  bool full() const noexcept { return rows_.size() >= target_; }
  SharedBytes finish(const ChunkHeader& header) const;

 private:
  std::size_t target_;
  std::string rows_;
};

/// Reads one chunk. **Thread** one at a time.
class ChunkReader {
 public:
  /// `chunk` must outlive the reader.
  /// **Errors** corrupt: the chunk is too short or its checksum does not match; version_mismatch: it needs a
  /// directory format above `newest_format`.
  static Result<ChunkReader> open(Bytes chunk, std::uint32_t newest_format = newest_directory_format);

  const ChunkHeader& header() const noexcept { return header_; }
  /// The next row; none after the last. **Errors** corrupt.
  Result<std::optional<ChunkRow>> next();

 private:
  ChunkReader(const ChunkHeader& header, engine::RowReader rows) : header_(header), rows_(rows) {}

  ChunkHeader header_;
  engine::RowReader rows_;
};

}  // namespace peerq::storage
