#pragma once
// Reads a journal, for recovery, inspection and backup. Nothing here writes to it.
// **Source** docs/contributing/storage.md, recovery.

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "adapters/storage/journal/journal_file.hpp"
#include "adapters/storage/journal/journal_index.hpp"
#include "adapters/storage/journal/journal_ring.hpp"
#include "adapters/storage/log/log_record.hpp"

namespace peerq::storage {

/// The most that one read takes from the journal, unless a single frame or record is larger.
inline constexpr std::uint64_t journal_read_size = std::uint64_t{1} << 20;

/// The frames of a journal that the LMDB log does not cover.
struct JournalScan {
  JournalRing ring;
  JournalIndex index;
  std::uint64_t file_size = 0;
  /// The frame after the last one has a valid header but is incomplete.
  bool is_torn = false;
};

struct JournalScanOptions {
  /// Also search the rest of the file for later frames, which prove that the scan ended at corruption.
  bool checks_end = true;
  /// If set, it is called with the first block and with each frame. An error from it ends the scan.
  std::function<Result<void>(std::uint64_t offset, Bytes blocks)> visit = {};
  /// If set, the scan ends before a frame for which it returns true, unless the mark requires that frame.
  std::function<bool(const FrameContents&)> ends_before = {};
  /// The code of the error for a block that the disk cannot deliver.
  errc io_fault = errc::node_failed;
};

/// Follows and verifies the frames from `mark`, which must belong to the same LMDB commit as `stored`.
/// They must reach the end that the mark or the end file records.
///
/// A node may append meanwhile. If it also moves its mark past the end of the result, it may have overwritten
/// frames, and neither the result nor an error is meaningful.
/// **Errors** corrupt, node_failed, limit_exceeded, and those of `options.visit`.
Result<JournalScan> scan_journal(const JournalFile& file, const JournalMark& mark, JournalIndex stored,
                                 const JournalScanOptions& options = {});

/// Reads the first of a shard's records: those that one read covers, up to the first that is not intact.
/// `places` must not be empty. **Errors** node_failed.
Result<std::vector<port::LogRecord>> read_journal_records(const JournalFile& file, ShardId shard,
                                                          std::span<const RecordPlace> places);

}  // namespace peerq::storage
