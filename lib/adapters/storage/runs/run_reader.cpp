#include "adapters/storage/runs/run_reader.hpp"

#include <algorithm>
#include <utility>

#include "adapters/storage/state/verified_row.hpp"

namespace peerq::storage {

void RunReader::attach(Snapshot& snapshot) noexcept {
  stored_.snapshot = &snapshot;
  is_loaded_ = false;
  scan_from_.reset();
}

void RunReader::load() {
  std::vector<Run> before = std::exchange(runs_, {});
  for (RunInfo& info : stored_.manifest().runs) {
    Run& run = runs_.emplace_back(Run{std::move(info), {}});
    const auto known = std::ranges::find(before, run.info.id, [](const Run& old) { return old.info.id; });
    if (known != before.end()) run.segments = std::move(known->segments);
    for (Segment& segment : run.segments) segment.filter = {};
    load_segments(run);
  }
  is_loaded_ = true;
}

void RunReader::load_segments(Run& run) const {
  std::uint32_t number = run.segments.empty() ? 0 : run.segments.back().number + 1;
  while (number < run.info.segments) {
    const auto found = stored_.next({RunPart::filter, stored_.table, run.info.id, number}, false);
    // Only a merge removes segments.
    if (run.info.floor.empty() && (!found || found->segment != number)) stored_.malformed();
    if (!found) return;
    const SortKey last = SortKey::of(found->last);
    run.segments.push_back({last.high, last.low, std::string(found->last), found->segment});
    number = found->segment + 1;
  }
}

RunReader::Segment* RunReader::segment_for(Run& run, const SortKey& key) noexcept {
  const auto found = std::partition_point(
      run.segments.begin(), run.segments.end(),
      [&](const Segment& segment) { return SortKey{segment.high, segment.low, segment.last} < key; });
  return found == run.segments.end() ? nullptr : &*found;
}

const RunEntry* RunReader::find_entry(const SortKey& key) {
  const std::uint64_t hash = RunFilter::hash(key.bytes);
  candidates_.clear();
  for (auto run = runs_.rbegin(); run != runs_.rend(); ++run) {
    Segment* segment = key.bytes < run->info.floor ? nullptr : segment_for(*run, key);
    if (segment == nullptr) continue;
    if (!segment->filter.is_valid()) {
      const RunPartKey part{RunPart::filter, stored_.table, run->info.id, segment->number, segment->last};
      segment->filter = RunFilter(part.run, part.segment, stored_.read(part));
      if (!segment->filter.is_valid()) stored_.malformed();
    }
    segment->filter.prefetch(hash);
    candidates_.push_back({run->info.id, segment});
  }
  for (const auto& [run, segment] : candidates_) {
    const RunFilter::Answer answer = segment->filter.test(hash);
    if (answer == RunFilter::Answer::absent) continue;
    if (answer == RunFilter::Answer::corrupt) stored_.malformed();
    lookup_.seek(stored_, run, segment->number, key);
    if (!lookup_.has_entry()) stored_.malformed();
    if (lookup_.key() == key) return &lookup_.entry();
  }
  return nullptr;
}

std::optional<Bytes> RunReader::get(Bytes key) {
  if (!is_loaded_) load();
  const RunEntry* entry = scan_from_ ? scan_.entry() : nullptr;
  if (entry == nullptr || entry->key != as_text(key)) entry = find_entry(SortKey::of(as_text(key)));
  if (entry == nullptr) return read_verified_row(*stored_.snapshot, stored_.shard, stored_.table, key);
  return entry->row ? std::optional(as_bytes(*entry->row)) : std::nullopt;
}

void RunReader::seek(const SortKey& from) {
  std::vector<RunCursor> cursors;
  for (Run& run : runs_) {
    const SortKey start = std::max(from, SortKey::of(run.info.floor));
    if (const Segment* segment = segment_for(run, start)) {
      cursors.emplace_back().seek(stored_, run.info.id, segment->number, start);
    }
  }
  scan_ = MergingCursor(std::move(cursors));
}

std::optional<Bytes> RunReader::next(Bytes from, bool after) {
  if (!is_loaded_) load();
  const std::string_view start = as_text(from);
  std::optional<std::string> previous = std::exchange(scan_from_, std::nullopt);  // unset if a read fails
  const bool continues =
      previous && *previous <= start && (scan_.entry() == nullptr || start <= scan_.entry()->key);
  if (!continues) seek(SortKey::of(start));
  while (scan_.entry() != nullptr && (!scan_.entry()->row || (after && scan_.entry()->key == start))) {
    scan_.advance();
  }
  scan_from_ = std::move(previous).value_or(std::string());
  scan_from_->assign(start).append(after ? 1 : 0, '\0');

  const auto in_tree = stored_.snapshot->next(stored_.shard, stored_.table, from, after);
  if (scan_.entry() == nullptr || (in_tree && as_text(*in_tree) < scan_.entry()->key)) return in_tree;
  return as_bytes(scan_.entry()->key);
}

}  // namespace peerq::storage
