#include "storage/inspect/inspect_runs.hpp"

#include <fmt/format.h>

#include <map>
#include <utility>

#include "storage/integrity/row_checksum.hpp"
#include "storage/runs/run_filter.hpp"
#include "storage/runs/run_format.hpp"

namespace peerq::storage {

namespace {

/// Takes the rows of `runs_table` in key order: the manifests, the filters, then the blocks.
class RunCheck {
 public:
  /// `filters` is a second reader of the table.
  explicit RunCheck(TableReader filters) : filters_(std::move(filters)) {}

  /// Returns whether the row is consistent with those before it. `value` is without its checksum.
  bool add(Bytes key, Bytes value) {
    const auto part = RunPartKey::decode(key);
    if (!part) return add_manifest(key, value);
    const auto run = runs_.find({part->table, part->run});
    if (run == runs_.end() || part->segment >= run->second.listed.segments) return false;
    if (part->part == RunPart::block) return add_block(*part, as_text(value), run->second);
    ++run->second.found.segments;
    return part->part == RunPart::filter;
  }

  /// Whether each run has all that its manifest lists. A merge has consumed the runs that have a floor.
  bool is_complete() const {
    for (const auto& [name, run] : runs_) {
      if (run.listed.floor.empty() && run.found != run.listed) return false;
    }
    return true;
  }

 private:
  struct Run {
    RunInfo listed;
    /// The counts of the rows seen so far, and the last key.
    RunInfo found;
    std::string last = {};
  };

  bool add_manifest(Bytes key, Bytes value) {
    const auto table = static_cast<engine::TableId>(key.back());
    const auto manifest = RunManifest::decode(value);
    if (!manifest || !is_in_runs(table) || as_text(key) != manifest_key(table)) return false;
    for (const RunInfo& run : manifest->runs) {
      const Run added{.listed = run, .found = {.id = run.id, .inputs = run.inputs}};
      if (!runs_.try_emplace({table, run.id}, added).second) return false;
    }
    return true;
  }

  bool add_block(const RunPartKey& part, std::string_view entries, Run& run) {
    const RunFilter filter = filter_of(part);
    if (!filter.is_valid()) return false;
    do {
      const auto entry = RunEntry::take(entries);
      if (!entry || entry->key <= run.last) return false;
      if (filter.test(RunFilter::hash(entry->key)) != RunFilter::Answer::maybe) return false;
      run.last = entry->key;
      ++(entry->row ? run.found.rows : run.found.tombstones);
      run.found.bytes += entry->size();
    } while (!entries.empty());
    return run.last == part.last;
  }

  /// The filter of the block's segment; not valid if it is missing or ends before the block.
  RunFilter filter_of(const RunPartKey& block) {
    const std::string prefix = RunPartKey{RunPart::filter, block.table, block.run, block.segment}.encode();
    if (!filter_ || !as_text(filter_->key).starts_with(prefix)) {
      filters_.seek(as_bytes(prefix));
      filter_ = filters_.next();
    }
    if (!filter_ || !as_text(filter_->key).starts_with(prefix)) return {};
    if (as_text(filter_->key).substr(prefix.size()) < block.last) return {};
    return {block.run, block.segment, filter_->value.first(filter_->value.size() - row_checksum_size)};
  }

  std::map<std::pair<engine::TableId, std::uint64_t>, Run> runs_;
  TableReader filters_;
  /// The row at which `filters_` stands.
  std::optional<PageRow> filter_;
};

}  // namespace

Result<void> inspect_runs(InspectedFile& file, ShardId shard, const std::string& table) {
  RunCheck check(file.silent_reader(table));
  std::optional<std::uint64_t> bad_page;
  auto read = file.each(table, [&](const PageRow& row) {
    if (bad_page) return;
    if (!check.add(row.key, row.value.first(row.value.size() - row_checksum_size))) bad_page = row.page;
  });
  if (!read) return read;
  if (!bad_page && !check.is_complete()) bad_page = file.tree(table).root;
  if (bad_page) {
    file.damaged(*bad_page,
                 fmt::format("shard {}: a sorted run does not match its manifest or filter", shard.value));
  }
  return {};
}

}  // namespace peerq::storage
