#pragma once
// The encoding of the journal. **Source** docs/contributing/storage.md, journal.
//
//   first block  "peerq journal 1\n" | id (8) | zeros
//   frame        checksum (8) | sequence (8) | size (4) | file size (4) | contents (8) | writes | zeros
//   write        shard (4) | records (4) | first index (8) | cut from (8) | hard state size (4) |
//                snapshot size (4) | hard state | snapshot | records
//
// A frame is one commit and fills whole blocks. Records, hard states and snapshots are encoded as in the LMDB
// log (log_record.hpp). Absent fields are 0. A write is applied in this order: truncate, append, hard state,
// trim.
//
// With X(seed, bytes) for XXH3-64, `checksum` is X(X(id, the frame's offset (8)), bytes 8 to 32). `contents`
// starts at 0 and is chained, as X(contents, bytes), over each write up to its records and over the first 24
// bytes of each record. Those include the record's checksum, so a body is hashed only once.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "adapters/storage/journal/journal_file.hpp"
#include "peerq/port/log.hpp"

namespace peerq::storage {

/// The largest journal. It holds the 64 MiB of log that make a checkpoint due, and as much again that
/// arrives while the checkpoint is written, before any record has to move to the LMDB log.
inline constexpr std::uint64_t journal_size_max = std::uint64_t{192} << 20;
/// The offset of the first frame, and the size of an empty journal.
inline constexpr std::uint64_t journal_frames_begin = journal_block;
inline constexpr std::size_t frame_header_size = 32;

/// Identifies a frame. Its checksum covers all three fields, so it is valid nowhere else.
struct FrameAddress {
  std::uint64_t journal_id = 0;
  /// Rises by one with each commit and is never reused for an acknowledged one.
  std::uint64_t sequence = 0;
  std::uint64_t offset = 0;
};

struct FrameHeader {
  std::uint64_t sequence = 0;
  /// The bytes of the header and the writes, without the padding.
  std::uint32_t size = 0;
  /// The durable size of the file before this frame was written.
  std::uint32_t file_size = 0;
  /// A checksum of the writes. It covers a record through the record's own checksum.
  std::uint64_t contents = 0;
};

/// A record in the journal, without its body.
struct RecordPlace {
  LogIndex index;
  Term term;
  /// The sequence number of its frame.
  std::uint64_t sequence = 0;
  std::uint64_t checksum = 0;
  /// The range of the encoded record in the file.
  std::uint32_t offset = 0;
  std::uint32_t size = 0;

  friend bool operator==(const RecordPlace&, const RecordPlace&) = default;
};

/// What a frame changes in the log.
struct FrameContents {
  /// A port::LogWrite that has only the number of its records.
  struct Write {
    ShardId shard;
    std::optional<LogIndex> cut_from;
    std::size_t records = 0;
    std::optional<port::HardState> hard;
    std::optional<port::SnapshotMeta> snapshot;
  };

  std::vector<Write> writes;
  /// The records of all writes, in order.
  std::vector<RecordPlace> records;
};

/// Fills `block` with the first block of a journal.
void write_first_block(std::uint64_t journal_id, std::span<std::byte> block) noexcept;
bool is_first_block(std::uint64_t journal_id, Bytes block) noexcept;
/// The id in a first block, which is not verified.
std::uint64_t journal_id_of(Bytes block) noexcept;

/// The size of the frame for `writes`, in whole blocks.
std::uint64_t frame_size(const std::vector<port::LogWrite>& writes) noexcept;

/// Encodes a frame at the start of `out` and fills the rest with zeros. Replaces `contents`.
void write_frame(const FrameAddress& address, std::uint64_t file_size,
                 const std::vector<port::LogWrite>& writes, std::span<std::byte> out,
                 FrameContents& contents);

/// The header at the start of `block`, if it was written for this journal and offset.
std::optional<FrameHeader> read_frame_header(std::uint64_t journal_id, std::uint64_t offset,
                                             Bytes block) noexcept;

/// Decodes a frame, given without its padding, and verifies its records. Replaces `contents`. Returns the
/// value that `FrameHeader::contents` must have; none if the frame is malformed or a record is corrupt.
/// `contents` then has the places of all records that could be delimited, including corrupt ones.
std::optional<std::uint64_t> read_frame_contents(const FrameAddress& address, Bytes frame,
                                                 FrameContents& contents);

}  // namespace peerq::storage
