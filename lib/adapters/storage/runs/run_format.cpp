#include "adapters/storage/runs/run_format.hpp"

#include "adapters/storage/state/verified_row.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {

namespace {

void run_info_layout(auto& archive, auto& run) {
  archive.field(run.id);
  archive.field(run.segments);
  archive.field(run.rows);
  archive.field(run.tombstones);
  archive.field(run.bytes);
  archive.field(run.inputs);
  archive.text(run.floor);
}

}  // namespace

std::string RunPartKey::encode() const {
  std::string out;
  out.reserve(prefix_size + last.size());
  engine::KeyWriter writer(out);
  writer.field(part);
  writer.field(table);
  writer.field(run);
  writer.field(segment);
  writer.rest(last);
  return out;
}

std::optional<RunPartKey> RunPartKey::decode(Bytes key) noexcept {
  if (key.size() < prefix_size) return std::nullopt;
  RunPartKey out;
  engine::KeyReader reader(key);
  reader.field(out.part);
  reader.field(out.table);
  reader.field(out.run);
  reader.field(out.segment);
  out.last = as_text(key.subspan(prefix_size));
  return out;
}

std::string manifest_key(engine::TableId table) {
  return {static_cast<char>(RunPart::manifest), static_cast<char>(table)};
}

void RunEntry::append_to(std::string& block) const {
  PEERQ_ASSERT(size() <= size_max);
  const std::size_t row_size = row ? row->size() : tombstone;
  const char header[header_size] = {static_cast<char>(key.size()), static_cast<char>(key.size() >> 8U),
                                    static_cast<char>(row_size), static_cast<char>(row_size >> 8U)};
  block.append(header, header_size).append(key);
  if (row) block.append(*row);
}

std::string RunManifest::encode() const {
  std::string out;
  engine::RowWriter writer(out);
  writer.field(next_id);
  for (const RunInfo& run : runs) run_info_layout(writer, run);
  return out;
}

std::optional<RunManifest> RunManifest::decode(Bytes bytes) {
  RunManifest out;
  engine::RowReader reader(bytes);
  reader.field(out.next_id);
  std::size_t unclaimed = 0;  // the runs since the last output of a merge
  while (reader.ok() && reader.remaining() != 0) {
    RunInfo& run = out.runs.emplace_back();
    run_info_layout(reader, run);
    if (run.id >= out.next_id || run.inputs > unclaimed) return std::nullopt;
    unclaimed = run.inputs == 0 ? unclaimed + 1 : 0;
  }
  if (!reader.finished() || out.next_id < 2) return std::nullopt;
  return out;
}

RunManifest StoredRuns::manifest() const {
  const auto bytes = read_verified_row(*snapshot, shard, runs_table, as_bytes(manifest_key(table)));
  if (!bytes) return {};
  auto decoded = RunManifest::decode(*bytes);
  if (!decoded) malformed();
  return std::move(*decoded);
}

std::optional<RunPartKey> StoredRuns::next(const RunPartKey& from, bool after) const {
  const auto key = snapshot->next(shard, runs_table, as_bytes(from.encode()), after);
  if (!key) return std::nullopt;
  const auto found = RunPartKey::decode(*key);
  if (!found) malformed();
  const bool is_same_run = found->part == from.part && found->table == from.table && found->run == from.run;
  return is_same_run ? found : std::nullopt;
}

Bytes StoredRuns::read(const RunPartKey& key) const {
  const auto bytes = read_verified_row(*snapshot, shard, runs_table, as_bytes(key.encode()));
  if (!bytes) malformed();
  return *bytes;
}

void StoredRuns::malformed() const { throw engine::TablesFailure{corrupt_row(shard, runs_table)}; }

}  // namespace peerq::storage
