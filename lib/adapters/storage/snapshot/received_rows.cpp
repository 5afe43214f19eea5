#include "adapters/storage/snapshot/received_rows.hpp"

#include <utility>

#include "adapters/storage/integrity/row_checksum.hpp"

namespace peerq::storage {

void ReceivedRows::add(ChunkRow row) {
  if (row.key.empty()) row.key = single_row_key;
  if (!is_in_runs(row.table)) append_row_checksum(shard_, row.table, as_bytes(row.key), row.row);
  bytes_ += row.key.size() + row.row.size();
  ++count_;
  auto& rows = tables_[row.table];
  rows.push_back(std::move(row));
}

bool ReceivedRows::add_payload(MessageId id, std::string payload) {
  bytes_ += payload.size();
  ++count_;
  return payloads_.emplace(id, std::move(payload)).second;
}

void ReceivedRows::append_to(ReceivedRuns& runs) {
  for (const engine::TableId table : tables_in_runs) {
    const auto rows = tables_.extract(table);
    if (rows.empty()) continue;
    RunInfo& run = runs[run_table_index(table)];
    const bool is_stored = std::exchange(run.id, 1) != 0;
    RunBuilder builder(table, run, run_changes_);
    for (const ChunkRow& row : rows.mapped()) builder.add({row.key, row.row});
    builder.end_segment();
    run_changes_.put_manifest(table, {.next_id = run.id + 1, .runs = {run}}, is_stored);
  }
}

Result<void> ReceivedRows::write_to(RowSink& sink) const {
  for (const auto& [table, rows] : tables_) {
    for (const ChunkRow& row : rows) {
      if (auto put = sink.put(table, as_bytes(row.key), as_bytes(row.row), false); !put) return put;
    }
  }
  for (const auto& [id, payload] : payloads_) {
    if (auto put = sink.put_payload(id, as_bytes(payload), false); !put) return put;
  }
  return run_changes_.write_to(sink);
}

std::uint64_t ReceivedRows::write_size() const {
  // A row or payload has a header on its page, and the last page of each table is partly filled.
  constexpr std::uint64_t header_bytes = 32;
  return bytes_ + count_ * header_bytes + (tables_.size() + 1) * page_size_;
}

}  // namespace peerq::storage
