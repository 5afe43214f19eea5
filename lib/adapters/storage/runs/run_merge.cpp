#include "adapters/storage/runs/run_merge.hpp"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "adapters/storage/runs/run_builder.hpp"
#include "adapters/storage/runs/run_cursor.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

namespace {

/// How many of the newest of these adjacent runs are due to be merged. `has_oldest` says that the first is
/// the table's oldest run.
std::size_t due_inputs(std::span<const RunInfo> runs, bool has_oldest) {
  std::size_t due = 0;
  RunInfo newer;
  for (std::size_t count = 1; count <= runs.size(); ++count) {
    const RunInfo& run = runs[runs.size() - count];
    if (count > 1 && newer.bytes >= 3 * run.bytes) due = count;
    newer.bytes += run.bytes;
    newer.rows += run.rows;
    newer.tombstones += run.tombstones;
  }
  return has_oldest && newer.tombstones != 0 && 2 * newer.tombstones >= newer.rows ? runs.size() : due;
}

/// One table's merges, and the changes that they make in one transaction.
class TableMerge {
 public:
  TableMerge(const StoredRuns& stored, RunChanges& changes)
      : stored_(stored), changes_(&changes), manifest_(stored.manifest()) {
    plan_merges(manifest_);
    const auto& runs = manifest_.runs;
    for (std::size_t index = 0; index < runs.size(); ++index) {
      if (runs[index].inputs != 0) output_ = index;
    }
  }

  /// The size of the inputs of the newest merge; none if no merge is due or unfinished.
  std::optional<std::uint64_t> size() const {
    if (!output_) return std::nullopt;
    std::uint64_t bytes = 0;
    for (std::size_t index = first_input(); index < *output_; ++index) bytes += manifest_.runs[index].bytes;
    return bytes;
  }

  /// Advances the newest merge by about `bytes_max`. Returns the bytes read.
  std::uint64_t step(std::uint64_t bytes_max) {
    const std::span inputs = std::span(manifest_.runs).subspan(first_input(), *output_ - first_input());
    std::vector<RunCursor> cursors(inputs.size());
    for (std::size_t i = 0; i < inputs.size(); ++i) {
      cursors[i].seek(stored_, inputs[i].id, 0, SortKey::of(inputs[i].floor));
    }
    MergingCursor merged(std::move(cursors));
    const bool keeps_tombstones = first_input() != 0 && !PEERQ_PLANTED(merge_drops_tombstones);
    RunBuilder builder(stored_.table, manifest_.runs[*output_], *changes_);
    std::uint64_t bytes = 0;
    for (; merged.entry() != nullptr && bytes < bytes_max; bytes += merged.advance()) {
      if (merged.entry()->row || keeps_tombstones) builder.add(*merged.entry());
    }
    builder.end_segment();

    const RunEntry* const floor = merged.entry();
    for (RunInfo& input : inputs) {
      erase_below(RunPart::filter, input.id, floor);
      erase_below(RunPart::block, input.id, floor);
      if (floor != nullptr) input.floor = floor->key;
    }
    if (floor == nullptr) finish();
    changes_->put_manifest(stored_.table, manifest_, true);
    return bytes;
  }

 private:
  std::size_t first_input() const { return *output_ - manifest_.runs[*output_].inputs; }

  /// Erases the run's filters or blocks that have only keys below `floor`; all of them without a floor.
  void erase_below(RunPart part, std::uint64_t run, const RunEntry* floor) {
    auto key = stored_.next({part, stored_.table, run}, false);
    for (; key && (floor == nullptr || key->last < floor->key); key = stored_.next(*key, true))
      changes_->erase(*key);
  }

  /// Removes the inputs from the manifest, and the output too if it is empty.
  void finish() {
    auto& runs = manifest_.runs;
    const auto first = runs.begin() + static_cast<std::ptrdiff_t>(first_input());
    const auto output = runs.begin() + static_cast<std::ptrdiff_t>(*output_);
    output->inputs = 0;
    runs.erase(first, output->segments == 0 ? output + 1 : output);
  }

  StoredRuns stored_;
  RunChanges* changes_;
  RunManifest manifest_;
  /// The index of the output of the newest merge.
  std::optional<std::size_t> output_;
};

/// Prepares one transaction, with the smallest merges first. Returns the bytes read; none if nothing is due.
std::optional<std::uint64_t> prepare_merge_step(Snapshot& snapshot, ShardId shard, std::uint64_t bytes_max,
                                                RunChanges& changes) {
  std::vector<TableMerge> merges;
  for (const engine::TableId table : tables_in_runs) {
    TableMerge merge({&snapshot, shard, table}, changes);
    if (merge.size()) merges.push_back(std::move(merge));
  }
  if (merges.empty()) return std::nullopt;
  std::stable_sort(merges.begin(), merges.end(),
                   [](const TableMerge& a, const TableMerge& b) { return a.size() < b.size(); });
  std::uint64_t bytes = 0;
  for (TableMerge& merge : merges) {
    if (bytes < bytes_max) bytes += merge.step(bytes_max - bytes);
  }
  return bytes;
}

}  // namespace

void plan_merges(RunManifest& manifest) {
  auto& runs = manifest.runs;
  // From the newest run to the oldest, so that an insertion does not move the runs still to be examined.
  for (std::size_t end = runs.size(); end > 0;) {
    std::size_t begin = end;
    while (begin > 0 && runs[begin - 1].inputs == 0) --begin;
    const std::size_t inputs = due_inputs(std::span(runs).subspan(begin, end - begin), begin == 0);
    if (inputs != 0) {
      runs.insert(runs.begin() + static_cast<std::ptrdiff_t>(end),
                  {.id = manifest.next_id++, .inputs = static_cast<std::uint32_t>(inputs)});
    }
    end = begin == 0 ? 0 : begin - 1 - runs[begin - 1].inputs;
  }
}

Result<void> merge_runs(StateStore& store, ShardId shard, MergeLimits limits) {
  for (std::uint64_t bytes = 0; bytes < limits.total_bytes;) {
    RunChanges changes(shard);
    try {
      const auto snapshot = store.pin();
      if (!snapshot) return snapshot.error();
      const std::uint64_t bytes_max = std::min(limits.step_bytes, limits.total_bytes - bytes);
      const auto read = prepare_merge_step(**snapshot, shard, bytes_max, changes);
      if (!read) break;
      bytes += *read;
    } catch (const engine::TablesFailure& failure) {
      return failure.error;
    }
    auto written = store.write(shard, changes);
    if (written.error() == errc::storage_full) break;
    if (!written) return written;
  }
  return {};
}

}  // namespace peerq::storage
