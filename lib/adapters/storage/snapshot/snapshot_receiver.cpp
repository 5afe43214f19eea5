#include "adapters/storage/snapshot/snapshot_receiver.hpp"

#include <utility>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/snapshot/table_formats.hpp"

namespace peerq::storage {

namespace {

Error bad_snapshot(const char* what) { return {errc::corrupt, std::string("received snapshot: ") + what}; }

}  // namespace

Result<void> SnapshotDecoder::put(Bytes chunk, ReceivedRows& out) {
  auto reader = ChunkReader::open(chunk, newest_format_);
  if (!reader) return reader.error();
  if (auto fits = check(reader->header()); !fits) return fits;
  while (true) {
    auto row = reader->next();
    if (!row) return row.error();
    if (!*row) break;
    if (auto put = put_row(std::move(**row), out); !put) return put;
  }
  if (awaited_payload_) return bad_snapshot("a payload is missing");
  if (expected_.last != shard_row_.has_value())
    return bad_snapshot("the shard's row is not in the last chunk");
  return {};
}

Result<void> SnapshotDecoder::check(const ChunkHeader& header) {
  if (shard_row_) return bad_snapshot("a chunk follows the last one");
  if (header.number == 0) {
    expected_.format = header.format;
    expected_.applied = header.applied;
  }
  expected_.number = next_number_++;
  expected_.last = header.last;
  if (header != expected_)
    return bad_snapshot("a chunk is out of sequence or belongs to another shard or snapshot");
  return {};
}

Result<void> SnapshotDecoder::put_row(ChunkRow row, ReceivedRows& out) {
  if (shard_row_) return bad_snapshot("a row follows the last one");
  if (row.table == engine::TableId::payloads || awaited_payload_) return put_payload(std::move(row), out);
  if (row.table == engine::TableId::shard) return put_shard_row(std::move(row), out);
  const TableFormat* const format = find_streamed_table(row.table);
  if (format == nullptr || !format->check(as_bytes(row.key), as_bytes(row.row), awaited_payload_))
    return newer_row(expected_.shard, row.table);
  if (is_in_runs(row.table) && RunEntry{row.key, row.row}.size() > RunEntry::size_max)
    return bad_snapshot("a row is too large");
  const bool is_new_table = seen_.insert(row.table).second;
  if (!is_new_table && (row.table != table_ || row.key <= key_)) return bad_snapshot("rows are out of order");
  table_ = row.table;
  key_ = row.key;
  out.add(std::move(row));
  return {};
}

Result<void> SnapshotDecoder::put_shard_row(ChunkRow row, ReceivedRows& out) {
  engine::ShardRow decoded;
  if (!row.key.empty()) return bad_snapshot("a row is malformed");
  if (!engine::decode_row<engine::ShardRow>(as_bytes(row.row), decoded))
    return newer_row(expected_.shard, row.table);
  shard_row_ = std::move(decoded);
  out.add(std::move(row));
  return {};
}

Result<void> SnapshotDecoder::put_payload(ChunkRow row, ReceivedRows& out) {
  const auto id = std::exchange(awaited_payload_, std::nullopt);
  std::string key;
  if (id) payload_key(*id, key);
  if (!id || row.table != engine::TableId::payloads || row.key != key)
    return bad_snapshot("a payload does not follow its message");
  if (!out.add_payload(*id, std::move(row.row))) return bad_snapshot("two messages own the same payload");
  return {};
}

SnapshotReceiver::SnapshotReceiver(Options options, StagingStateStore& store)
    : options_(std::move(options)),
      store_(&store),
      rows_(options_.shard, options_.page_size),
      decoder_(options_.shard, store.format().newest()) {}

Result<void> SnapshotReceiver::put(Bytes chunk) {
  if (failed_.code != errc::ok) return failed_;
  auto taken = take(chunk);
  if (!taken) {
    failed_ = taken.error();
    rows_ = ReceivedRows(options_.shard, options_.page_size);
  }
  return taken;
}

Result<void> SnapshotReceiver::take(Bytes chunk) {
  if (auto put = decoder_.put(chunk, rows_); !put) return put;
  if (auto raised = store_->format().raise(decoder_.store_format()); !raised) return raised;
  // The shard row is in the last commit, so tables without it are known to be incomplete.
  if (!decoder_.complete() && rows_.memory() < options_.write_bytes) return {};
  rows_.append_to(runs_);
  return store_->write_staging(options_.shard,
                               std::exchange(rows_, ReceivedRows(options_.shard, options_.page_size)));
}

Result<port::SnapshotMeta> SnapshotReceiver::finish() {
  if (failed_.code != errc::ok) return failed_;
  const auto& now = decoder_.complete();
  if (!now) return Error(errc::corrupt, "received snapshot: it ends early");
  return port::SnapshotMeta{.index = now->applied,
                            .term = now->applied_term,
                            .configuration_index = now->configuration_index,
                            .configuration = now->configuration,
                            .generation = options_.generation};
}

}  // namespace peerq::storage
