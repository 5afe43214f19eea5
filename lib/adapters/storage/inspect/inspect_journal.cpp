// Inspects the journal.

#include "adapters/storage/inspect/inspected_file.hpp"

namespace peerq::storage {

namespace {

/// The journal's mark as of the log's newest commit; none if it cannot be read, which a writer can cause.
std::optional<JournalMark> newest_journal_mark(const PageFile& log) {
  const auto meta = log.newest_meta();
  if (!meta) return std::nullopt;
  InspectedStore found;
  port::Look no_callback;
  InspectionProgress progress(no_callback, 0);
  InspectedFile inspected(log, *meta, "log/data.mdb", found.damages, progress);
  if (!inspect_log(inspected, false, found) || !found.identity || !log.is_intact(*meta)) return std::nullopt;
  return found.identity->journal;
}

}  // namespace

std::function<bool(const FrameContents&)> trims_newer_state(const PageFile& state, const PageMeta& meta,
                                                            const InspectedStore& found) {
  return [&state, &meta, &found](const FrameContents& frame) {
    const auto passes_state = [&found](const FrameContents::Write& write) {
      return write.snapshot && write.snapshot->index > found.shard[write.shard.value].state.applied;
    };
    if (std::ranges::none_of(frame.writes, passes_state)) return false;
    // Without a newer checkpoint the files do not belong together, and that must be reported.
    const auto newest = state.newest_meta();
    return newest && newest->transaction > meta.transaction;
  };
}

Result<bool> inspect_journal(const std::string& path, const PageFile& log, const PageMeta& meta,
                             const JournalScanOptions& options, InspectedStore& out) {
  if (!out.identity || !out.identity->journal) return true;
  const JournalMark& mark = *out.identity->journal;
  const auto file = JournalFile::open(path, JournalFile::Mode::read);
  if (!file) return file.error();
  StoredStates stored;
  for (std::size_t shard = 0; shard < durable_shards; ++shard) stored[shard] = out.shard[shard].log;
  const auto scan = scan_journal(**file, mark, JournalIndex(stored, meta.page_size), options);
  if (!scan && scan.error() != errc::corrupt) return scan.error();

  // A frame is overwritten only after the mark has passed it.
  const auto newest = newest_journal_mark(log);
  if (!newest || newest->sequence > (scan ? scan->ring.end_sequence() : mark.sequence)) return false;
  if (!scan) return scan.error();
  out.journal_bytes = scan->file_size;
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
    out.shard[shard].log = scan->index.state(ShardId(shard));
    for (const RecordPlace& record : scan->index.records(ShardId(shard)))
      out.shard[shard].log_bytes += record.size;
  }
  return true;
}

}  // namespace peerq::storage
