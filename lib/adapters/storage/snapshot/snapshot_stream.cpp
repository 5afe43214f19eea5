#include "adapters/storage/snapshot/snapshot_stream.hpp"

#include <optional>
#include <string>
#include <utility>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_reader.hpp"
#include "adapters/storage/snapshot/snapshot_chunk.hpp"
#include "adapters/storage/snapshot/table_formats.hpp"
#include "adapters/storage/state/erased_rows.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

namespace {

class FailedStream final : public port::StateStream {
 public:
  explicit FailedStream(Error error) : error_(std::move(error)) {}
  Result<SharedBytes> next() override { return error_; }

 private:
  Error error_;
};

class SnapshotStream final : public port::StateStream {
 public:
  SnapshotStream(ShardId shard, std::shared_ptr<Snapshot> snapshot, std::size_t chunk_bytes,
                 std::uint32_t format)
      : snapshot_(std::move(snapshot)), chunk_bytes_(chunk_bytes) {
    header_.format = ChunkHeader::format_for(format);
    header_.shard = shard;
  }

  Result<SharedBytes> next() override {
    if (header_.last) return SharedBytes();
    ChunkWriter chunk(chunk_bytes_);
    try {
      if (header_.number == 0) read_shard_row();
      while (!tables_.empty() && add_rows(tables_.front(), chunk)) tables_ = tables_.subspan(1);
    } catch (const engine::TablesFailure& failure) {
      header_.last = true;
      return failure.error;
    }
    header_.last = tables_.empty();
    if (header_.last) chunk.add(engine::TableId::shard, {}, shard_row_);
    SharedBytes bytes = chunk.finish(header_);
    ++header_.number;
    return bytes;
  }

 private:
  void read_shard_row() {
    engine::ShardRow row;
    const auto bytes = find(engine::TableId::shard, single_row_key);
    if (bytes && !engine::decode_row<engine::ShardRow>(*bytes, row)) fail_as_newer(engine::TableId::shard);
    header_.applied = row.applied;
    engine::encode_row<engine::ShardRow>(row, shard_row_);
  }

  /// Returns false if the chunk became full before the table ended.
  bool add_rows(const TableFormat& format, ChunkWriter& chunk) {
    if (is_in_runs(format.table) && !runs_) runs_.emplace(header_.shard, format.table).attach(*snapshot_);
    if (format.has_single_row) {
      if (const auto row = find(format.table, single_row_key)) add(format, {}, *row, chunk);
      return true;
    }
    const std::string lowest = format.lowest_key();
    while (const auto next = next_key(format.table, lowest)) {
      if (chunk.full()) return false;
      last_key_ = as_text(*next);
      const auto row = find(format.table, *last_key_);
      if (!row) fail(format.table);
      add(format, *last_key_, *row, chunk);
    }
    last_key_.reset();
    runs_.reset();
    return true;
  }

  /// The key after `last_key_`, or the table's first key.
  std::optional<Bytes> next_key(engine::TableId table, const std::string& lowest) {
    const Bytes from = as_bytes(last_key_ ? *last_key_ : lowest);
    if (runs_) return runs_->next(from, last_key_.has_value());
    return next_live_key(*snapshot_, header_.shard, table, from, last_key_.has_value());
  }

  void add(const TableFormat& format, std::string_view key, Bytes row, ChunkWriter& chunk) {
    std::optional<MessageId> owned;
    if (!format.check(as_bytes(key), row, owned)) fail_as_newer(format.table);
    chunk.add(format.table, key, as_text(row));
    if (!owned) return;
    const auto payload = snapshot_->payload(header_.shard, *owned);
    if (!payload) throw engine::TablesFailure{payload.error()};
    std::string id;
    payload_key(*owned, id);
    chunk.add(engine::TableId::payloads, id, as_text(payload->bytes()));
  }

  /// The row without its checksum. The view is valid until the next read of the snapshot.
  std::optional<Bytes> find(engine::TableId table, std::string_view key) {
    if (runs_) return runs_->get(as_bytes(key));
    return read_live_row(*snapshot_, header_.shard, table, as_bytes(key));
  }

  [[noreturn]] void fail(engine::TableId table) const {
    throw engine::TablesFailure{corrupt_row(header_.shard, table)};
  }

  [[noreturn]] void fail_as_newer(engine::TableId table) const {
    throw engine::TablesFailure{newer_row(header_.shard, table)};
  }

  std::shared_ptr<Snapshot> snapshot_;
  std::size_t chunk_bytes_;
  ChunkHeader header_;
  /// The encoded shard row, which ends the stream.
  std::string shard_row_;
  /// The tables not yet sent in full, and the last key sent from the first of them.
  std::span<const TableFormat> tables_ = streamed_tables();
  std::optional<std::string> last_key_;
  /// Reads that table if it is stored in runs. The stream has only its rows, like those of any other table.
  std::optional<RunReader> runs_;
};

}  // namespace

std::unique_ptr<port::StateStream> make_snapshot_stream(ShardId shard, std::shared_ptr<Snapshot> snapshot,
                                                        std::size_t chunk_bytes, std::uint32_t format) {
  return std::make_unique<SnapshotStream>(shard, std::move(snapshot), chunk_bytes, format);
}

std::unique_ptr<port::StateStream> make_failed_stream(Error error) {
  return std::make_unique<FailedStream>(std::move(error));
}

}  // namespace peerq::storage
