#include "adapters/storage/journal/journal_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "adapters/storage/journal/end_file.hpp"
#include "adapters/storage/journal/frame_buffer.hpp"
#include "adapters/storage/log/little_endian.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

class JournalScanner {
 public:
  JournalScanner(const JournalFile& file, const JournalMark& mark, JournalIndex stored,
                 const JournalScanOptions& options)
      : file_(&file),
        mark_(mark),
        options_(&options),
        scan_{.ring = JournalRing(mark.sequence, mark.offset), .index = std::move(stored)} {}

  Result<JournalScan> run() {
    // It is read before any frame, because a running node may record a later end during the scan.
    const auto recorded = read_end_file(file_->path(), mark_);
    if (!recorded) return recorded.error();
    if (auto checked = check_first_block(); !checked) return std::move(checked).error();
    std::uint64_t known_size = recorded->file_size;
    bool is_cut_short = false;
    for (;;) {
      const auto frame = find_next();
      if (!frame) return frame.error();
      // A frame in the place of an earlier one was written by a running node since the scan began.
      if (!*frame || !scan_.ring.is_free((*frame)->offset, (*frame)->blocks.size())) break;
      is_cut_short = options_->ends_before && scan_.ring.end_sequence() >= mark_.durable_end &&
                     options_->ends_before(contents_);
      if (is_cut_short) break;
      if (auto added = add(**frame); !added) return std::move(added).error();
      known_size = std::max<std::uint64_t>(known_size, (*frame)->header.file_size);
    }
    const auto size = file_->size();
    if (!size) return size.error();
    scan_.file_size = std::min(*size, journal_size_max);
    if (*size < known_size)
      return corrupt(fmt::format("is truncated from {} to {} bytes", known_size, *size));
    if (!is_cut_short && scan_.ring.end_sequence() < recorded->durable_end) return lost_frame();
    if (options_->checks_end && !is_cut_short && !PEERQ_PLANTED(journal_gap_ignored)) {
      if (auto checked = check_end(); !checked) return std::move(checked).error();
    }
    if (!scan_.index.is_contiguous()) return corrupt("its records do not continue those of data.mdb");
    return std::move(scan_);
  }

 private:
  /// A verified frame. `blocks` and `contents_` are valid until the next read.
  struct Frame {
    std::uint64_t offset = 0;
    FrameHeader header;
    Bytes blocks;
  };

  Error corrupt(std::string_view what) const {
    return {errc::corrupt, fmt::format("{}: {}", file_->path(), what)};
  }
  Error lost_frame() const {
    return corrupt(fmt::format("commit {}, expected at byte {}, is missing or does not match its checksum",
                               scan_.ring.end_sequence(), scan_.ring.head()));
  }

  /// Returns fewer than `size` bytes at the end of the file. Reads ahead.
  Result<Bytes> read(std::uint64_t offset, std::uint64_t size) {
    if (offset < window_offset_ || offset + size > window_offset_ + window_.size()) {
      read_ahead_ = std::min(2 * read_ahead_, journal_read_size);
      // Clearing a huge page would cost a short scan more than it saves.
      if (read_ahead_ == journal_read_size) buffer_.expect(read_ahead_);
      auto got = file_->read(offset, buffer_.take(std::max(size, read_ahead_)), options_->io_fault);
      if (!got) return got;
      window_ = *got;
      window_offset_ = offset;
    }
    const Bytes rest = window_.subspan(offset - window_offset_);
    return rest.first(std::min<std::uint64_t>(size, rest.size()));
  }

  Result<std::optional<FrameHeader>> header_at(std::uint64_t offset) {
    const auto block = read(offset, journal_block);
    if (!block) return block.error();
    return read_frame_header(mark_.id, offset, *block);
  }

  Result<void> check_first_block() {
    const auto block = read(0, journal_block);
    if (!block) return block.error();
    if (!is_first_block(mark_.id, *block)) return corrupt("is damaged or belongs to another directory");
    return options_->visit ? options_->visit(0, *block) : Result<void>();
  }

  /// Looks for the next frame at the two offsets where the writer can have put it.
  Result<std::optional<Frame>> find_next() {
    const std::uint64_t sequence = scan_.ring.end_sequence();
    scan_.is_torn = false;
    for (const std::uint64_t offset : {scan_.ring.head(), journal_frames_begin}) {
      const auto found = header_at(offset);
      if (!found) return found.error();
      if (!*found) continue;
      const FrameHeader header = **found;
      const bool takes_stale = PEERQ_PLANTED(journal_stale_frame_accepted) && header.sequence < sequence &&
                               offset > journal_frames_begin && !scan_.ring.is_wrapped();
      if (header.sequence != sequence && !takes_stale) continue;
      const std::uint64_t padded_size = round_up_to_blocks(header.size);
      const auto blocks = read(offset, padded_size);
      if (!blocks) return blocks.error();
      const FrameAddress address{mark_.id, sequence, offset};
      if (blocks->size() == padded_size &&
          read_frame_contents(address, blocks->first(header.size), contents_) == header.contents) {
        return std::optional(Frame{offset, header, *blocks});
      }
      scan_.is_torn = true;
    }
    return std::optional<Frame>();
  }

  Result<void> add(const Frame& frame) {
    if (!scan_.index.apply(contents_))
      return corrupt(fmt::format("the records at byte {} do not continue the log", frame.offset));
    scan_.ring.push(frame.offset, frame.blocks.size());
    return options_->visit ? options_->visit(frame.offset, frame.blocks) : Result<void>();
  }

  /// A frame is written only after the previous one is durable, so a crash leaves nothing beyond a torn one.
  Result<void> check_end() {
    for (const JournalRing::Range& range : scan_.ring.free_ranges(scan_.file_size)) {
      for (std::uint64_t offset = range.begin; offset < range.end; offset += journal_block) {
        const auto header = header_at(offset);
        if (!header) return header.error();
        if (!*header || (*header)->sequence <= scan_.ring.end_sequence()) continue;
        // A running node may have written both frames since the scan ended.
        window_ = {};
        const auto frame = find_next();
        if (!frame) return frame.error();
        return *frame ? Result<void>() : lost_frame();
      }
    }
    return {};
  }

  const JournalFile* file_;
  JournalMark mark_;
  const JournalScanOptions* options_;
  JournalScan scan_;
  FrameContents contents_;
  FrameBuffer buffer_;
  /// The part of the file that `buffer_` holds.
  Bytes window_;
  std::uint64_t window_offset_ = 0;
  /// Starts small, because most journals are empty when they are opened.
  std::uint64_t read_ahead_ = journal_block;
};

}  // namespace

Result<JournalScan> scan_journal(const JournalFile& file, const JournalMark& mark, JournalIndex stored,
                                 const JournalScanOptions& options) {
  return JournalScanner(file, mark, std::move(stored), options).run();
}

Result<std::vector<port::LogRecord>> read_journal_records(const JournalFile& file, ShardId shard,
                                                          std::span<const RecordPlace> places) {
  const std::uint64_t begin = places.front().offset / journal_block * journal_block;
  const auto end_of = [](const RecordPlace& place) { return std::uint64_t{place.offset} + place.size; };
  std::size_t count = 1;
  while (count < places.size() && places[count].offset > places[count - 1].offset &&
         end_of(places[count]) - begin <= journal_read_size) {
    ++count;
  }
  BlockBuffer buffer;
  const auto blocks = file.read(begin, buffer.take(round_up_to_blocks(end_of(places[count - 1]) - begin)));
  if (!blocks) return blocks.error();
  std::vector<port::LogRecord> records;
  for (const RecordPlace& place : places.first(count)) {
    if (end_of(place) - begin > blocks->size()) break;
    const Bytes encoded = blocks->subspan(place.offset - begin, place.size);
    if (get_little_endian<std::uint64_t>(encoded.data()) != place.checksum) break;
    auto record = read_record(shard, place.index, encoded);
    if (!record) break;
    records.push_back(std::move(*record));
  }
  return records;
}

}  // namespace peerq::storage
