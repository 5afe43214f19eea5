#pragma once
// The file `journal.end`, which records how far the journal has advanced since its mark was stored. That
// takes one sector, or a page without direct I/O, where a new mark takes four pages and two syncs. It is a
// file of its own so that it survives what it detects, such as an older copy of the journal.
// **Source** docs/contributing/storage.md, the recorded end.
//
// The mark records the end instead at open and close, whenever frames or trimmed records can be freed, and if
// this file cannot be opened or finds no space. The file is created on first use, and removed at open and
// when a close empties the journal. It holds no data, so it is not part of a backup and needs no format
// number.
//
//   file    two blocks, each with a record or zeros
//   record  checksum (8) | durable end (8) | file size (8) | zeros
//
// The records are overwritten in turn, so a torn write leaves the previous one. `checksum` is XXH3-64, seeded
// with the journal's id, of six little-endian numbers: the mark's sequence, offset, durable end and file
// size, and the record's two. The next mark therefore invalidates both records, even if it is stored by a
// release that does not know this file.

#include <cstdint>
#include <string>

#include "adapters/storage/log/log_record.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// Newer values for the fields of a JournalMark that have the same names.
struct JournalEnd {
  std::uint64_t durable_end = 0;
  std::uint64_t file_size = 0;
};

/// `journal` is the path of the journal, here and below.
inline std::string end_file_path(const std::string& journal) { return journal + ".end"; }

/// The newest end that was recorded for `mark`, or else the mark's own. A corrupt or unreadable record is
/// ignored, because a torn write leaves one, and so is a file that a damaged file system cannot open.
/// **Errors** those of `read_error`: the process lacks the permission or the resources to open the file.
Result<JournalEnd> read_end_file(const std::string& journal, const JournalMark& mark);

/// Overwrites the older record, and creates the file if it is missing. Returns false if it cannot be opened
/// or created, or the disk is full.
/// **Durable** if it returns true. **Errors** node_failed. **Thread** one at a time.
Result<bool> write_end_file(const std::string& journal, const JournalMark& mark, JournalEnd end);

}  // namespace peerq::storage
