#include "adapters/storage/salvage/intact_log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "adapters/storage/journal/end_file.hpp"
#include "adapters/storage/journal/journal_frame.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::storage {

namespace {

/// Calls `visit` with the key and the value of each row whose key is a number.
template <class Number, class Visit>
void each_numbered_row(TableReader rows, Visit visit) {
  while (const auto row = rows.next()) {
    Number number;
    engine::KeyReader key(row->key);
    key.field(number);
    if (key.finished()) visit(number, row->value);
  }
}

/// A record's checksum covers its shard, so that of a detached leaf is not taken for another shard's.
IntactRecords read_stored_records(const DamagedFile& log, ShardId shard, LogIndex applied) {
  IntactRecords out;
  if (!log.file) return out;
  const auto add = [&](LogIndex index, Bytes value) {
    auto record = index > applied ? read_record(shard, index, value) : std::nullopt;
    if (record) out.try_emplace(index, std::move(*record));
  };
  const std::string table = fmt::format("{}.records", shard.value);
  each_numbered_row<LogIndex>(log.read(table), add);
  if (log.complete_tables.contains(table)) return out;
  for (const DetachedLeaf& leaf : log.detached) each_numbered_row<LogIndex>(log.read(leaf), add);
  return out;
}

/// Finds the frames by their headers, wherever they lie, and takes each record that matches its own checksum.
class JournalSalvage {
 public:
  JournalSalvage(const DamagedFile& journal, const std::array<LogIndex, durable_shards>& applied,
                 IntactLog& out)
      : journal_(journal), applied_(applied), out_(out) {}

  /// Without a mark it takes all frames, and cannot tell which are missing.
  void run(const std::optional<JournalMark>& mark) {
    id_ = mark ? mark->id : journal_id_of(read(0, journal_block));
    std::map<std::uint64_t, std::pair<std::uint64_t, FrameHeader>> frames;
    const std::uint64_t size = journal_.file ? std::min(journal_.file->size(), journal_size_max) : 0;
    for (std::uint64_t offset = journal_frames_begin; offset < size; offset += journal_block) {
      const auto header = read_frame_header(id_, offset, read(offset, frame_header_size));
      if (header && (!mark || header->sequence >= mark->sequence))
        frames[header->sequence] = {offset, *header};
    }
    std::uint64_t expected = mark ? mark->sequence : 0;
    for (const auto& [sequence, frame] : frames) {
      if (!add_frame(frame.first, frame.second) || !mark) continue;
      report(expected, sequence);
      expected = sequence + 1;
    }
    if (mark) report(expected, std::max(mark->durable_end, frames.empty() ? 0 : frames.rbegin()->first + 1));
  }

 private:
  /// What cannot be read is zeros.
  Bytes read(std::uint64_t offset, std::size_t size) {
    buffer_.assign(size, std::byte{0});
    for (std::size_t at = 0; journal_.file && at < size; at += journal_block) {
      const auto block = std::span(buffer_).subspan(at, std::min<std::size_t>(journal_block, size - at));
      (void)journal_.file->read(offset + at, block);
    }
    return buffer_;
  }

  /// Returns whether the whole frame is intact.
  bool add_frame(std::uint64_t offset, const FrameHeader& header) {
    const Bytes frame = read(offset, header.size);
    const bool is_intact =
        read_frame_contents({id_, header.sequence, offset}, frame, contents_) == header.contents;
    auto place = contents_.records.begin();
    for (const FrameContents::Write& write : contents_.writes) {
      if (write.shard.value >= durable_shards) break;
      IntactRecords& records = out_.records[write.shard.value];
      if (is_intact && write.cut_from) records.erase(records.lower_bound(*write.cut_from), records.end());
      for (std::size_t count = 0; count < write.records && place != contents_.records.end();
           ++count, ++place) {
        if (place->index <= applied_[write.shard.value]) continue;
        auto record =
            read_record(write.shard, place->index, frame.subspan(place->offset - offset, place->size));
        if (record) records[place->index] = std::move(*record);
      }
    }
    return is_intact;
  }

  void report(std::uint64_t first, std::uint64_t end) {
    if (first >= end) return;
    out_.losses.push_back(end - first == 1
                              ? fmt::format("commit {} is missing or damaged", first)
                              : fmt::format("commits {} to {} are missing or damaged", first, end - 1));
  }

  const DamagedFile& journal_;
  const std::array<LogIndex, durable_shards>& applied_;
  IntactLog& out_;
  std::uint64_t id_ = 0;
  std::vector<std::byte> buffer_;
  FrameContents contents_;
};

}  // namespace

IntactLogHead read_intact_log_head(const DamagedFile& log) {
  IntactLogHead head;
  if (!log.file) return head;
  TableReader identity = log.read("identity");
  if (const auto row = identity.next()) head.identity = read_identity(row->value);
  each_numbered_row<ShardId>(log.read("snapshots"), [&](ShardId shard, Bytes value) {
    const auto snapshot = read_snapshot_meta(shard, value);
    if (snapshot && shard.value < durable_shards) head.sets[shard.value] = set_of(snapshot->generation);
  });
  return head;
}

Result<IntactLog> read_intact_log(const DamagedFile& log, const IntactLogHead& head,
                                  const std::string& journal_name,
                                  const std::array<LogIndex, durable_shards>& applied) {
  IntactLog out;
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard)
    out.records[shard] = read_stored_records(log, ShardId(shard), applied[shard]);
  if (head.identity && !head.identity->journal) return out;
  const auto journal = DamagedFile::open(journal_name);
  if (!journal) return journal.error();
  std::optional<JournalMark> mark = head.identity ? head.identity->journal : std::nullopt;
  if (mark) {
    const auto recorded = read_end_file(journal_name, *mark);
    if (!recorded) return recorded.error();
    mark->durable_end = recorded->durable_end;
  }
  JournalSalvage(*journal, applied, out).run(mark);
  return out;
}

}  // namespace peerq::storage
